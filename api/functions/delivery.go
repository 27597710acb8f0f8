package functions

import (
	"context"
	"errors"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/action"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// delivery handles one message whose function may commit in another scope than its acknowledgement. It is the source of an effect:
// it stores the target as a pointer, has that member commit with a marker, and acknowledges the message.
type delivery struct {
	Verbs
	call  *api.Call
	job   *job
	acks  stream.Acks
	cause clock.Stamp // of the message
}

// jobOfMessage describes the call for a message in the scope of c.
func jobOfMessage(c *api.Call, fn *Deployment, call compute.Invocation) *job {
	_, members := c.Fabric.Membership()
	return &job{Function: fn, Event: call.Event, Trigger: value.AppendJSON(nil, call.Trigger), Subject: call.Subject, KeySubject: call.KeySubject, Depth: call.Depth,
		Origin: c.FabricName, ID: call.Message, MayRead: true, Routing: routingOfMessage(c, fn, call), Marker: markerOf(c, fn, call),
		Shared: !call.Local && len(members.Counted()) > 1}
}

// markerOf names the records of a message. They belong to the function's name, because its incarnation and time of creation can change
// between two tries, when a concurrent deployment arrives. A function without an incarnation keeps the markers of 0.4.0.
func markerOf(c *api.Call, fn *Deployment, call compute.Invocation) string {
	if fn.Incarnation > 0 {
		return action.ID(c.FabricName, fn.Name, call.Message)
	}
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
	case "timer", "final": // it sees what the call that set it saw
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
	if err == nil && j.Shared && j.Function.Action { // its requests may leave from another scope, whose deputies know nothing of this one
		err = awaitDeputy(ctx, c)
	}
	if err != nil {
		return err
	}
	if !found || j.Routing == nil {
		at = effect.Target{Scope: here, Split: j.Routing != nil && runsInEachRegion(j.Function, value.Lazy(j.Trigger))}
	} else {
		j.Routing.Moves++
	}
	return d.runFrom(ctx, at, found)
}

// runFrom follows the job from a scope until it has taken effect. found says that an earlier delivery has stored at.
func (d *delivery) runFrom(ctx context.Context, at effect.Target, found bool) (err error) {
	c, j, here := d.call, d.job, d.call.Fabric.Scope.Region
	for followsFromID := false; !at.Split; {
		var out outcome
		if at.Scope == here {
			local := *j
			local.acks = d.acks
			out, err = d.attempt(ctx, c, &local)
		} else if out, err = d.sendTo(ctx, j, at, followsFromID); hasCode(err, api.RegionNotFound) && found { // it was dropped since
			out, err = outcome{Restart: &restart{Scope: here}}, nil
		}
		switch found = false; {
		case err != nil:
			return err
		case out.Superseded:
			return supersededError(j.Function)
		case out.Restart == nil && (at.Scope != here || !j.Function.Action):
			return nil
		case out.Restart == nil:
			return d.acknowledge(ctx)
		}
		followsFromID = out.followsFromID && j.Routing.Moves == 0
		if err := d.move(c, j.Routing); err != nil {
			return err
		}
		if out.Restart.Split {
			d.service.Compute.Log(c.Tenant, c.FabricName).Warn(j.Function, d.service.Now(), splitWarning(j.Function.Name))
		}
		at = effect.Target{Scope: out.Restart.Scope, Split: out.Restart.Split}
	}
	if err := d.runInEachRegion(ctx); errors.Is(err, errNotPlaced) {
		return d.runFrom(ctx, effect.Target{Scope: here}, false)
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
	if err := d.point(ctx, d.job, effect.Target{Split: true}); err != nil {
		return err
	}
	for i, info := range resolver.Regions {
		part := *d.job
		part.ID, part.Marker, part.Routing = part.ID+"/"+info.Name, part.Marker+"-"+info.Name, &Routing{Confined: true, MayRunOnce: declared && i == 0}
		at, _, err := readPointer(ctx, d.call.Fabric, function.Replies, part.Marker)
		if at.Scope = info.Name; err == nil {
			var out outcome
			if out, err = d.sendTo(ctx, &part, at, runsInEachRegion(part.Function, value.Lazy(part.Trigger))); out.Restart != nil && out.Restart.Plain {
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

// sendTo runs a job in another scope. It acknowledges the message, unless the job names a further scope or is one of several.
func (d *delivery) sendTo(ctx context.Context, j *job, at effect.Target, followsFromID bool) (outcome, error) {
	sent := *j
	sent.Subject, sent.KeySubject = "", "" // they belong to the origin
	run, through := &request{Kind: kindRun, Job: &sent, order: locationroute.Destination{MayPublish: true}}, at.Scope
	if at.Scope == "" { // only a region of the same location can call a parent
		run, through = &request{Kind: kindRunInParent, Job: &sent}, d.call.Fabric.Scope.Region
	}
	info, err := d.service.Scopes.Find(d.call, through)
	if err != nil {
		return outcome{}, err
	}
	// A location that runs 0.4.0 and takes the message over chooses a shard by chance, and awaits no marker.
	followsFromID = followsFromID && !feature.Lacks(d.call.Fabric.FeatureLevel(), feature.Repairs)
	// An action may run twice anyway, so its target needs no second copy.
	e := effect.Effect{Target: at, Members: info.Locations, Location: d.service.Local().Name, Shared: j.Shared && !j.Function.Action,
		FromParent: d.call.Fabric.Scope.Region == "", FollowsFromID: followsFromID}
	if parent, err := scope.DefiningFabric(d.call.Fabric); err == nil {
		_, members := parent.Membership()
		e = e.WithFailover(members)
	}
	m := effect.Begin(e)
	var answer response
	err = m.Run(func(step effect.Step) (r effect.Reply, err error) {
		switch step {
		case effect.Choose:
			r.Member, err = d.chooseMember(ctx, at, through)
		case effect.Store:
			err = d.point(ctx, j, m.Target)
		case effect.AwaitCause:
			err = d.awaitMessageCopy(ctx)
		case effect.AwaitStored:
			err = api.ContinuationsOf(d.service).AwaitSecondCopy(ctx, d.call)
		case effect.Commit: // the member answers with an error while the write lacks a second copy
			if answer, err = d.send(ctx, d.call, through, m.Target.Member, run); answer.Outcome.Superseded {
				err = supersededError(j.Function)
			}
			if r.Fate = effect.Copied; answer.Outcome.Restart != nil {
				r.Fate = effect.Elsewhere
			}
		case effect.Release:
			if j == d.job {
				err = d.acknowledge(ctx)
			}
		}
		return r, err
	})
	return answer.Outcome, err
}

// chooseMember returns a member of the region through, which has the marker if the former member of a target has committed one.
func (d *delivery) chooseMember(ctx context.Context, former effect.Target, through string) (string, error) {
	if former.Scope == "" && former.Member != "" { // the marker would be in the parent
		through = ""
	}
	answer, err := d.send(ctx, d.call, through, "", &request{Kind: kindLocate, Former: former.Member})
	return answer.Location, err
}

// awaitMessageCopy waits for a second copy of a message that was published here. If an eviction discarded it, it would return with another id.
func (d *delivery) awaitMessageCopy(ctx context.Context) error {
	if self, _ := d.call.Fabric.Membership(); d.cause.Origin != self {
		return nil
	}
	return api.ContinuationsOf(d.service).AwaitSecondCopyOf(ctx, d.call, clock.VectorOf(clock.Row{Origin: d.cause.Origin, Time: d.cause.Time}))
}

var errStillLeased = errors.New("the message is still leased")

// point stores a pointer, and then checks that the message is still this location's. A later owner therefore sees the pointer.
func (d *delivery) point(ctx context.Context, j *job, at effect.Target) error {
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
