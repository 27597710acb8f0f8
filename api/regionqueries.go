package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/scatter"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// regionQueries runs scatter-gather queries over regions (child fabrics at chosen locations): it coordinates them through package scatter, and serves each region's subquery.
type regionQueries struct {
	service *Service
	call    *Call
}

// route decides which regions a query must run in. It returns nil for a query that stays in the call's own fabric or region, as every query of a transaction does.
func (q regionQueries) route(ctx context.Context, r query.Request, preferSplit bool) (*scatter.Route, error) {
	if c := q.call; q.service.Regions == nil || c.Fabric.Scope.Region != "" || c.joined != nil {
		return nil, nil
	}
	coordinator, err := q.coordinator(0)
	if err != nil {
		return nil, err
	}
	return coordinator.Route(ctx, &r, preferSplit)
}

func (q regionQueries) coordinator(ttl time.Duration) (*scatter.Coordinator, error) {
	s, c := q.service, q.call
	listed, err := s.Scopes.list(c.Tenant, c.FabricName)
	regions := slices.Clone(listed)
	for i := range regions {
		// Member says that this location stores the region. Clear it if the reply passes through a location outside the region.
		regions[i].Member = !s.Scopes.leavesRegion(c, regions[i])
	}
	return &scatter.Coordinator{
		Directory: s.Regions, Tenant: c.Tenant, Fabric: c.FabricName, Regions: regions, SelectedRegion: c.onlyRegion, Clock: s.clock, TTL: ttl,
		Caller:             func() []byte { return s.Scopes.EncodeCaller(c) },
		OutsideRegionError: func(info regional.Info) error { return s.Scopes.OutsideError(c, info) },
		IsFieldHidden:      func(collection, field string) bool { return c.Rights.Collection(collection).Hides(value.Path{field}) },
	}, err
}

// involvesRegions reports whether the call runs in a region, names one, or uses a fabric with geo-partitioned collections.
func (q regionQueries) involvesRegions() bool {
	c := q.call
	return c.Fabric.Scope.Region != "" || c.onlyRegion != "" || c.Fabric.Schema().HasPlaced()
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

// withinScope refuses a write outside the call's own fabric or region before the query runs, because ignoreErrors would hide the refusal of each row.
func (q regionQueries) withinScope(access func(string, bool) error) func(string, bool) error {
	f, selected := q.call.Fabric, q.call.onlyRegion
	return func(collection string, write bool) error {
		if err := access(collection, write); err != nil || !write {
			return err
		}
		if selected != "" {
			return regional.NotInRegion(collection, selected)
		}
		return rowset.CheckScope(f, collection)
	}
}

// prepare rewrites request as one region's subquery, or as the final stage that merges their rows. Only the latter has a Gather.
func (q regionQueries) prepare(ctx context.Context, r *QueryRequest, request *query.Request) (*scatter.Gather, error) {
	if r.member != nil { // this is a region's subquery
		return nil, r.member.Prepare(ctx, request)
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
	defer func() { work.Exclude(work.Now() - began) }() // the regions' locations charge their own time
	return coordinator.Open(ctx, route.Plan, request)
}

// maySpeculate reports whether a read replica may try a query; see package offload.
func (q regionQueries) maySpeculate(ctx context.Context, request query.Request) bool {
	if !q.involvesRegions() {
		return true
	}
	route, err := q.route(ctx, request, false)
	return route == nil && err == nil
}

// explain returns the plan of a query and the regions that it reads, which are nil if it involves none.
func (q regionQueries) explain(ctx context.Context, request query.Request, all bool) (_ *query.Explanation, _ []string, err error) {
	var route *scatter.Route
	if name := q.call.Fabric.Scope.Region; name != "" {
		route, request.Access = &scatter.Route{Home: name}, q.withinScope(request.Access)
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

// answer is the handler of scatter.Method. It builds q.call from the caller in the request.
func (q regionQueries) answer(ctx context.Context, in regional.Inbound) ([]byte, error) {
	s := q.service
	request, bind, err := scatter.DecodeRequest(in.Body)
	if err != nil {
		return nil, err
	}
	if q.call, err = s.Scopes.Resume(ctx, in, request.Caller); err != nil {
		return nil, err
	}
	if request.Close {
		return nil, s.DropCursor(ctx, q.call, request.Cursor)
	}
	info, err := s.Scopes.Find(q.call, in.Region)
	if err != nil {
		return nil, err
	}
	subquery := &scatter.Member{Request: request, Region: info.Region, Outsider: q.call.outsider}
	if err := subquery.Admit(); err != nil { // enforces the region's policy if the reply will leave the region (Outsider)
		return nil, err
	}
	b, err := q.nextPage(ctx, subquery, bind)
	page := &scatter.Page{Rows: b.Rows, Location: s.Scopes.location, Stats: b.Stats, Warnings: b.Warnings}
	if err = cmp.Or(err, ctx.Err()); b.More && err != nil {
		_ = s.DropCursor(ctx, q.call, b.ID) // it may be gone
	} else if b.More {
		page.Cursor = b.ID
	}
	if err != nil && subquery.Worker != "" && !readsWorker(q.call, subquery.Worker) {
		err = untoldQuery(subquery.Worker, AsError(err)) // hides the text of the saved query from a caller who may only run it
	}
	return subquery.Reply(page, err)
}

// nextPage runs or continues a subquery, and charges the tenant and the end user for the time. Only the location that received the end user's request counts it.
func (q regionQueries) nextPage(ctx context.Context, m *scatter.Member, bind value.Value) (b Batch, err error) {
	s, c := q.service, q.call
	permit, err := s.SubjectLimits.admit(ctx, c, 0)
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
		// At the level stable, all locations must have the data of a reply. If the request names that level, the first page has already waited.
		awaited := c.stable // otherwise NextBatch sets c.stable if the query has read a collection with that default level
		if b, err = s.NextBatch(ctx, c, m.Cursor, ""); err == nil && c.stable && !awaited {
			err = s.awaitDurability(ctx, c, false)
		}
		return b, err
	}
	b, err = s.Query(ctx, c, &QueryRequest{Text: m.Text, Bind: bind, Options: m.Options, BatchSize: scatter.PageRows, TTL: m.TTL, worker: m.Worker, member: m})
	if err == nil && c.needsOtherLocations() {
		err = s.awaitDurability(ctx, c, false)
	}
	return b, err
}
