package membership

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
)

// This file runs cluster.Decide, through which every membership change of a fabric with voters passes.

const withdrawInterval = 5 * time.Second

// decisions is what a replica knows of its own proposals to the voters.
type decisions struct {
	turn        chan struct{} // a lock, held during one run
	due         sync.Map      // the origins of the verdicts and takeovers that are under way
	withdrawing atomic.Bool   // the voters may have recorded a change that is not committed
}

// Decide commits a membership change, after the voters have recorded it if it needs that.
func (h *Replica) Decide(ctx context.Context, change member.Change) error {
	if self, members := h.fabric.Membership(); !members.NeedsBallot(change, self) {
		return h.commitMember(ctx, change)
	}
	if change.Kind == member.Verdict || change.Takeover { // replication asks for these every second
		if _, isRepeat := h.decisions.due.LoadOrStore(change.Origin, nil); isRepeat {
			return nil
		}
		defer h.decisions.due.Delete(change.Origin)
	}
	return h.runDecision(ctx, &cluster.Decide{Change: change})
}

// commitMember also logs what no operator has asked for.
func (h *Replica) commitMember(ctx context.Context, change member.Change) error {
	_, before := h.fabric.Membership()
	err := h.fabric.AppendMember(ctx, change)
	if victim, _ := before.ByOrigin(change.Origin); err == nil && change.Kind == member.Verdict {
		h.service.Log.Warn("failover evicts a silent location", "fabric", h.reg.ID, "evicted", victim.Name)
	} else if err == nil && change.Takeover {
		h.service.Log.Warn("failover evicts the silent anchor, and this location takes its place", "fabric", h.reg.ID, "evicted", AnchorOf(before))
	}
	return err
}

func (h *Replica) runDecision(ctx context.Context, d *cluster.Decide) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.DecisionTimeout*time.Millisecond)
	defer cancel()
	select {
	case h.decisions.turn <- struct{}{}:
		defer func() { <-h.decisions.turn }()
	case <-ctx.Done():
		return fmt.Errorf("an earlier change still waits for the voters: %w", ctx.Err())
	}
	if err := h.fabric.Flush(ctx); err != nil { // the commit of a run that gave up may still be under way
		return err
	}
	d.Fabric, d.Nonce = fabricView{h}, h.service.Env.Rand.Uint64()
	var last cluster.Outcome
	for {
		switch e := d.Next(0, last).(type) {
		case cluster.Swap:
			var reply cluster.SwapReply
			if reply, last.Err = h.service.Voters.Swap(ctx, e); last.Err == nil {
				last.Body, last.Err = json.Marshal(reply)
			}
		case cluster.Append:
			last = cluster.Outcome{Err: h.commitMember(ctx, e.Change)}
		case cluster.Done:
			if e.Err == nil && d.Withdraw {
				h.decisions.withdrawing.Store(false)
			} else if e.Err != nil && d.Proposed {
				h.WithdrawProposals()
			}
			return e.Err
		}
	}
}

// WithdrawProposals begins to take the changes that this member has not committed out of the voters' record. It is also called when
// replication starts, because a crash may have left one.
func (h *Replica) WithdrawProposals() {
	s := h.service
	if s.Context.Err() != nil || !cluster.HasVoice(h.fabric.Membership()) || h.decisions.withdrawing.Swap(true) {
		return
	}
	s.Go(func(context.Context) {
		for env.Sleep(h.Lasts(), s.Env.Clock, withdrawInterval) == nil {
			err := h.runDecision(h.Lasts(), &cluster.Decide{Withdraw: true})
			if err == nil {
				return
			}
			s.Log.Debug("a proposal to the voters is not withdrawn yet", "fabric", h.reg.ID, "error", err)
		}
	})
}
