package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// regionQueries runs queries over geo-partitioned collections. Their rows live in regions, such as "eu" and "us": child fabrics that
// only some locations store. A query on the parent fabric sends a subquery to each region that it needs and merges the rows (start);
// one location of each region serves that subquery (answer). A region's policy may forbid rows to leave its locations.
type regionQueries struct {
	service *Service
	call    *Call
}

// route decides which regions a query must run in. It returns nil if the query stays in the call's own fabric or region.
func (q regionQueries) route(ctx context.Context, r query.Request, preferSplit bool) (*scopequery.Route, error) {
	if c := q.call; q.service.Regions == nil || c.Fabric.Scope.Region != "" || c.joined != nil { // a transaction (joined) never fans out
		return nil, nil
	}
	coordinator, err := q.coordinator(0)
	if err != nil {
		return nil, err
	}
	return coordinator.Route(ctx, &r, preferSplit)
}

func (q regionQueries) coordinator(ttl time.Duration) (*scopequery.Coordinator, error) {
	s, c := q.service, q.call
	regions, err := s.Scopes.list(c.Tenant, c.FabricName)
	if c.via != "" {
		regions = slices.Clone(regions)
		for i := range regions {
			// Act as one of the region's locations only if the reply passes through no location outside it.
			regions[i].Member = !s.Scopes.leavesRegion(c, regions[i])
		}
	}
	parent := parentName(c.FabricName)
	return &scopequery.Coordinator{
		Directory: s.Regions, Tenant: c.Tenant, Fabric: parent, Regions: regions, ListErr: err, SelectedRegion: c.onlyRegion, Clock: s.clock, TTL: ttl,
		Moves: s.states.of(c).moves,
		IsLocal: func(name string) bool {
			return s.Routes == nil || s.Routes.Runs(c.Tenant, region.FabricName(parent, name))
		},
		Caller:             func() []byte { return s.Scopes.EncodeCaller(c) },
		OutsideRegionError: func(info regional.Info) error { return s.Scopes.OutsideError(c, info) },
		IsFieldHidden:      func(collection, field string) bool { return c.Rights.Collection(collection).Hides(value.Path{field}) },
	}, err
}

// involvesRegions reports whether the call runs in a region, names one, or uses a fabric with geo-partitioned collections.
func (q regionQueries) involvesRegions() bool {
	return q.call.Fabric.Scope.Region != "" || q.call.onlyRegion != "" || q.call.Fabric.Schema().HasPlaced()
}

// attempt starts a query once, in the regions that it needs.
func (q regionQueries) attempt(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	if !q.involvesRegions() {
		return q.service.startQuery(ctx, q.call, request)
	}
	c := q.call
	if q.service.Regions == nil || c.Fabric.Scope.Region != "" || c.onlyRegion != "" || c.joined != nil || c.level.strong {
		return q.startRouted(ctx, r, request)
	}
	u := q.union()
	if local, err := u.PlanLocal(ctx, q.service.queries, &request); err != nil {
		return nil, err
	} else if !local {
		return q.startRouted(ctx, r, request)
	}
	run, err := q.startOver(ctx, u, request)
	if e, ok := errors.AsType[*query.Error](err); ok && e.Number == query.NumberResource && u.Crossed() { // each part of a split query has its own limits
		return q.startRouted(ctx, r, request)
	}
	return run, err
}

// start runs and counts a query. It may use geo-partitioned collections, whose rows are stored in regions.
func (q regionQueries) start(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	s := q.service
	run, err := q.startWhenBuilt(ctx, r, request)
	if err != nil && q.call.joined == nil && q.involvesRegions() {
		if e := AsError(err); (e.Code == WrongScope || e.Code == WriteConflict) && e.Region != "" { // the query restarts in that region, and is counted there
			return nil, e
		}
	}
	if s.counts.started.Add(1); err != nil {
		return nil, s.failedQuery(ctx, q.call, request.Transaction, err)
	}
	q.call.work.Exclude(run.Settled())
	return run, nil
}

// readsAllScopes reports whether the call's queries see placed collections whole. A call that names a region sees only that one.
func (c *Call) readsAllScopes() bool {
	return c.spansScopes || c.Fabric.Scope.Region == "" && c.onlyRegion == ""
}

func (q regionQueries) startOver(ctx context.Context, u *scopequery.Union, request query.Request) (*query.Execution, error) {
	run, err := u.Start(ctx, request, func(r query.Request) (*query.Execution, error) { return q.service.startQuery(ctx, q.call, r) })
	u.OnConfirm()
	return run, err
}

// withinScope makes access refuse writes outside the call's fabric or region up front: ignoreErrors would hide a refusal per row.
func (q regionQueries) withinScope(access func(string, bool) error) func(string, bool) error {
	f, selected := q.call.Fabric, q.call.onlyRegion
	return func(collection string, write bool) error {
		if err := access(collection, write); err != nil || !write {
			return err
		}
		if selected != "" {
			return regional.NotInRegionError(collection, selected)
		}
		if q.call.checksScopeByRow(collection) {
			return nil
		}
		return rowset.CheckScope(f, collection)
	}
}

// startRouted starts a query as one region's subquery, as the final stage that merges their rows, or whole.
func (q regionQueries) startRouted(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	request.Access = q.withinScope(request.Access)
	if r.member != nil {
		return q.startPart(ctx, r.member, request)
	}
	if q.call.findsScope() {
		request.CheckWrite = q.checkWrite
	}
	if q.call.Fabric.Scope.Region != "" && q.call.token != "" && QueryMayWrite(request.Text) {
		if err := q.service.Scopes.awaitOtherShards(ctx, q.call, ""); err != nil {
			return nil, err
		}
	}
	route, err := q.route(ctx, request, r.export)
	if route != nil && route.Plan == nil && route.Home == "" {
		route.Home, err = q.findFirstAttempt(ctx, route)
		route.Home = cmp.Or(route.Home, q.service.found.get(q.call, q.call.Idempotency)) // that attempt may still be running
	}
	switch {
	case err != nil:
		return nil, err
	case route == nil && (q.service.Regions == nil || !q.call.readsAllScopes()):
		return q.service.startQuery(ctx, q.call, request)
	case route == nil:
		request.Options.Partial = request.Options.Partial && !r.export
		u := q.union()
		if u.Scanned = r.scanned; r.scanned == nil && (q.call.Fabric.Scope.Region != "" || q.call.joined != nil) {
			u.Pruned = q.prune(ctx, r)
		}
		if q.call.spansScopes && q.call.joined == nil && request.CheckWrite != nil {
			return q.startRedirected(ctx, u, request)
		}
		return q.startOver(ctx, u, request)
	case route.Home != "":
		e := Fail(WrongScope, "the query belongs to region %s: name it in the header %s", route.Home, region.Header)
		e.Region = route.Home
		return nil, e
	case r.export && r.Options.Partial:
		return nil, Fail(BadParameter, "an export cannot warn of a missing region: leave out partial, or use a cursor")
	case route.Plan != nil:
		run, err := q.startFinal(ctx, route, r.TTL, request)
		if err == nil || route.Scanned == nil || AsError(err).Code != WrongScope { // otherwise a reference has left its region
			return run, err
		}
	}
	u := q.union()
	u.Scanned = route.Scanned
	return q.startOver(ctx, u, request)
}

// prune returns the regions to scan for a query that runs in a region or a transaction, where route does not analyse it.
func (q regionQueries) prune(ctx context.Context, r *QueryRequest) map[string][]string {
	parent := *q.service.Scopes.Parent(q.call)
	parent.joined = nil
	coordinator, err := regionQueries{q.service, &parent}.coordinator(0)
	if err != nil {
		return nil // a scan reports it
	}
	request := q.service.asked(&parent, r, parent.reach)
	return coordinator.Prune(ctx, &request)
}

func (q regionQueries) startPart(ctx context.Context, m *scopequery.Member, request query.Request) (*query.Execution, error) {
	if err := m.Prepare(ctx, &request); err != nil {
		return nil, err
	}
	if m.Moves != nil {
		request.Store = q.markedStore(*m.Moves, &m.Mark)
	}
	q.call.readsParent = strings.Contains(request.Text, "DOCUMENT(") || len(request.Part.Checked.Views) > 0 ||
		slices.ContainsFunc(request.Part.Checked.Reads, func(c *rows.Collection) bool { return c.Placement == nil || c.Type == rows.Edges })
	return q.service.startQuery(ctx, q.call, request)
}

func (q regionQueries) startFinal(ctx context.Context, route *scopequery.Route, ttl time.Duration, request query.Request) (*query.Execution, error) {
	coordinator, err := q.coordinator(ttl)
	if err != nil {
		return nil, err
	}
	if reads := q.call.regionReads; reads != nil {
		coordinator.OnRead = reads.add
	}
	work := &q.call.work
	began := work.Now()
	gather, err := coordinator.Open(ctx, route.Plan, &request)
	if work.Exclude(work.Now() - began); err != nil { // each region charges the tenant for its own time
		for _, name := range route.Plan.Regions() {
			q.call.regionReads.add(name) // an error can quote a value
		}
		return nil, err
	}
	run, err := q.service.startQuery(ctx, q.call, request)
	if err != nil {
		gather.Close()
		return nil, err
	}
	q.call.addSessions(gather.Sessions())
	return run, nil
}

// maySpeculate reports whether a read replica may try a query; see package replicaquery.
func (q regionQueries) maySpeculate(ctx context.Context, request query.Request) bool {
	if !q.involvesRegions() {
		return true
	}
	route, err := q.route(ctx, request, false)
	return route == nil && err == nil
}

// explain returns the plan of a query and the regions that it reads, which are nil if it involves none.
func (q regionQueries) explain(ctx context.Context, request query.Request, all bool) (_ *query.Explanation, _ []string, err error) {
	var route *scopequery.Route
	if name := q.call.Fabric.Scope.Region; name != "" {
		route, request.Access = &scopequery.Route{Home: name}, q.withinScope(request.Access)
	} else if q.involvesRegions() {
		if route, err = q.route(ctx, request, false); err != nil {
			return nil, nil, err
		}
	}
	if route != nil && route.Home == "" && route.Plan == nil {
		request.Store = q.service.Scopes.UnionStore(q.call, request.Store) // for its estimates
	}
	if route != nil {
		return route.Explain(ctx, q.service.queries, request, all)
	}
	e, err := q.service.queries.Explain(ctx, request, all)
	return e, nil, err
}

// handleQueries registers the regions' side of queries.
func handleQueries(s *Service) {
	call.HandleAs(scopequery.PartCall, s.Regions, s.Scopes.ResumeCaller, func(ctx context.Context, c *Call, in call.Inbound, r scopequery.Request) (scopequery.Page, error) {
		return regionQueries{s, c}.answer(ctx, &scopequery.Member{Request: &r, Region: in.Info.Region, Outsider: in.Leaves})
	})
	call.HandleAs(scopequery.RowsCall, s.Regions, s.Scopes.ResumeCaller, func(ctx context.Context, c *Call, _ call.Inbound, r scopequery.RowsRequest) (scopequery.RowsReply, error) {
		reply, err := regionQueries{s, c}.answerRows(ctx, &r)
		return reply, orNil(err)
	})
}

// answer serves one page of a subquery.
func (q regionQueries) answer(ctx context.Context, subquery *scopequery.Member) (scopequery.Page, error) {
	if subquery.Close {
		return scopequery.Page{}, q.service.DropCursor(ctx, q.call, subquery.Cursor)
	}
	bind, err := subquery.Parameters()
	if err != nil {
		return scopequery.Page{}, err
	}
	b, err := q.nextPage(ctx, subquery, bind)
	page := scopequery.Page{Rows: b.Rows, Location: q.service.Scopes.location, Stats: b.Stats, Warnings: b.Warnings, Moves: subquery.Mark, Session: q.session()}
	if err = cmp.Or(err, ctx.Err()); b.More && err != nil {
		_ = q.service.DropCursor(ctx, q.call, b.ID) // it may be gone
	} else if b.More {
		page.Cursor = b.ID
	}
	if savedQuery := subquery.Worker; err != nil && savedQuery != "" && !readsWorker(q.call, savedQuery) {
		err = untoldQuery(savedQuery, AsError(err)) // hides the text of the saved query from a caller who may only run it
	}
	return subquery.Reply(page, err)
}

// nextPage runs or continues a subquery, and charges the tenant and the end user for the time.
func (q regionQueries) nextPage(ctx context.Context, m *scopequery.Member, bind value.Value) (b Batch, err error) {
	s, c := q.service, q.call
	permit, err := s.SubjectLimits.admit(ctx, c, 0) // the end user's limits; 0: the location that received the request counts it
	if err != nil {
		return b, err
	}
	defer permit.Release()
	err = s.tenants.Begin(ctx, &c.work, c.Tenant, operation.Queries)
	defer s.tenants.End(&c.work)
	if err != nil {
		return b, limitError(c, err)
	}
	if permit.Account != nil {
		c.work.Budget = permit.Account
	}
	if m.Cursor != "" {
		// c.stable delays a reply until all locations have its data. If the request set it, the first page has already waited.
		awaited := c.stable // NextBatch also sets it if the query has read a collection that requires it by default
		if b, err = s.NextBatch(ctx, c, m.Cursor, ""); err == nil && c.stable && !awaited {
			err = s.awaitDurability(ctx, c, false)
		}
		return b, err
	}
	b, err = s.Query(ctx, c, &QueryRequest{Text: m.Text, Bind: bind, Options: m.Options, BatchSize: scopequery.PageRows, TTL: m.TTL, worker: m.Worker, member: m})
	if err == nil && c.needsOtherLocations() {
		err = s.awaitDurability(ctx, c, false)
	}
	return b, c.confirmRefusal(ctx, err)
}
