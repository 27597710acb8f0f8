package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/voters"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
)

// relayedSwapCall takes the request of a delegated fabric to the owner, because a follower has no links to other locations.
var relayedSwapCall = rpc.Method[cluster.Swap, cluster.SwapReply]{Name: "voters-swap"}

// memberVoters implements membership.Voters.
type memberVoters struct {
	*voters.Service
	owner *rpc.Conn // set at a follower
}

func newVoters(n *Node) *memberVoters {
	return &memberVoters{Service: voters.New(voters.Config{Location: n.local,
		Incarnation: func() clock.Origin { return n.members.VotingIncarnation() },
		Send: func(ctx context.Context, to member.Member, method string, body []byte) ([]byte, error) {
			return n.transport.CallPooled(ctx, mesh.Peer{Name: to.Name, Address: n.members.Network.AddressOf(to)}, method, body)
		}})}
}

func (v *memberVoters) Swap(ctx context.Context, swap cluster.Swap) (cluster.SwapReply, error) {
	if v.owner != nil {
		return relayedSwapCall.Call(ctx, v.owner, swap)
	}
	return v.Service.Swap(ctx, swap)
}

func (f failovers) SetVoters(ctx context.Context, names []string) error {
	return f.node.members.SetVoters(ctx, names)
}

func (f failovers) Voters() ([]api.Voter, error) { return f.node.members.DescribeVoters() }
