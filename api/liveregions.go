package api

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
)

// A live query stays at the location of its connection. Each run asks the regions as a plain query does, and the query follows their
// change logs to know when the next run is due.

// liveRegions is what a live query knows about the regions that it reads. Only the goroutine of its client uses it.
type liveRegions struct {
	analysed bool
	inText   []string // the collections and search views in the text
	named    []string // the same with the collections of the views, and with reserved.Views if there are any
	readsAny bool     // functions or traversals may read others

	listed []regional.Info // the list of which layout is the fingerprint
	layout string

	route    *scopequery.Route // nil if the query names no placed collection
	routeFor [3]string         // the layout, the rights and the collections that route is valid for

	registered map[string]bool // by shard; see registerIn
}

// resolveNames renews liveRegions.named, because the links of a view can change.
func (l *liveCaller) resolveNames() (hasViews bool) {
	r := &l.regions
	if !r.analysed {
		r.inText, r.readsAny = live.CollectionsOf(l.request.Text, l.request.Bind)
		r.analysed = true
	}
	if r.named, hasViews = scope.ResolveViews(l.call.Fabric, r.inText); hasViews {
		r.named = append(r.named, reserved.Views)
	}
	return hasViews
}

// spansRegions reports whether the query runs in a parent, and may read placed collections.
func (l *liveCaller) spansRegions() bool {
	f, r := l.call.Fabric, &l.regions
	if l.service.Regions == nil || !(regionQueries{l.service, l.call}).involvesRegions() {
		return false
	}
	l.resolveNames()
	return f.Scope.Region == "" && (r.readsAny || slices.ContainsFunc(r.named, func(name string) bool { return scope.Placement(f, name) != nil }))
}

// layout returns a text that changes with the regions, their members and their policies.
func (l *liveCaller) layout() string {
	r := &l.regions
	listed, _ := l.service.Scopes.list(l.call.Tenant, l.call.FabricName) // the run reports the error
	if len(listed) == 0 || len(listed) != len(r.listed) || &listed[0] != &r.listed[0] {
		r.listed, r.layout = listed, fmt.Sprint(l.call.onlyRegion, listed)
	}
	return r.layout
}

// seesPart reports whether rules may hide rows or fields of the query from the caller.
func (l *liveCaller) seesPart() bool {
	return l.rights != nil && (l.regions.readsAny || slices.ContainsFunc(l.regions.named, func(name string) bool { return !l.call.Rights.Collection(name).SeesAll() }))
}

// findRoute finds out which regions the query asks with the caller's present rights.
func (l *liveCaller) findRoute(ctx context.Context) (err error) {
	r, state := &l.regions, [3]string{l.layout(), l.rights.Fingerprint(), strings.Join(l.regions.named, " ")}
	if r.routeFor == state {
		return nil
	}
	call := *l.call
	call.Rights = l.rights.WithSource(nil)
	if r.route, err = (regionQueries{l.service, &call}).route(ctx, l.service.asked(&call, &l.request, call.reach), true); err == nil {
		r.routeFor = state
	}
	return err
}

// askedRegions returns the regions whose rows of some collections can affect the result.
func (l *liveCaller) askedRegions(collections []string) []regional.Info {
	logs := scopeLogs{l.service, l.call}
	regions, _ := logs.regionsOf(collections) // the layout changes when the list is whole again
	isPruned := l.findRoute(l.callerCtx) == nil && l.regions.route != nil && !l.regions.readsAny
	return slices.DeleteFunc(regions, func(info regional.Info) bool {
		return l.call.onlyRegion != "" && l.call.onlyRegion != info.Name || isPruned && !routeAsks(l.regions.route, info.Name, logs.placedIn(info.Name, collections))
	})
}

// awaitRegions waits for the caller's session. The runs do not, because they may be those of another client.
func (l *liveCaller) awaitRegions(ctx context.Context) error {
	if !l.spansRegions() {
		return nil
	}
	if l.findRoute(ctx) == nil && l.regions.route != nil && l.request.Options.Partial {
		return Fail(BadParameter, "a live query cannot warn of a missing region: leave out partial")
	}
	ctx, cancel := context.WithTimeout(ctx, l.service.limits.Deadline)
	defer cancel()
	_, err := scopeLogs{l.service, l.call}.awaitSession(ctx, l.askedRegions(l.watched(nil)))
	return err
}

// watched adds the collections of the text to those that a run has read here. It returns nil for all, because a region does not say
// which others its part has read.
func (l *liveCaller) watched(read []string) []string {
	if l.regions.readsAny {
		return nil
	}
	return append(append([]string{}, read...), l.regions.named...)
}

// Inputs implements livequery.RegionalCaller.
func (l *liveCaller) Inputs(read []string) []scopelog.Input {
	logs, f := scopeLogs{l.service, l.call}, l.call.Fabric
	if !l.spansRegions() && f.Scope.Region == "" {
		return nil
	}
	collections := l.watched(read)
	if f.Scope.Region != "" {
		if collections != nil && live.MayUseAnalyzers(l.request.Text) {
			collections = append(collections, reserved.Analyzers)
		}
		return logs.inParent(f, collections)
	}
	inputs := logs.inRegions(l.askedRegions(collections), collections)
	if collections == nil {
		return append(inputs, logs.inParent(f, nil)...)
	}
	return inputs
}

// addCircuitInputs reports whether a circuit can read some collections. Its state may combine shards, but not regions, whose rows
// must stay in their own files.
func (l *liveCaller) addCircuitInputs(env *circuitrunner.Env, collections []string) bool {
	s, c := l.service, l.call
	logs := scopeLogs{s, c}
	if c.Fabric.Scope.Region != "" {
		env.Inputs = logs.inParent(c.Fabric, collections)
	}
	if !l.spansRegions() {
		return true
	}
	regions := l.askedRegions(collections)
	if !slices.ContainsFunc(collections, func(name string) bool {
		p := scope.Placement(c.Fabric, name)
		return p != nil && p.ShardBy == ""
	}) {
		env.Inputs = logs.inRegions(regions, collections)
		return l.registerIn(regions)
	}
	if len(regions) != 1 || !regions[0].Member {
		return false
	}
	ref := s.Scopes.ref(c, regions[0].Name)
	home, err := s.Regions.Open(l.callerCtx, ref)
	if err != nil || !s.Routes.Runs(ref.Tenant, ref.FabricName()) {
		return false
	}
	env.Home, env.Inputs = home, logs.inParent(home, collections)
	return true
}

// regionalRerunReason tells Explain why addCircuitInputs would refuse a query that asks some regions, or returns "".
func regionalRerunReason(s *Service, c *Call, asked []string) string {
	for _, name := range asked {
		info, _ := s.Scopes.Find(c, name) // an unknown region has no member
		if _, isShard := region.CutShard(name); !isShard && (len(asked) > 1 || s.Scopes.leavesRegion(c, info)) {
			return "the documents of region " + name + " stay in that region"
		}
	}
	return ""
}

// routeAsks reports whether a query may read some collections in a region.
func routeAsks(route *scopequery.Route, name string, placed []string) bool {
	switch {
	case route.Home != "":
		return route.Home == name
	case route.Plan != nil:
		return slices.Contains(route.Plan.Regions(), name)
	}
	return slices.ContainsFunc(placed, func(collection string) bool {
		scanned, isPruned := route.Scanned[collection]
		return !isPruned || slices.Contains(scanned, name)
	})
}

// startHere is start for a query that cannot begin again in its only region. It reads that region from the parent instead.
func (q regionQueries) startHere(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	s, c := q.service, q.call
	r.export = true
	run, err := q.start(ctx, r, request)
	if err == nil || AsError(err).Code != WrongScope || AsError(err).Region == "" || c.Fabric.Scope.Region != "" {
		return run, err
	}
	home, err := s.Scopes.Find(c, AsError(err).Region)
	if err != nil {
		return nil, err
	}
	if c.onlyRegion != "" { // only a member can confine this query to its region
		return nil, s.Scopes.OutsideError(c, home)
	}
	u := q.union()
	u.Scanned = map[string][]string{}
	for _, coll := range c.Fabric.Schema().All() {
		if u.Scanned[coll.Name] = nil; coll.Placement != nil && coll.Placement.Includes(home.Name) {
			u.Scanned[coll.Name] = []string{home.Name}
		}
	}
	run, err = q.startOver(ctx, u, request)
	if s.counts.started.Add(1); err != nil {
		return nil, s.failedQuery(ctx, c, nil, err)
	}
	c.work.Exclude(run.Settled())
	return run, nil
}
