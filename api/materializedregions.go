package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A materialized query that combines the rows of several shards or regions is a global collection, which every location computes.

// ViewScopes lets the materialized queries of a fabric or region read its other scopes.
func ViewScopes(s *Service, tenant, name string, f *fabric.Fabric) matview.Scopes {
	// Members give a function without roles all rights. The definition has checked those of its author.
	return scopeLogs{s, &Call{Tenant: tenant, FabricName: name, Fabric: f, InFunction: true, level: level{explicit: true}, consistency: "eventual"}}
}

// Start implements matview.Scopes.
func (l scopeLogs) Start(ctx context.Context, r query.Request) (*query.Execution, error) {
	call, request := *l.call, &QueryRequest{Text: r.Text, Options: r.Options}
	request.skipsBuildWait = true // a refresh holds a slot that other views need, and is repeated anyway
	asked := l.service.asked(&call, request, r.Access)
	asked.Turn = r.Turn
	return regionQueries{l.service, &call}.startHere(ctx, request, asked)
}

// placeView sets the placement of a new definition, and refuses one that a policy would not allow.
func placeView(ctx context.Context, s *Service, c *Call, d *matview.Definition) error {
	layout, err := matview.LayoutOf(c.Fabric, d)
	if err != nil {
		return Fail(BadParameter, "materialized: %v", err)
	}
	d.Placement = layout.Placement
	if d.Placement != nil || !layout.CrossesScopes {
		return nil
	}
	return checkViewPolicies(ctx, s, c, cmp.Or(materialized.GroupedQuery(d.Query), d.Query))
}

// checkViewPolicies refuses a query that some location of the fabric may not run.
func checkViewPolicies(ctx context.Context, s *Service, c *Call, text string) error {
	q := regionQueries{s, c}
	coordinator, err := q.coordinator(0)
	if err != nil {
		return AsError(err)
	}
	mesh, err := s.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return AsError(err)
	}
	locations := slices.Clone(mesh.Joining)
	for _, l := range mesh.Locations {
		locations = append(locations, l.Name)
	}
	coordinator.Regions = slices.Clone(coordinator.Regions)
	for i, info := range coordinator.Regions {
		coordinator.Regions[i].Member = !slices.ContainsFunc(locations, func(name string) bool { return !slices.Contains(info.Locations, name) })
	}
	request := s.asked(c, &QueryRequest{Text: text}, nil)
	route, err := coordinator.Route(ctx, &request, true)
	named, _ := live.CollectionsOf(text, value.Null())
	named, _ = scope.ResolveViews(c.Fabric, named)
	for _, info := range coordinator.Regions {
		placed := scopeLogs{s, c}.placedIn(info.Name, named)
		if err == nil && route != nil && !info.Member && !info.Releases(region.RowData) && routeAsks(route, info.Name, placed) {
			err = checkOutsiderParts(ctx, route, info, request)
		}
	}
	if err != nil && AsError(err).Code == OutsideRegion {
		return Fail(BadParameter, "materialized: with acrossRegions every location stores the rows, which a policy forbids (%s)", AsError(err).Message).
			WithHelp("Leave out `acrossRegions`, so that each region keeps rows of its own.")
	}
	return orNil(err)
}

// checkOutsiderParts makes the checks of a member that gets its parts of a query from an outsider.
func checkOutsiderParts(ctx context.Context, route *scopequery.Route, info regional.Info, request query.Request) error {
	member := scopequery.Member{Request: &scopequery.Request{}, Region: info.Region, Outsider: true}
	if route.Plan == nil {
		return member.Admit()
	}
	for _, part := range route.Plan.Parts {
		for _, to := range part.Requests {
			if to.Region != info.Name {
				continue
			}
			member.Aggregates, request.Text, request.Bind, request.Part = part.Aggregates, to.Text, to.Bind, nil
			if err := cmp.Or(member.Admit(), member.Prepare(ctx, &request)); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitViewSources waits for the caller's session in the regions that global views read, and reports whether it has used any of them.
func awaitViewSources(ctx context.Context, s *Service, c *Call, views *matview.Views, names []string) (bool, error) {
	var sources []string
	for _, name := range names {
		sources = append(sources, views.SpanningSources(name)...)
	}
	if sources == nil || c.Fabric.Scope.Region != "" { // a request in a region has waited for the parent
		return sources != nil && c.token != "", nil
	}
	regions, err := scopeLogs{s, c}.regionsOf(sources)
	if err != nil {
		return false, AsError(err)
	}
	return scopeLogs{s, c}.awaitSession(ctx, regions)
}

// sessionInParent returns the parent's call for a query in a region, with the same session and level.
func sessionInParent(s *Service, c *Call) *Call {
	parent := s.Scopes.Parent(c)
	parent.level, parent.token, parent.consistency = c.level, c.token, c.consistency
	return parent
}

// isGlobalView reports whether a call in a region reads a materialized query from the parent.
func isGlobalView(c *Call, name string) bool {
	if c.parent == nil {
		return false
	}
	coll, ok := c.parent.Collection(name)
	return ok && coll.Derived && coll.Placement == nil
}

// staleGlobalViews is staleViews for the global materialized queries that a query in a region can read.
func staleGlobalViews(s *Service, c *Call) []string {
	if c.parent == nil || !c.readsParent || !waitsForViews(c) {
		return nil
	}
	if _, hasDefinitions := c.parent.Collection(matview.Catalogue); !hasDefinitions {
		return nil
	}
	var names []string
	if s.Routes.Runs(c.Tenant, parentName(c.FabricName)) {
		names = staleViews(s, sessionInParent(s, c))
	} else { // only the parent's machine knows which are behind
		for _, coll := range c.parent.Schema().Local() {
			names = append(names, coll.Name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !isGlobalView(c, name) })
}

// awaitViewsOfQuery is awaitViews for a query, which in a region also reads those of the parent.
func awaitViewsOfQuery(ctx context.Context, s *Service, c *Call, names []string) (err error) {
	var own, global []string
	for _, name := range names {
		if isGlobalView(c, name) {
			global = append(global, name)
		} else {
			own = append(own, name)
		}
	}
	if global != nil {
		c.work.Wait(ctx, func() { err = awaitGlobalViews(ctx, s, sessionInParent(s, c), global) })
	}
	if err != nil {
		return err
	}
	return awaitViews(ctx, s, c, own)
}

// awaitViewsCall goes from a region's machine to that of its parent.
var awaitViewsCall = call.Call[viewWait, call.None]{Method: "await-views.1", From: call.ThisLocation, To: call.Parent, Shows: region.NoData, Reply: call.Empty()}

// viewWaitRetry is the pause before that call is repeated, as while the parent changes its machine.
const viewWaitRetry = 50 * time.Millisecond

// viewWait names global materialized queries, and what a reader requires of them.
type viewWait struct {
	Names                []string
	Session, Consistency string
}

// awaitGlobalViews runs awaitViews on the machine that maintains the views of the parent.
func awaitGlobalViews(ctx context.Context, s *Service, parent *Call, names []string) error {
	if s.Routes.Runs(parent.Tenant, parent.FabricName) {
		parent.seen, _, _ = session.Parse(parent.token, parent.Tenant, parent.FabricName) // the request has parsed it before
		return awaitViews(ctx, s, parent, names)
	}
	isOptional := parent.token == "" && !parent.level.bounded
	if isOptional {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, viewCatchUpTimeout)
		defer cancel()
	}
	for {
		_, err := awaitViewsCall.SendAt(ctx, s.Regions, s.Scopes.location, s.Scopes.ref(parent, ""), viewWait{names, parent.token, parent.consistency})
		if err == nil {
			err = s.Routes.Sync(ctx)
		}
		if err == nil || isOptional {
			return refuseUnbuiltViews(parent.Fabric, names)
		}
		e := *AsError(err)
		e.InDoubt = false // nothing was written
		if e.Code != RegionUnreachable || e.Region != "" {
			return &e
		}
		if err := env.Sleep(ctx, s.clock, viewWaitRetry); err != nil {
			return AsError(err)
		}
	}
}

// serveViewWait answers awaitViewsCall. It needs no rights, because it returns no data.
func (s *Scopes) serveViewWait(ctx context.Context, in call.Inbound, r viewWait) (none call.None, err error) {
	c := &Call{Tenant: in.Tenant, FabricName: in.Ref.Fabric, Fabric: in.Fabric, InFunction: true, token: r.Session, consistency: r.Consistency}
	if c.level, err = parseLevel(r.Consistency); err != nil {
		return none, err
	}
	c.seen, _, _ = session.Parse(c.token, c.Tenant, c.FabricName) // the sender has parsed it before
	return none, awaitViews(ctx, s.service, c, r.Names)
}

// awaitSpanningViews prepares a streamed query, which may be unable to restart. A view over other scopes is never known to be current,
// so the query waits in advance for those that it mentions. It reports whether the query may find the name of another one in its data.
func (q *queryReads) awaitSpanningViews(ctx context.Context, text string, bind value.Value) (mayFindOthers bool, err error) {
	var mentioned []string
	views, request := viewsOf(q.service, q.call), string(value.AppendJSON([]byte(text), bind))
	for _, name := range q.staleViews {
		switch {
		case views == nil || views.SpanningSources(name) == nil:
		case strings.Contains(request, name):
			mentioned = append(mentioned, name)
		default:
			mayFindOthers = true
		}
	}
	if mayFindOthers {
		_, mayFindOthers = live.CollectionsOf(text, bind)
	}
	if mentioned != nil {
		err = q.await(ctx, &staleSnapshotError{views: mentioned})
	}
	return mayFindOthers, err
}
