package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionquery"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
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
func (q regionQueries) route(ctx context.Context, r query.Request, preferSplit bool) (*regionquery.Route, error) {
	if c := q.call; q.service.Regions == nil || c.Fabric.Scope.Region != "" || c.joined != nil { // a transaction (joined) never fans out
		return nil, nil
	}
	coordinator, err := q.coordinator(0)
	if err != nil {
		return nil, err
	}
	return coordinator.Route(ctx, &r, preferSplit)
}

func (q regionQueries) coordinator(ttl time.Duration) (*regionquery.Coordinator, error) {
	s, c := q.service, q.call
	listed, err := s.Scopes.list(c.Tenant, c.FabricName)
	regions := slices.Clone(listed)
	for i := range regions {
		// Act as one of the region's locations only if the reply passes through no location outside it.
		regions[i].Member = !s.Scopes.leavesRegion(c, regions[i])
	}
	return &regionquery.Coordinator{
		Directory: s.Regions, Tenant: c.Tenant, Fabric: c.FabricName, Regions: regions, SelectedRegion: c.onlyRegion, Clock: s.clock, TTL: ttl,
		Caller:             func() []byte { return s.Scopes.EncodeCaller(c) },
		OutsideRegionError: func(info regional.Info) error { return s.Scopes.OutsideError(c, info) },
		IsFieldHidden:      func(collection, field string) bool { return c.Rights.Collection(collection).Hides(value.Path{field}) },
	}, err
}

// involvesRegions reports whether the call runs in a region, names one, or uses a fabric with geo-partitioned collections.
func (q regionQueries) involvesRegions() bool {
	return q.call.Fabric.Scope.Region != "" || q.call.onlyRegion != "" || q.call.Fabric.Schema().HasPlaced()
}

// start is Service.start for a query that may use geo-partitioned collections, whose rows are stored in regions.
func (q regionQueries) start(ctx context.Context, r *QueryRequest, request query.Request) (*query.Execution, error) {
	if !q.involvesRegions() {
		return q.service.start(ctx, q.call, request)
	}
	s, c, final := q.service, q.call, request
	gather, err := q.prepare(ctx, r, &final)
	if err != nil {
		if e := AsError(err); e.Code == WrongScope && e.Region != "" { // the query restarts in that region, and is counted there
			return nil, e
		}
		s.counts.started.Add(1)
		return nil, s.failedQuery(ctx, c, nil, err)
	}
	final.Access = q.withinScope(final.Access)
	run, err := s.start(ctx, c, final)
	if err != nil && gather != nil {
		gather.Close()
	}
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
		return rowset.CheckScope(f, collection)
	}
}

// prepare rewrites request as one region's subquery, or as the final stage that merges their rows. Only the latter has a Gather.
func (q regionQueries) prepare(ctx context.Context, r *QueryRequest, request *query.Request) (*regionquery.Gather, error) {
	if subquery := r.member; subquery != nil {
		return nil, subquery.Prepare(ctx, request)
	}
	route, err := q.route(ctx, *request, r.export)
	switch {
	case route == nil:
		return nil, err
	case route.Plan == nil: // the whole query belongs to one region, route.Home
		e := Fail(WrongScope, "the query belongs to region %s: name it in the header %s", route.Home, region.Header)
		e.Region = route.Home
		return nil, e
	case r.export && r.Options.Partial:
		return nil, Fail(BadParameter, "an export cannot warn of a missing region: leave out partial, or use a cursor")
	}
	coordinator, err := q.coordinator(r.TTL)
	if err != nil {
		return nil, err
	}
	work := &q.call.work
	began := work.Now()
	defer func() { work.Exclude(work.Now() - began) }() // each region charges the tenant for its own time
	return coordinator.Open(ctx, route.Plan, request)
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
	var route *regionquery.Route
	if name := q.call.Fabric.Scope.Region; name != "" {
		route, request.Access = &regionquery.Route{Home: name}, q.withinScope(request.Access)
	} else if q.involvesRegions() {
		if route, err = q.route(ctx, request, false); err != nil {
			return nil, nil, err
		}
	}
	if route != nil {
		return route.Explain(ctx, q.service.queries, request, all)
	}
	e, err := q.service.queries.Explain(ctx, request, all)
	return e, nil, err
}

// answer serves one page of a subquery (the RPC regionquery.Method). It builds q.call from the original caller, named in the request.
func (q regionQueries) answer(ctx context.Context, in regional.Inbound) ([]byte, error) {
	request, bind, err := regionquery.DecodeRequest(in.Body)
	if err != nil {
		return nil, err
	}
	if q.call, err = q.service.Scopes.Resume(ctx, in, request.Caller); err != nil {
		return nil, err
	}
	if request.Close {
		return nil, q.service.DropCursor(ctx, q.call, request.Cursor)
	}
	info, err := q.service.Scopes.Find(q.call, in.Region)
	if err != nil {
		return nil, err
	}
	subquery := &regionquery.Member{Request: request, Region: info.Region, Outsider: q.call.outsider}
	if err := subquery.Admit(); err != nil { // enforces the region's policy if the reply will leave the region (Outsider)
		return nil, err
	}
	b, err := q.nextPage(ctx, subquery, bind)
	page := &regionquery.Page{Rows: b.Rows, Location: q.service.Scopes.location, Stats: b.Stats, Warnings: b.Warnings}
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
func (q regionQueries) nextPage(ctx context.Context, m *regionquery.Member, bind value.Value) (b Batch, err error) {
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
	b, err = s.Query(ctx, c, &QueryRequest{Text: m.Text, Bind: bind, Options: m.Options, BatchSize: regionquery.PageRows, TTL: m.TTL, worker: m.Worker, member: m})
	if err == nil && c.needsOtherLocations() {
		err = s.awaitDurability(ctx, c, false)
	}
	return b, err
}
