package query_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/querytest"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// fakeRegions is an in-memory Directory. A region is a geo-partition of a fabric, and its members are the locations
// that store it. The union of all rows serves as the reference for scatter-gather queries.
type fakeRegions struct {
	incomplete string // REGION/COLLECTION, which counts as a failed materialized query

	endpoints                                 map[string]call.Endpoint
	t                                         testing.TB
	engine                                    *query.Engine
	regions                                   []call.Info
	data                                      map[string]*memory.Data // by region; "" is the parent fabric, which has the global collections
	union                                     *memory.Data
	pageRows                                  int
	selectedRegion, downRegion, hangingRegion string
	slowRegion                                string // takes calls, and answers none before its connection breaks
	unsplit                                   int    // queries that ran over a Union
	latency                                   time.Duration
	enforced                                  region.Policy // if set, the policy that members enforce in place of the coordinator's outdated one

	mu                sync.Mutex
	cursors           map[string]*query.Execution
	received, replied map[string]string // by region
}

var regionNames = []string{"ap", "eu", "s1of2", "s2of2", "us"}

func collections() []rows.Collection {
	index := func(kind string, fields ...string) *rows.Index {
		return &rows.Index{Type: kind, Fields: memory.Fields(fields...), MinLength: 2}
	}
	by := func(field string) *region.Placement { return &region.Placement{By: field} }
	sharded := &region.Placement{ShardBy: "user", Shards: 2}
	return []rows.Collection{
		{Name: "products"},
		{Name: "cache", Local: true},
		{Name: "customers", Placement: by("region"), Indexes: []*rows.Index{index(rows.Geo, "lat", "lon"), index(rows.Fulltext, "bio")}},
		{Name: "orders", Placement: by("customer"), Indexes: []*rows.Index{index(rows.Persistent, "customer"), index(rows.Persistent, "n")}},
		{Name: "bought", Type: rows.Edges, Placement: by("_from")},
		{Name: "knows", Type: rows.Edges, Placement: by("_from")},
		{Name: "visits", Placement: &region.Placement{Here: []string{"eu", "us"}}},
		{Name: "clicks", Placement: sharded},
		{Name: "carts", Placement: sharded},
		{Name: "readings", Placement: by("device"), Series: &rows.Series{Keys: []string{"device"}, Time: "at", Values: []string{"v"}}},
	}
}

func newFakeRegions(t testing.TB, policy region.Policy) *fakeRegions {
	machine := env.Real()
	p := &fakeRegions{t: t, engine: query.New(query.Config{Clock: machine.Clock, Random: machine.Rand}), union: memory.New(), pageRows: 3,
		data: map[string]*memory.Data{"": memory.New()}, cursors: map[string]*query.Execution{}}
	for _, name := range regionNames {
		p.data[name] = memory.New()
		p.regions = append(p.regions, call.Info{Region: region.Region{Name: name, Outside: policy, Public: []string{"orders.kind", "readings.at"}}})
	}
	for _, c := range collections() {
		p.union.Create(c)
		for _, d := range p.data {
			d.Create(c)
		}
	}
	p.endpoints = map[string]call.Endpoint{}
	resume := func(context.Context, call.Inbound, *call.Caller) (call.None, error) { return call.None{}, nil }
	call.HandleAs(scopequery.PartCall, p, resume, p.servePart)
	call.HandleAs(scopequery.RowsCall, p, resume, p.serveRows)
	p.fill(rand.New(rand.NewPCG(1, 2)))
	return p
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (p *fakeRegions) fill(r *rand.Rand) {
	put := func(name, collection, key, format string, args ...any) {
		p.put(name, collection, fmt.Sprintf(`{"_key":%q,"n":%s,"kind":%s,%s}`, key, pick(r, "0.1", "0.2", "1", "2", "3", "1e16", "-1e16", "null"),
			pick(r, `"a"`, `"b"`, `"b"`, "7", "null"), fmt.Sprintf(format, args...)))
	}
	for i := range 3 {
		put("", "products", fmt.Sprint("p", i), `"price":%d`, i+1)
	}
	p.must(errors.Join(p.union.Put("cache", p.parse(`{"_key":"p1"}`)), p.data[""].Put("cache", p.parse(`{"_key":"p1"}`))))
	for i, key := range []string{"eu:ana", "eu:eva", "us:bob", "us:joe", "ap:li"} {
		name := key[:2]
		put(name, "customers", key, `"region":%q,"lat":%d,"lon":0,"bio":%q,"friend":"us:bob"`, name, i*3%5, pick(r, "likes tea", "likes rum"))
		for j := range (i + 3) % 4 {
			put(name, "orders", fmt.Sprint(key, ":", j), `"customer":%q,"product":"p%d"`, key, r.IntN(3))
			put(name, "bought", fmt.Sprint(key, ":", j), `"_from":"customers/%s","_to":"products/p%d"`, key, j)
			for _, d := range []*memory.Data{p.union, p.data[name]} {
				p.must(d.Point("readings", []value.Value{value.String(key)}, int64(j*1000+i), float64(i+j)/10))
			}
		}
		put(name, "knows", key+":k", `"_from":"customers/%s","_to":"customers/us:bob"`, key)
		if name != "ap" {
			put(name, "visits", key, `"page":%d`, i)
		}
		shard, err := (&region.Placement{ShardBy: "user", Shards: 2}).RegionOfValue(value.Int(int64(i)))
		p.must(err)
		put(shard, "clicks", fmt.Sprint(shard, ":c", i), `"user":%d`, i)
		put(shard, "carts", fmt.Sprint(shard, ":k", i), `"user":%d`, i)
	}
}

func (p *fakeRegions) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *fakeRegions) parse(text string) value.Value {
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	p.must(err)
	return v
}

// put stores a document in one region, or everywhere for "".
func (p *fakeRegions) put(name, collection, doc string) {
	p.must(p.union.Put(collection, p.parse(doc)))
	for holder, d := range p.data {
		if name == "" || name == holder {
			p.must(d.Put(collection, p.parse(doc)))
		}
	}
}

func (p *fakeRegions) URLs(ref call.Ref) []string { return []string{ref.Region} }

func (p *fakeRegions) Register(e call.Endpoint) { p.endpoints[e.Declaration().Method] = e }

// List returns the regions as their members know them.
func (p *fakeRegions) List(_, _ string) ([]call.Info, error) {
	all := slices.Clone(p.regions)
	for i := range all {
		all[i].Member, all[i].Outside = true, cmp.Or(p.enforced, all[i].Outside)
	}
	return all, nil
}

func (p *fakeRegions) CallAt(ctx context.Context, _ string, ref call.Ref, method string, body []byte) ([]byte, error) {
	// Snapshots and cursors close in the background, while a test may already change the regions. So those calls must not read them.
	switch method {
	case scopequery.RowsCall.Method:
		if r, err := scopequery.RowsCall.Request.Unmarshal(body); err == nil && r.Op == scopequery.OpClose {
			return scopequery.RowsCall.Reply.Marshal(scopequery.RowsReply{})
		}
	case scopequery.PartCall.Method:
		if r, err := scopequery.PartCall.Request.Unmarshal(body); err == nil && r.Close {
			page, err := p.servePart(ctx, call.None{}, call.Inbound{}, r)
			reply, encodeErr := scopequery.PartCall.Reply.Marshal(page)
			return reply, cmp.Or(err, encodeErr)
		}
	}
	if ref.Region == p.slowRegion {
		_ = env.Sleep(ctx, env.RealClock(), breakAfter)
		unanswered := errcode.Fail(errcode.RegionUnreachable, "region %s has not answered", ref.Region)
		unanswered.InDoubt = true
		return nil, unanswered
	}
	outsider := !p.regions[slices.Index(regionNames, ref.Region)].Member
	return p.endpoints[method].Serve(ctx, call.Inbound{Ref: ref, Outsider: outsider, Body: body})
}

func (p *fakeRegions) servePart(ctx context.Context, _ call.None, in call.Inbound, request scopequery.Request) (none scopequery.Page, _ error) {
	if request.Close {
		p.mu.Lock()
		defer p.mu.Unlock()
		defer delete(p.cursors, request.Cursor)
		return none, p.cursors[request.Cursor].Close()
	}
	if <-time.After(p.latency); in.Region == p.hangingRegion {
		<-ctx.Done()
	}
	if in.Region == p.downRegion || in.Region == p.hangingRegion {
		return none, errcode.Fail(errcode.RegionUnreachable, "no member of region %s answers", in.Region)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	m := &scopequery.Member{Request: &request, Region: in.Info.Region, Outsider: in.Leaves}
	page, err := m.Reply(p.page(ctx, m))
	reply, _ := scopequery.PartCall.Reply.Encode(page)
	p.received[in.Region] += request.Text + string(request.Bind)
	p.replied[in.Region] += fmt.Sprint(string(reply), err)
	return page, err
}

func (p *fakeRegions) page(ctx context.Context, m *scopequery.Member) (none scopequery.Page, _ error) {
	bind, err := m.Parameters()
	if err != nil {
		return none, err
	}
	run := p.cursors[m.Cursor]
	if run == nil {
		r := query.Request{Text: m.Text, Bind: bind, Options: m.Options, Store: p.data[m.Region.Name], Region: m.Region.Name, Forwarded: m.Outsider, Paged: true, Tenant: "t"}
		if err := m.Prepare(ctx, &r); err != nil {
			return none, err
		}
		if run, err = p.engine.Start(ctx, r); err != nil {
			return none, err
		}
	}
	text, _, more, err := run.Next(ctx, nil, p.pageRows)
	page := scopequery.Page{Rows: text, Location: "far", Stats: run.Stats(), Warnings: run.Warnings()}
	if more {
		page.Cursor, p.cursors[run.ID()] = run.ID(), run
	} else if err == nil {
		delete(p.cursors, run.ID())
	}
	return page, err
}

// breakAfter is how long the connection to the slowRegion lasts.
const breakAfter = 2 * time.Second

// parameters holds the values of all bind parameters; a query gets those that it uses.
const parameters = `{"key":"eu:ana","keys":["us:bob","eu:ana","eu:none","us:bob"],"regions":["eu","ap"],"two":2,"ids":{"a":"eu:ana","b":"us:bob"},
	"wanted":[{"id":"eu:ana","word":"for-eu"},{"id":"us:bob","word":"for-us"}],"docs":[{"customer":"eu:ana"},{"customer":"eu:eva"}]}`

func (p *fakeRegions) request(text string, o query.Options) (*scopequery.Coordinator, query.Request) {
	p.t.Helper()
	parsed, err := p.engine.Parse(text)
	p.must(err)
	bind := value.Object()
	for _, name := range parsed.BindVars {
		v, _ := p.parse(parameters).Get(name)
		bind = bind.With(name, v)
	}
	p.received, p.replied, o.NoCache = map[string]string{}, map[string]string{}, true
	return &scopequery.Coordinator{Directory: p, Moves: &scopequery.Moves{}, Regions: p.regions, SelectedRegion: p.selectedRegion, Clock: env.RealClock(), Caller: call.Caller{}.Encode,
			OutsideRegionError: func(info call.Info) error { return errcode.Fail(errcode.OutsideRegion, "region %s", info.Name) }},
		query.Request{Text: text, Bind: bind, Options: o, Store: p.data[""], Tenant: "t"}
}

// start runs a query as package api does: split over the regions, whole in one region (route.Home), or over their union.
func (p *fakeRegions) start(ctx context.Context, text string, o query.Options, preferSplit bool) (*query.Execution, error) {
	c, r := p.request(text, o)
	route, err := c.Route(ctx, &r, preferSplit)
	switch {
	case err != nil:
		return nil, err
	case route == nil:
		route = &scopequery.Route{}
	case route.Home != "":
		r.Store, r.Region, p.received[route.Home] = p.data[route.Home], route.Home, text+r.Bind.String()
		return p.engine.Start(ctx, r)
	case route.Plan != nil:
		var run *query.Execution
		final := r
		if _, err = c.Open(ctx, route.Plan, &final); err == nil {
			run, err = p.engine.Start(ctx, final)
		}
		if err == nil || route.Scanned == nil || errcode.From(err).Code != errcode.WrongScope {
			return run, err
		}
	}
	if route.Scanned != nil { // otherwise the query names only global collections
		p.unsplit++
	}
	u := &scopequery.Union{Coordinator: c, Machine: fakeMachine{fakeRegions: p}, Scanned: route.Scanned}
	return u.Start(ctx, r, func(r query.Request) (*query.Execution, error) { return p.engine.Start(ctx, r) })
}

func (p *fakeRegions) run(text string, o query.Options) *query.Execution {
	p.t.Helper()
	run, err := p.start(p.t.Context(), text, o, false)
	if err != nil {
		p.t.Fatalf("%s: %v", text, err)
	}
	p.t.Cleanup(func() { _ = run.Close() })
	return run
}

func (p *fakeRegions) result(run *query.Execution) []value.Value {
	all, _, err := run.Values(p.t.Context(), 1<<20)
	p.must(errors.Join(err, run.Close()))
	return all
}

// compareWithNaive checks a query's result against the naive evaluator over the union of all regions. It returns the error of a
// query that is refused.
func (p *fakeRegions) compareWithNaive(text string, ordered, preferSplit bool) error {
	p.t.Helper()
	_, r := p.request(text, query.Options{})
	run, err := p.start(p.t.Context(), text, query.Options{}, preferSplit)
	if err != nil {
		return err
	}
	bind := map[string]value.Value{}
	for _, m := range r.Bind.Members() {
		bind[m.Name] = m.Value
	}
	want, got := querytest.Naive(p.t.Context(), p.union, text, bind), p.result(run)
	if !ordered {
		slices.SortFunc(want.Rows, value.Compare)
		slices.SortFunc(got, value.Compare)
	}
	if want.Err != nil || !slices.EqualFunc(got, want.Rows, value.Equal) {
		p.t.Errorf("%s\n got %v\nwant %v %v\nsent %q", text, got, want.Rows, want.Err, p.received)
	}
	return nil
}

// joinAll makes the coordinator a member of every region.
func (p *fakeRegions) joinAll() *fakeRegions {
	for i := range p.regions {
		p.regions[i].Member = true
	}
	return p
}

// checkIsolation fails if the last query has sent a region a key or value of another one.
func (p *fakeRegions) checkIsolation(text string) {
	p.t.Helper()
	for receiver, got := range p.received {
		for _, owner := range regionNames {
			if owner != receiver && (strings.Contains(got, owner+":") || strings.Contains(got, "for-"+owner)) {
				p.t.Errorf("%s\nsent to %s: %s", text, receiver, got)
			}
		}
	}
}

func (p *fakeRegions) wantRefused(text string, o query.Options, code errcode.Code, words string) {
	p.t.Helper()
	_, err := p.start(p.t.Context(), text, o, false)
	if err == nil || errcode.From(err).Code != code || !strings.Contains(err.Error(), words) {
		p.t.Errorf("%s: %v, want %s with %q", text, err, code, words)
	}
}
