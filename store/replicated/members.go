package replicated

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Member is a machine of the raft group.
type Member struct {
	// ID must change whenever the machine starts with a new log, because a machine that has forgotten its votes must not vote again. It contains no "@".
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// raftAddress returns the address with the ID in front, because raft does not verify which machine answers at an address.
func (m Member) raftAddress() raft.ServerAddress { return raft.ServerAddress(m.ID + "@" + m.Address) }

func parseRaftAddress(address raft.ServerAddress) (m Member) {
	m.ID, m.Address, _ = strings.Cut(string(address), "@")
	return m
}

// Members returns the latest members that this machine knows of.
func (r *Replica) Members() (members []Member) {
	for _, server := range r.raft.GetConfiguration().Configuration().Servers {
		m := parseRaftAddress(server.Address)
		m.Voter = server.Suffrage == raft.Voter
		members = append(members, m)
	}
	return members
}

// Leader returns the ID and address of the leader, or the zero Member if none is known.
func (r *Replica) Leader() Member {
	address, _ := r.raft.LeaderWithID()
	return parseRaftAddress(address)
}

// IsLeader reports whether this machine believes that it leads.
func (r *Replica) IsLeader() bool { return r.Err() == nil && r.raft.State() == raft.Leader }

// Add adds a member, changes its address or makes it a voter. Like Remove and Transfer, it works only at the leader.
func (r *Replica) Add(ctx context.Context, m Member) error {
	if strings.Contains(m.ID, "@") {
		return fmt.Errorf("the ID %q of a machine must not contain @", m.ID)
	}
	add := r.raft.AddNonvoter
	if m.Voter {
		add = r.raft.AddVoter
	}
	return r.await(ctx, func() raft.Future { return add(raft.ServerID(m.ID), m.raftAddress(), 0, callTimeout) })
}

// Remove removes a member.
func (r *Replica) Remove(ctx context.Context, m Member) error {
	return r.await(ctx, func() raft.Future { return r.raft.RemoveServer(raft.ServerID(m.ID), 0, callTimeout) })
}

// Transfer passes the leadership on. The caller should first close the Owner, the leader's handle for using the store.
func (r *Replica) Transfer(ctx context.Context, to Member) error {
	if to.Voter = true; to.ID == r.cfg.Self.ID || !slices.Contains(r.Members(), to) {
		return fmt.Errorf("machine %s cannot take over: it is not another voting member", to.ID)
	}
	if err := r.awaitCaughtUp(ctx, to); err != nil {
		return err
	}
	return r.await(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(raft.ServerID(to.ID), to.raftAddress()) })
}

// awaitedEntry asks the transport to report when a member has stored an entry.
type awaitedEntry struct {
	member   raft.ServerID
	index    uint64
	onStored func()
}

// awaitCaughtUp appends an entry and waits until m has stored it, which proves that m is reachable and up to date. Transfer needs that
// proof: hashicorp/raft refuses all writes during a transfer, and a second transfer to an unresponsive member would never end.
func (r *Replica) awaitCaughtUp(ctx context.Context, m Member) error {
	waiting, arrived := context.WithCancel(ctx)
	defer arrived()
	if !r.transferEntry.CompareAndSwap(nil, &awaitedEntry{raft.ServerID(m.ID), r.raft.LastIndex() + 1, arrived}) {
		return raft.ErrLeadershipTransferInProgress
	}
	defer r.transferEntry.Store(nil)
	if err := r.await(ctx, func() raft.Future { return r.raft.Barrier(0) }); err != nil {
		return err
	}
	if env.Sleep(waiting, r.cfg.Clock, r.cfg.Timeout) == nil { // nil: the whole timeout has passed
		return fmt.Errorf("machine %s cannot take over: it has not caught up within %v", m.ID, r.cfg.Timeout)
	}
	return context.Cause(ctx)
}
