package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/replication"
)

// replace goes on with a fabric whose incarnation here must not go on: what only this location has is written to a
// file, then the location joins again as a new incarnation. It returns at once.
func (s *Service) replace(h *Replica, r replication.Rejected) {
	s.Go(func(context.Context) {
		if err := s.ReplaceNow(h, r); err != nil && h.Lasts().Err() == nil {
			s.Log.Error("the location could not rejoin", "fabric", h.reg.ID, "error", err)
			h.fabric.RefuseWrites(fabric.RejectedGate, fmt.Sprintf("this incarnation must not go on (%s), and rejoining failed; the log of this location says why", r.Text))
			s.absences.CompareAndSwap(h.reg.FabricName(), s.Absence(h.reg.FabricName()), "rejoining failed; the log of this location says why")
			if h.mayShowErasedData(r) {
				h.MarkOldCopy()
			}
		}
	})
}

// mayShowErasedData reports whether a rejected copy is older than what the other members know, and an erasure could have changed it since.
func (h *Replica) mayShowErasedData(r replication.Rejected) bool {
	isOld := r.Reason == replication.Behind || r.Reason == replication.Forked
	return isOld && h.fabric.Here() && (h.reg.Ref().Region != "" || h.fabric.Schema().HasPlaced())
}

// ReplaceNow is replace without the background.
func (s *Service) ReplaceNow(h *Replica, r replication.Rejected) (err error) {
	ctx := h.Lasts() // what is dropped meanwhile is not joined again
	x := replacing{Replica: h, reg: *h.Registration(), failed: h.mayHaveFailed(r)}
	run := cluster.Replace{Fabric: fabricView{h}, Reason: r.Reason, Planet: h.reg.ID == registry.SystemID, Listed: func() bool {
		listed, err := s.Directory().ListsLocation(h.reg, s.Name)
		return listed && !s.Sets.IsObsolete(h.Copy) || err != nil // an unlisted fabric is deleted here
	}, Join: func() *cluster.Join {
		x.join = s.JoinAs(x.reg)
		return x.join
	}}
	defer func() {
		if err != nil {
			h.rejoining.Store(false)
		}
		s.Changed.Add(1)
	}()
	if _, err := s.Run(ctx, run.Next, x.do); err != nil || x.join == nil {
		return err
	}
	return x.while(ctx, x.rejoin)
}

// rejoin goes on as the incarnation that was let in.
func (x *replacing) rejoin() error {
	h := x.Replica
	known, err := h.service.Admitted(&x.reg, x.join.Reply)
	if err != nil {
		return err
	}
	h.RefuseUntilListed(x.reg.Directory)
	h.departure.applyWriteGate(h.fabric, cluster.Gate{Open: true}) // the departure was that of the incarnation before
	h.Replicate(&x.reg, known)
	h.service.EndAbsence(h.reg.FabricName())
	return nil
}

// replacing is a fabric that gets another incarnation.
type replacing struct {
	*Replica
	reg    registry.Registration // of the next one
	join   *cluster.Join
	failed bool // see mayHaveFailed
}

// while does a step unless the fabric was taken away from here: then what the step writes would be of a fabric that may be
// back under the same id, and its replication would speak for an incarnation that is gone.
func (x *replacing) while(ctx context.Context, step func() error) error {
	s := x.service
	s.Making.Lock()
	defer s.Making.Unlock()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("fabric %s has left this location: %w", x.Replica.reg.ID, err)
	}
	return step()
}

// do does what cluster.Replace wants done.
func (x *replacing) do(ctx context.Context, e cluster.Effect) error {
	s := x.service
	switch e.(type) {
	case cluster.Salvage:
		status := x.fabric.Status()
		return errors.Join(s.Sets.SaveSets(x.Copy), s.keepOwn(ctx, x.Replica, status.Stable.At(status.Self)))
	case cluster.Drop:
		x.join = nil
		x.Drop()
		s.Nudge()
	case cluster.Retire:
		if x.failed {
			x.reg.Absent, x.reg.KeepLocal = true, true // no operator was there to save the local data
		}
		return x.while(ctx, x.retire)
	case cluster.Out:
		x.fabric.RefuseWrites(fabric.RejectedGate, lifecycle.ErrEvicted.Error())
		s.isOut(x.Replica)
	case cluster.Empty:
		return x.while(ctx, x.Empty)
	}
	return nil
}

// retire notes that this location has no identity in the fabric.
func (x *replacing) retire() error {
	s := x.service
	l, _, _ := s.Directory().Find(x.Replica.reg) // nothing would retry the rejoin, which also works without founders
	x.reg.Self, x.reg.Replaces, x.reg.Joining = 0, x.reg.Self, true
	x.reg.Nonce, x.reg.Peers = fmt.Sprintf("%016x", s.Env.Rand.Uint64()), s.Network.Others()
	x.reg.Founders = l.LiveFounders()
	asking := x.reg
	x.SetRegistration(&asking)
	return s.Registry.Set(x.reg)
}

// Empty deletes the fabric's data here, which is to be copied anew.
func (h *Replica) Empty() error {
	h.rejoining.Store(true)
	h.fabric.RefuseWrites("joining", "this location joins the fabric again, as a new incarnation")
	h.StopReplication()
	if err := h.service.Sets.EndRedoLog(h.reg.Number); err != nil {
		return err
	}
	if h.Registration().KeepLocal {
		return h.fabric.ResetReplicated()
	}
	return h.fabric.Reset()
}

// Reject ends this incarnation, which must not go on.
func (h *Replica) Reject(r replication.Rejected) {
	if h.departure.sent.Load() {
		h.service.Log.Info("this location has left", "fabric", h.reg.ID)
	} else {
		h.service.Log.Error("this incarnation must not go on", "fabric", h.reg.ID, "peer", r.Peer, "reason", r.Reason.String(), "text", r.Text)
		title, tenant := h.Titled()
		h.service.Note(local.Error, "evict", tenant, "this incarnation must not go on in %s: %s", title, r.Text)
	}
	defer h.service.Changed.Add(1)
	if h.rejectedFor.CompareAndSwap(0, uint32(r.Reason)) && h.service.Disk.ReadOnly() == nil {
		if h.mayHaveFailed(r) {
			h.service.absences.Store(h.reg.FabricName(), askingToJoin)
		}
		h.service.replace(h, r)
	}
}

// Installed is called when the fabric's data has come in whole, and is registered as that.
func (h *Replica) Installed() {
	h.salvaging.Lock()
	h.salvaged = false
	h.salvaging.Unlock()
	h.fabric.AllowWrites(fabric.RejectedGate)
	h.fabric.AllowWrites("joining")
	h.rejectedFor.Store(0)
	h.rejoining.Store(false)
}
