package functions

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// delivery handles one message whose function may commit in another scope than its acknowledgement. It takes effect once:
//
//  1. The message's scope stores a pointer to a scope and one of its members.
//  2. That member commits the effects with a marker, unless it has the marker. If it names another scope instead, step 1 follows.
//  3. The message is acknowledged when a second member has them.
//
// After a crash or a lost reply, the next delivery continues with step 2.
type delivery struct {
	Verbs
	call *api.Call
	job  *job
	acks stream.Acks
}

// jobOfMessage describes the call for a message in the scope of c.
func jobOfMessage(c *api.Call, fn *Deployment, call compute.Invocation) *job {
	return &job{Function: fn, Event: call.Event, Trigger: value.AppendJSON(nil, call.Trigger), Subject: call.Subject, KeySubject: call.KeySubject, Depth: call.Depth,
		Origin: c.FabricName, ID: call.Message, MayRead: true, Routing: routingOfMessage(c, fn, call), Marker: markerOf(c, fn, call)}
}

func markerOf(c *api.Call, fn *Deployment, call compute.Invocation) string {
	return action.ID(c.FabricName, fn.Name, strconv.FormatInt(fn.Created, 10), call.Message)
}

func routingOfMessage(c *api.Call, fn *Deployment, call compute.Invocation) *Routing {
	if !findsScope(c.Fabric) {
		return nil
	}
	here := c.Fabric.Scope.Region
	r := &Routing{EventRegion: here, RegionalQueries: hasResidency(here)}
	switch kind, _ := call.Trigger.Get("type"); kind.Str() {
	case "schedule":
		r.MaySplit = fn.ScheduleIn == ""
	case "timer": // it sees what the call that set it saw
		if id, _ := call.Trigger.Get("id"); function.TimerRegion(id.Str()) == "" && here != "" {
			r.RegionalQueries = true
			break
		}
		if content, _ := value.Lazy(call.Event).Get("value"); content.IsNull() { // it carries nothing out of its region
			r.EventRegion = ""
		}
		r.RegionalQueries = false
		r.MaySplit = fn.Schedule != "" && fn.ScheduleIn == "" && !hasResidency(r.EventRegion)
	}
	return r
}

// runsInEachRegion reports whether a message is the time of a schedule that was deployed to do so.
func runsInEachRegion(fn *Deployment, trigger value.Value) bool {
	kind, _ := trigger.Get("type")
	return kind.Str() == "schedule" && fn.ScheduleIn == function.InRegions
}

func (d *delivery) run(ctx context.Context) error {
	c, j, here := d.call, d.job, d.call.Fabric.Scope.Region
	at, found, err := readPointer(ctx, c.Fabric, function.Replies, j.Marker)
	if err != nil {
		return err
	}
	if !found || j.Routing == nil {
		at = pointer{Scope: here, Split: j.Routing != nil && runsInEachRegion(j.Function, value.Lazy(j.Trigger))}
	} else {
		j.Routing.Moves++
	}
	return d.runFrom(ctx, at, found)
}

// runFrom follows the job from a scope until it has taken effect. found says that an earlier delivery has stored at.
func (d *delivery) runFrom(ctx context.Context, at pointer, found bool) (err error) {
	c, j, here := d.call, d.job, d.call.Fabric.Scope.Region
	for !at.Split {
		var out outcome
		if at.Scope == here {
			local := *j
			local.acks = d.acks
			out, err = d.attempt(ctx, c, &local)
		} else if out, err = d.sendTo(ctx, j, at); hasCode(err, api.RegionNotFound) && found { // it was dropped since
			out, err = outcome{Restart: &restart{Scope: here}}, nil
		}
		switch found = false; {
		case err != nil:
			return err
		case out.Superseded:
			return supersededError(j.Function)
		case out.Restart == nil && at.Scope == here && !j.Function.Action:
			return nil
		case out.Restart == nil:
			return d.acknowledge(ctx)
		}
		if err := d.move(c, j.Routing); err != nil {
			return err
		}
		if out.Restart.Split {
			d.service.Compute.Log(c.Tenant, c.FabricName).Warn(j.Function, d.service.Now(), splitWarning(j.Function.Name))
		}
		at = pointer{Scope: out.Restart.Scope, Split: out.Restart.Split}
	}
	if err := d.runInEachRegion(ctx); errors.Is(err, errNotPlaced) {
		return d.runFrom(ctx, pointer{Scope: here}, false)
	} else if err != nil {
		return err
	}
	return d.acknowledge(ctx)
}

// errNotPlaced says that a schedule which asks for a run in each region has had none, because no region has its rows.
var errNotPlaced = errors.New("the schedule works on plain collections")

// runInEachRegion goes on after a failure, so that one region does not hold up the others. It prefers to report an outage, which
// counts as no attempt.
func (d *delivery) runInEachRegion(ctx context.Context) (failure error) {
	resolver := d.service.Scopes.Resolver(d.call)
	if resolver.ListErr != nil {
		return resolver.ListErr
	}
	declared := d.job.Function.ScheduleIn == function.InRegions
	if declared && len(resolver.Regions) == 0 {
		return errNotPlaced
	}
	if err := d.point(ctx, d.job, pointer{Split: true}); err != nil {
		return err
	}
	for i, info := range resolver.Regions {
		part := *d.job
		part.ID, part.Marker, part.Routing = part.ID+"/"+info.Name, part.Marker+"-"+info.Name, &Routing{Confined: true, MayRunOnce: declared && i == 0}
		at, _, err := readPointer(ctx, d.call.Fabric, function.Replies, part.Marker)
		if at.Scope = info.Name; err == nil {
			var out outcome
			if out, err = d.sendTo(ctx, &part, at); out.Restart != nil && out.Restart.Plain {
				return errNotPlaced
			}
		}
		if err != nil && (failure == nil || api.AsError(err).RetryAfter > 0) {
			e := *api.AsError(err)
			e.Message += " (region " + info.Name + ")"
			failure = &e
		}
	}
	return failure
}

// sendTo runs a job at the member that at names. If that is none, it chooses one and stores the pointer.
func (d *delivery) sendTo(ctx context.Context, j *job, at pointer) (outcome, error) {
	sent := *j
	sent.Subject, sent.KeySubject = "", "" // they belong to the origin
	r, through := &request{Kind: kindRun, Job: &sent}, at.Scope
	if at.Scope == "" { // only a region of the same location can call a parent
		r.Kind, through = kindRunInParent, d.call.Fabric.Scope.Region
	}
	info, err := d.service.Scopes.Find(d.call, through)
	if err != nil {
		return outcome{}, err
	}
	if !slices.Contains(info.Locations, at.Location) {
		answer, err := d.send(ctx, d.call, through, "", &request{Kind: kindLocate})
		if at.Location = answer.Location; err == nil {
			err = d.point(ctx, j, at)
		}
		if err != nil {
			return outcome{}, err
		}
	}
	answer, err := d.send(ctx, d.call, through, at.Location, r)
	if answer.Outcome.Superseded {
		return outcome{}, supersededError(j.Function)
	}
	return answer.Outcome, err
}

var errStillLeased = errors.New("the message is still leased")

// point stores a pointer, and then checks that the message is still this location's. A later owner therefore sees the pointer.
func (d *delivery) point(ctx context.Context, j *job, at pointer) error {
	if err := d.writePointer(ctx, d.call, function.Replies, j.Marker, at, markerRetentionMs); err != nil {
		return err
	}
	if err := d.acks.Commit(ctx, func([]fabric.PositionWrite) error { return errStillLeased }); !errors.Is(err, errStillLeased) {
		return err
	}
	return nil
}

func (d *delivery) acknowledge(ctx context.Context) (err error) {
	if d.acks.Len() > 0 {
		_, err = d.service.RunTx(ctx, d.call, d.acks, func() error { return nil })
	}
	return err
}
