package node

import (
	"context"
	"net"
	"time"

	"github.com/selvedge-db/selvedge/api/audit"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// LinkAccounts makes follower report its metrics, usage and audit entries to owner, as the machines of one location do, until unlink is called.
func LinkAccounts(ctx context.Context, owner, follower *Node) (unlink func()) {
	a, b := net.Pipe()
	down, up := rpc.New(ctx, a, owner.env.Clock, time.Hour), rpc.New(ctx, b, owner.env.Clock, time.Hour)
	collectAccounting(owner, down)
	follower.shared.auditBacklog = new(audit.Backlog)
	flush := reportAccounting(follower, up)
	down.Start()
	up.Start()
	return func() {
		flush(ctx)
		up.Close()
		up.Wait()
		down.Wait()
	}
}
