package functions

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/errcode"
)

// CheckDeploy refuses a deployment that would drop the backlog. It leaves other errors to Deploy.
func (b Backlog) CheckDeploy(c *api.Call, d DeployRequest) error {
	if b.Messages == 0 {
		return nil
	}
	next, err := d.Normalize(c, "")
	return b.checkKeptBy(&next, err == nil)
}

// CheckRollBack is CheckDeploy for the arguments of RollBack.
func (b Backlog) CheckRollBack(ctx context.Context, c *api.Call, name, version string) error {
	if b.Messages == 0 {
		return nil
	}
	_, next, err := function.RollBackTarget(ctx, c.Fabric, name, version)
	return b.checkKeptBy(next, err == nil)
}

func (b Backlog) checkKeptBy(next *Deployment, valid bool) error {
	if !valid || next.Stream == b.Stream {
		return nil
	}
	return api.Fail(api.BadParameter, "%s would lose the messages of %s that it has not handled (%d)", next.Name, errcode.Quote(b.Stream), b.Messages).
		WithHelp("Keep its trigger, wait until they are handled, or send `dropBacklog: true`.")
}
