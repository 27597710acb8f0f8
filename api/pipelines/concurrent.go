package pipelines

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// A deployment that adds an input chooses where the pipeline starts in it. Two that do so concurrently can skip the messages between
// their starts, or handle messages twice. So they take turns across locations, and the second replaces the first like any other
// deployment. In a partition a location deploys without its turn, and the status reports a collision afterwards.

// turnKeyPrefix precedes the name of a pipeline in the key of a document of reserved.Partitions, {"turn": ID}. The location that is
// the home of that document has the turn, and has received the commits of all earlier homes.
const turnKeyPrefix = "p:"

// lockDeployment serializes the changes of a pipeline at this location, and takes the turn if the program adds an input, as asked tells.
func (p Verbs) lockDeployment(ctx context.Context, c *api.Call, name string, plan *flow.Plan) (unlock func(), asked bool, err error) {
	unlockLocal, err := p.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "pipeline", name)
	if err != nil {
		return nil, false, api.AsError(err)
	}
	var ended atomic.Bool
	unlock = func() {
		ended.Store(true)
		c.Fabric.Core().Promises().RecheckPins()
		unlockLocal()
	}
	stored, err := pipelinerunner.Find(c.Fabric, name)
	if asked = err == nil && pipelinerunner.NeedsTurn(c.Fabric, stored, plan); asked {
		err = p.takeTurn(ctx, c.Fabric, name, func() bool { return !ended.Load() })
	}
	if err != nil {
		unlock()
		return nil, false, api.AsError(err)
	}
	return unlock, asked, nil
}

// takeTurn makes this location the home of a pipeline's document for as long as held returns true, unless a partition prevents that.
func (p Verbs) takeTurn(ctx context.Context, f *fabric.Fabric, name string, held func() bool) error {
	if err := reserved.Ensure(ctx, f, reserved.Partitions); err != nil {
		return err
	}
	promises, key := f.Core().Promises(), turnKeyPrefix+name
	promises.PinHome(reserved.Partitions, key, 0, held)
	turn := value.Object(value.Member{Name: "turn", Value: value.String(partition.NewID(p.service.Compute.Rand))})
	_, err := f.Commit(fabric.FailFast(ctx), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, reserved.Partitions, key, turn)}})
	if fabric.CodeOf(err) != fabric.HomeUnreachable {
		return err
	}
	if len(promises.Outage().Silent) > 0 {
		return nil
	}
	return api.Fail(api.HomeUnreachable, "the pipeline %s waits for a deployment that another location may be making: %v", errcode.Quote(name), err).WithHelp("Repeat the request.")
}

// checkStillNew refuses a first deployment that has met the definition or the subscription of another location. A partition or
// version 0.4.0 lets that happen. Such a subscription may also be that of a dropped pipeline, and about to be removed.
func checkStillNew(c *api.Call, d *pipelinerunner.Definition, plan *flow.Plan) error {
	stored, err := pipelinerunner.Find(c.Fabric, d.Name)
	if err != nil {
		return api.AsError(err)
	}
	subscription, err := inputSubscription(c, d.Name, d.SubscribedName(c.Fabric, plan))
	if err != nil {
		return err
	}
	if self, _ := c.Fabric.Membership(); stored != nil || subscription != nil && subscription.StoredAt().Origin != self {
		return api.Fail(api.WriteConflict, "another location is deploying or dropping the pipeline %s: repeat the request in a few seconds, or when that location is reachable",
			errcode.Quote(d.Name))
	}
	return nil
}

// positionsTimeout leaves a request the time to go on without a location.
const positionsTimeout = 5 * time.Second

// awaitLastPositions precedes pipelinerunner.MoveLostStarts. Another location goes on processing a pipeline's inputs until it learns that
// the subscription is lost, so the new starts are safe only once all locations know that, and their last commits have arrived.
func (p Verbs) awaitLastPositions(ctx context.Context, c *api.Call, name string) (warnings []string, err error) {
	d, err := pipelinerunner.Find(c.Fabric, name)
	if err != nil || d == nil {
		return nil, errcode.OrNil(err)
	}
	if lost, err := d.HasLostSharedPositions(c.Fabric); err != nil || !lost {
		return nil, errcode.OrNil(err)
	}
	unreachable, err := api.SynchronizeAnswering(ctx, p.service, c, positionsTimeout)
	if unreachable == "" {
		return nil, err
	}
	if !c.Has(edition.PipelinePositions) {
		return []string{"the pipeline has lost its subscription, and there is no answer from " + unreachable +
			", so it can repeat the output of the last messages that were processed there: check its output when all locations are back"}, nil
	}
	return nil, api.Fail(api.HomeUnreachable, "the pipeline %s has lost its subscription, and would repeat output without the last positions of all locations, but there is no answer from %s",
		errcode.Quote(name), unreachable).WithHelp("Repeat the request when every location is reachable. Evict a location that is gone for good.")
}
