package apply

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/rows"
)

// An apply deploys an application: it compares the declared objects (collections, streams, roles, ...) with those in the fabric, and
// creates, changes or removes them, under a fabric-wide lock. Suppose that one apply ran in Frankfurt and the next runs in Tokyo:
//   - Tokyo may lack Frankfurt's changes, and must wait for them before it plans.
//   - Tokyo can neither see nor remove Frankfurt's unreplicated ("local") objects, so each apply records them by location.
//   - If Tokyo has several machines, its leader may have handed the fabric to a follower, and must take it back for the apply.

// catchUpTimeout bounds each wait for the writes of other locations.
const catchUpTimeout = 5 * time.Second

// localObjects names the objects that are not replicated.
func (c *contents) localObjects() map[definition.Object]bool {
	local := contents{Definition: definition.Definition{Collections: maps.Clone(c.Collections), Streams: maps.Clone(c.Streams)}}
	maps.DeleteFunc(local.Collections, func(_ string, coll definition.Collection) bool { return !coll.Local })
	maps.DeleteFunc(local.Streams, func(name string, s definition.Stream) bool {
		collection, isChangeStream := rows.PublisherOf(name)
		return !s.Local && (!isChangeStream || !c.Collections[collection].Local)
	})
	out := local.objects()
	for parent, s := range c.Streams {
		for name, subscription := range s.Subscriptions {
			if subscription.Scope != api.ScopeGlobal {
				out[object(kindSubscription, parent+"/"+name)] = true
			}
		}
	}
	return out
}

// otherLocations names the other locations that replicate the fabric.
func (t *target) otherLocations() (out []string) {
	self, members := t.call.Fabric.Membership()
	for _, m := range members.Remaining() {
		if m.Origin != self {
			out = append(out, m.Name)
		}
	}
	return out
}

// How long a status and an apply wait for the locations that lack the last switch.
const statusPatience, applyPatience = 100 * time.Millisecond, time.Second

// switchName is the key under which an apply stores the time of its switch. A location that has that document has the switch too.
const switchName = "switch"

func switchText(f *fabric.Fabric) []byte { return strconv.AppendInt(nil, changeset.SwitchedAt(f), 10) }

func (t *target) noteSwitch(ctx context.Context, lock *applylock.Lock) error {
	f := t.call.Fabric
	if stored, err := applylock.Load(f, switchName); err != nil || changeset.SwitchedAt(f) == 0 || bytes.Equal(stored, switchText(f)) {
		return err
	}
	return lock.Store(ctx, switchName, switchText(f))
}

// notSwitched names the locations that are not known to have the last switch.
func (t *target) notSwitched(ctx context.Context, patience time.Duration) []string {
	f := t.call.Fabric
	if changeset.SwitchedAt(f) == 0 || len(t.otherLocations()) == 0 {
		return nil
	}
	held := f.Seen() // until the switch is noted
	stored, _ := applylock.Load(f, switchName)
	if note, found, _ := f.Get(ctx, reserved.AppliedData, "data:"+switchName+":0"); found && bytes.Equal(stored, switchText(f)) {
		_, members := f.Membership()
		at := note.Stamp
		for m, _ := members.ByOrigin(at.Origin); m.State == member.Closed && m.Closed.Origin != at.Origin; m, _ = members.ByOrigin(at.Origin) {
			at = m.Closed // vectors have no row for a location that has left
		}
		held = clock.VectorOf(clock.Row{Origin: at.Origin, Time: at.Time})
	}
	return api.LocationsLacking(ctx, t.service, t.call, held, patience)
}

// hasLinkDown reports whether another location may hold data that this one cannot see.
func (t *target) hasLinkDown(ctx context.Context) bool {
	state, err := t.service.MeshState(ctx, t.call)
	return err != nil || slices.ContainsFunc(state.Links, func(l api.Link) bool { return l.State != "up" })
}

// newLivePlan starts the plan that turns the real fabric, not a dry run's copy, from have into want. stored is the record of the last
// apply. It lists the managed objects: those that earlier applies declared, and that this one removes if want omits them.
func newLivePlan(t *target, have, want *contents, stored *record) *plan {
	p := newPlan(t, have, want, stored.Managed)
	p.stored, p.local, p.remoteLeftovers = stored, have.localObjects(), map[string]bool{}
	for _, o := range stored.Local[t.service.Local().Name] {
		if p.local[o] {
			p.managed[o] = true
		}
	}
	present, known := have.objects(), setOf(stored.Managed)
	for _, o := range slices.SortedFunc(maps.Keys(want.objects()), compareObjects) {
		if present[o] && !known[o] {
			p.adopted = append(p.adopted, o) // it exists already, and this apply begins to manage it
		}
	}
	maps.Copy(p.local, want.localObjects())
	for _, location := range t.otherLocations() {
		for _, o := range stored.Local[location] {
			if (o.Kind == kindCollection || o.Kind == kindStream) && want.kindOf(o.Name) == "" {
				p.remoteLeftovers[o.Name] = true // no longer declared, but another location still has its unreplicated copy
			}
		}
	}
	return p
}

// mayLoseData reports whether a collection or stream may have contents at any location.
func (p *plan) mayLoseData(kind, name string) bool {
	// mayHoldData assumes that every geo-partitioned collection has rows. One that this apply itself creates counts as empty.
	if p.newlyPlaced[sourceCollection(name)] {
		return false
	}
	exists := p.have.kindOf(name) == kind || kind == kindStream && hasKey(p.have.Streams, name)
	return p.target.mayHoldData(name) || p.locationUnreachable && exists && !p.local[object(kind, name)]
}

// rolesPositionName is the key of a version vector that one apply leaves for the next. Roles and the definitions of regions
// (geo-partitions) are stored in a separate database (rolesFabric), so the lock can reach a location before they do. An apply stores
// that database's vector after each such change, and the next lock holder waits for it before it reads them.
const rolesPositionName = "roles"

func (t *target) storeRolesPosition(ctx context.Context, lock *applylock.Lock) error {
	system, err := t.rolesFabric()
	if err != nil {
		return err
	}
	return lock.Store(ctx, rolesPositionName, []byte(system.Seen().String()))
}

// awaitRoles waits until this location has the changes of roles and regions that the last apply made.
func (t *target) awaitRoles(ctx context.Context) error {
	text, err := applylock.Load(t.call.Fabric, rolesPositionName)
	if err != nil || text == nil {
		return err
	}
	position, err := clock.ParseVector(string(text))
	if err != nil {
		return err
	}
	system, err := t.rolesFabric()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if err := system.Await(ctx, position); err != nil {
		e := api.Fail(api.HomeUnreachable, "")
		e.Message = "the regions and roles of the last apply have not reached this location: " + api.AsError(err).Message
		return e.WithHelp("Apply again when the location of the last apply is reachable.")
	}
	return nil
}

// catchUpOnDelegate lets a follower machine that runs the fabric tell whether a definition is applied already (see Diff). It waits for
// the writes of all locations, and reports whether they have arrived. On the leader, or with a link down, it returns false at once.
func (t *target) catchUpOnDelegate(ctx context.Context) bool {
	return t.service.Routes != nil && t.service.Routes.Follower() && t.catchUp(ctx)
}

// catchUp waits for the writes of all locations, and reports whether they have arrived.
func (t *target) catchUp(ctx context.Context) bool {
	if t.hasLinkDown(ctx) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return t.migrations().Synchronize(ctx) == nil && t.awaitRoles(ctx) == nil
}

// hasApplied reports whether applying a plan would change nothing, not even the stored record of the last apply.
func (t *target) hasApplied(p *plan) bool {
	if len(p.steps) > 0 || len(p.problems) > 0 || !bytes.Equal(p.encodeRecord(p.want.objects()), encode(p.stored)) {
		return false
	}
	last, err := applylock.Read(t.call.Fabric, t.service.Now())
	return err == nil && last.State == "applied" && last.Version == p.version
}

// pin keeps the fabric on this machine, the location's leader, until unpin. An apply may write roles, which only the leader can do.
func (t *target) pin(ctx context.Context) (unpin func(), err error) {
	if t.service.PinFabric == nil {
		return func() {}, nil
	}
	c := t.call
	c.Work().Wait(ctx, func() { unpin = t.service.PinFabric(c.Tenant, c.FabricName) })
	f, err := t.service.Planet().Fabric(c.Tenant, c.FabricName) // taking the fabric back from a follower reopens it
	if err != nil {
		unpin()
		return nil, api.AsError(err)
	}
	c.Fabric = f
	return unpin, nil
}

// rolesFabric returns the installation's metadata database, which stores the roles of all fabrics.
func (t *target) rolesFabric() (*fabric.Fabric, error) {
	operatorTenant := t.service.Access().Home()
	return t.service.Planet().Fabric(operatorTenant, api.SystemFabric)
}
