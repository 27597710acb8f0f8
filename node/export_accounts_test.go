package node

import (
	"context"
	"net"
	"time"

	"github.com/selvedge-db/selvedge/node/machine/rpc"
)

// LinkAccounts makes one location report to another as a follower does, until leave is called.
func LinkAccounts(ctx context.Context, owner, follower *Node) (leave func()) {
	a, b := net.Pipe()
	down, up := rpc.New(ctx, a, owner.env.Clock, time.Hour), rpc.New(ctx, b, owner.env.Clock, time.Hour)
	collectAccounts(owner, down)
	flush := reportAccounts(follower, up)
	down.Start()
	up.Start()
	return func() {
		flush(ctx)
		up.Close()
		up.Wait()
		down.Wait()
	}
}
