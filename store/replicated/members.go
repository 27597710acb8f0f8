package replicated

import (
	"context"
	"strings"

	"github.com/hashicorp/raft"
)

// Member is a machine of the group.
type Member struct {
	// ID must be new whenever the machine's log is: a machine that has forgotten its votes must not vote again. It contains no "@".
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// raftAddress includes the ID, because raft does not check who answers at an address.
func (m Member) raftAddress() raft.ServerAddress { return raft.ServerAddress(m.ID + "@" + m.Address) }

func memberAt(address raft.ServerAddress) (m Member) {
	m.ID, m.Address, _ = strings.Cut(string(address), "@")
	return m
}

// Members returns the latest members that this machine knows of.
func (r *Replica) Members() (members []Member) {
	for _, server := range r.raft.GetConfiguration().Configuration().Servers {
		m := memberAt(server.Address)
		m.Voter = server.Suffrage == raft.Voter
		members = append(members, m)
	}
	return members
}

// Leader returns the ID and address of the leader, or the zero Member if none is known.
func (r *Replica) Leader() Member {
	address, _ := r.raft.LeaderWithID()
	return memberAt(address)
}

// IsLeader reports whether this machine believes that it leads.
func (r *Replica) IsLeader() bool { return r.Err() == nil && r.raft.State() == raft.Leader }

// Add adds a member, changes its address or makes it a voter. Like Remove and Transfer, it works only at the leader.
func (r *Replica) Add(ctx context.Context, m Member) error {
	add := r.raft.AddNonvoter
	if m.Voter {
		add = r.raft.AddVoter
	}
	return r.await(ctx, add(raft.ServerID(m.ID), m.raftAddress(), 0, callTimeout))
}

// Remove removes a member.
func (r *Replica) Remove(ctx context.Context, m Member) error {
	return r.await(ctx, r.raft.RemoveServer(raft.ServerID(m.ID), 0, callTimeout))
}

// Transfer passes the leadership on. The Owner should be closed first.
func (r *Replica) Transfer(ctx context.Context, to Member) error {
	return r.await(ctx, r.raft.LeadershipTransferToServer(raft.ServerID(to.ID), to.raftAddress()))
}
