package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// The types of live queries.
type (
	LiveQuery   = livequery.Query
	LiveMessage = livequery.Message
)

// OpenLiveQuery opens a live query, which reports each change of its result until ctx ends. A nonzero every also reruns it periodically, for time-dependent results.
func OpenLiveQuery(ctx context.Context, s *Service, c *Call, r *QueryRequest, every time.Duration) (*LiveQuery, error) {
	if every != 0 && every < time.Second {
		return nil, Fail(BadParameter, "every is %s, the minimum is 1s; changes of the data are reported without it", every)
	}
	r.Options.Stream, r.Options.Count = true, false
	caller := &liveCaller{service: s, call: c, callerCtx: ctx, rights: c.Rights, request: *r, usesIdentity: query.MayReadIdentity(r.Text)}
	return s.live.Open(ctx, s.clock, caller, livequery.Request{Text: r.Text, Bind: r.Bind, Options: r.Options, RefreshInterval: every}), nil
}

// liveCaller runs a live query with the permissions of the request (Call) that opened it, and charges its tenant for the CPU time.
type liveCaller struct {
	service      *Service
	call         *Call
	callerCtx    context.Context // ends when the caller leaves
	rights       *policy.Rights  // as of the last Refresh; they can depend on stored data, such as the caller's teams
	request      QueryRequest
	usesIdentity bool // the query may call a function such as CURRENT_USER
}

func (l *liveCaller) Scope() livequery.Scope {
	c := l.call
	scope := livequery.Scope{Fabric: c.Fabric, Tenant: c.Tenant, Rights: l.rights.Fingerprint(), Strong: c.level.strong}
	if l.usesIdentity {
		scope.User = c.Identity.Name() + " " + c.Identity.Bearer()
	}
	return scope
}

func (l *liveCaller) Refresh() (err error) {
	l.rights, err = l.rights.Current()
	return orNil(err)
}

func (l *liveCaller) Watch(ctx context.Context) (context.Context, context.CancelFunc) {
	return l.rights.Watch(ctx)
}

func (l *liveCaller) CanReadAll(collection string) bool {
	return l.call.Rights == nil || l.call.Rights.Collection(collection).SeesAll()
}

// Run executes the query once. The long-lived call holds no CPU slot, so each run uses a copy that waits for one. The copy's rights are frozen,
// because clients with the same livequery.Scope share the result. s.asked builds the engine's request; its callback authorises each collection.
func (l *liveCaller) Run(ctx context.Context, onRead func(collection string), onRow func(text []byte) error) (int64, error) {
	s, call, request := l.service, *l.call, l.request
	defer l.call.work.BeginPart(ctx, &call.work)()
	call.Rights = l.rights.WithSource(nil)
	run, err := s.start(ctx, &call, s.asked(&call, &request, func(collection string, write bool) error {
		if write {
			return Fail(BadParameter, "a live query only reads, this one writes to %s", quote(collection))
		}
		onRead(collection)
		return cmp.Or(call.reach(collection, false), l.checkSameLog(collection)) // reach checks the caller's access
	}))
	if err != nil {
		return 0, err
	}
	defer func() { _ = run.Close() }() // closing only frees memory
	for {
		text, n, more, err := run.Next(ctx, nil, 1)
		if err != nil {
			return 0, s.failedQuery(ctx, &call, nil, err)
		}
		if n > 0 {
			err = onRow(text)
		}
		if err != nil || n == 0 || !more {
			stats := run.Stats()
			return stats.ScannedFull + stats.ScannedIndex, err
		}
	}
}

// checkSameLog refuses a fabric-wide collection if the query runs in a region (rows that only some locations store): their change logs differ.
func (l *liveCaller) checkSameLog(collection string) error {
	global, err := scope.IsInParent(l.call.Fabric, collection)
	if global {
		return Fail(WrongScope, "%s is global, and a live query follows one scope: open another one without a region", quote(collection))
	}
	return err
}

// CircuitEnv returns the permissions and the CPU accounting for evaluating the query incrementally. It returns false if the caller may not read one
// of the collections, if the changes of one are in another log, or if its reads have a staleness bound and so may wait for other locations.
func (l *liveCaller) CircuitEnv(collections []string) (circuitrunner.Env, bool) {
	s, rights, tenant, callerCtx, budget := l.service, l.rights, l.call.Tenant, l.callerCtx, l.call.work.Budget
	env := circuitrunner.Env{Engine: s.queries, FabricKey: l.call.area(),
		FilterDocument: func(name string, doc value.Value) (value.Value, bool) { return rights.Collection(name).Redact(doc) },
		AcquireCPU: func(ctx context.Context) (rows.Turn, func(time.Duration)) { // waits for a core, and charges the tenant
			w := &metering.Work{}
			if s.tenants.BeginBackground(ctx, w, tenant); callerCtx.Err() == nil { // the incremental query may outlive the caller that began it
				w.Budget = budget
			}
			return w.Turn(false), func(charged time.Duration) {
				w.Exclude(charged) // the query has already charged this time
				s.tenants.End(w)
			}
		}}
	return env, !slices.ContainsFunc(collections, func(name string) bool {
		coll, exists := l.call.Fabric.Collection(name)
		return l.call.reach(name, false) != nil || l.checkSameLog(name) != nil || exists && defaultLevel(coll, false).bounded
	})
}
