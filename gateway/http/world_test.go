package http

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/presence"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	members "github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/gateway/openapi/conform"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	engine "github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
	rowstore "github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// world is a planet of one location whose fabrics are real and in memory.
type world struct {
	keys       *strings.Replacer // adds a region to the keys in requests, unless it is nil
	upkeep     atomic.Pointer[chan struct{}]
	t          testing.TB
	server     *Server
	owner      *Server // nil unless server is a follower
	config     api.Config
	shared     *fabrictest.Store
	access     *access.Access
	mu         sync.Mutex
	number     uint32
	disks      map[string]*disk
	fabrics    map[string]*fabric.Fabric
	rooms      map[string]*presence.Rooms
	delivery   map[*fabric.Fabric]*partition.Coordinator
	views      map[*fabric.Fabric]*matview.Views
	viewScopes map[*fabric.Fabric]func() matview.Scopes // for materialized queries over shards
	meta       map[string]value.Value
	links      map[string]api.LinkChange
	health     api.Health
	backups    []string
	events     []api.Event
	moved      []api.Delivery
	level      atomic.Uint32 // the lowest feature level of the locations; 0 for the current one
	unmet      atomic.Pointer[replication.Unmet]
	settles    atomic.Bool                            // what is durable counts as being everywhere
	awaited    atomic.Pointer[replication.Want]       // the last wait
	most       atomic.Pointer[api.TenantLimits]       // of each tenant, nil for none
	arrives    atomic.Pointer[func(replication.Want)] // what happens during a wait

	fabricLimits fabric.Limits // of the fabrics that are created from now on
}

// functionEngine is forked for each world, because compiling the JavaScript engine takes long and bubbles cannot share a pool.
var functionEngine = sandbox.NewPool(env.RealClock(), quickjs.DefaultLimits())

func newWorld(t testing.TB) *world {
	t.Helper()
	return limitedWorld(t, api.Limits{BodyBytes: 8 << 20})
}

func limitedWorld(t testing.TB, limits api.Limits) *world {
	t.Helper()
	return worldOver(t, limits, nil)
}

// worldOver keeps the first fabric in a store that can be followed, unless that is nil.
func worldOver(t testing.TB, limits api.Limits, shared *fabrictest.Store) *world {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		t.Cleanup(waitlock.WaitPlainly())
	}
	if limits.Deadline == 0 && testnet.Of(t) == nil { // in real time, a large request on a busy machine outlasts the default
		limits.Deadline = 2 * time.Minute
	}
	w := &world{t: t, shared: shared, disks: map[string]*disk{}, fabrics: map[string]*fabric.Fabric{}, rooms: map[string]*presence.Rooms{}, views: map[*fabric.Fabric]*matview.Views{}, meta: map[string]value.Value{}, links: map[string]api.LinkChange{},
		health: api.Health{Live: true, Ready: true}}
	machine, functions := testnet.Env(t, "fra"), functionEngine.Fork()
	t.Cleanup(functions.Close)
	w.open("demo", "_system")
	w.open("other", "_system")
	a, err := access.Open(access.Config{System: w.fabrics["demo/_system"], Clock: machine.Clock, Rand: machine.Rand, Home: "demo", Operations: operation.Denials(), CheapHashes: true})
	if err != nil {
		t.Fatal(err)
	}
	w.access = a
	ctx := context.Background()
	if _, err := a.Bootstrap(ctx, access.Root{APIKey: rootKey, NoPassword: true}); err != nil {
		t.Fatal(err)
	}
	if err := access.TenancyOf(a).Create(ctx, access.Tenant{Name: "other", Contact: value.Object(), Metadata: value.Object()}, "other's", func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := a.CreateKey(ctx, "other", "root", "root", "secret"); err != nil {
		t.Fatal(err)
	}
	w.config = api.Config{Planet: w, Rooms: w.roomsOf, Views: w.viewsOf, Delivery: w.deliveryOf, Holders: w.holders, Plans: replication.NewPlans(plan.Default()), Access: a, Env: machine, Queries: engine.New(engine.Config{Clock: machine.Clock, Random: machine.Rand}), Version: "0.1.0", Limits: limits, TenantLimits: w.tenantLimits, Functions: functions,
		Networks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}}
	service := api.New(w.config)
	if w.server, err = New(Config{Service: service, Log: slog.New(slog.NewTextHandler(testLog{t}, nil))}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		w.server.cut()
		w.stopDelivery()
		service.Close()
		a.Close()
		for _, v := range w.views {
			v.Close()
		}
		for _, f := range w.fabrics {
			if err := f.Close(); err != nil {
				t.Error(err)
			}
		}
	})
	return w
}

type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	if _, fuzz := l.t.(*testing.F); fuzz { // whose log is closed while it runs
		return len(b), nil
	}
	l.t.Log(string(bytes.TrimSpace(b)))
	return len(b), nil
}

func compileCheck(text string) (*fabric.Predicate, error) {
	p, err := predicate.Compile(text)
	if err != nil {
		return nil, err
	}
	return &fabric.Predicate{Fields: p.Fields(), Holds: p.Holds}, nil
}

// open makes a fabric of one member.
func (w *world) open(tenant, name string) *fabric.Fabric {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.openLocked(tenant, name)
}

func (w *world) openLocked(tenant, name string) *fabric.Fabric {
	w.t.Helper()
	w.number++
	d := &disk{DB: memory.New(memory.Options{})}
	w.disks[tenant+"/"+name] = d
	var db kv.DB = d
	if w.shared != nil && w.number == 1 {
		w.shared.DB, db = d, w.shared
	}
	var scope fabric.Scope
	if parentName, regionName := region.SplitFabric(name); regionName != "" {
		parent := w.fabrics[tenant+"/"+parentName]
		scope = fabric.Scope{Region: regionName, Parent: func() *fabric.Fabric { return parent }}
	}
	var opened atomic.Pointer[fabric.Fabric]
	level := func() uint32 { return cmp.Or(w.level.Load(), feature.Current) }
	f, err := fabric.Open(fabric.Config{Name: name, Feature: level, Scope: scope, DB: db, Env: env.Real(), Options: fabric.Options{Number: w.number, Limits: w.fabricLimits, Compile: compileCheck}, OnDurable: func() {
		if f := opened.Load(); f != nil && w.settles.Load() {
			f.SetStable(f.Seen())
		}
	}})
	if opened.Store(f); err == nil {
		err = f.Create(context.Background(), members.Change{Kind: members.Create, Origin: 1, Fabric: tenant + "/" + name, Name: "fra"})
	}
	if err != nil {
		w.t.Fatal(err)
	}
	w.fabrics[tenant+"/"+name] = f
	return f
}

func (w *world) Fabric(tenant, name string) (*fabric.Fabric, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.fabrics[tenant+"/"+name]; f != nil {
		return f, nil
	}
	return nil, api.Fail(api.FabricNotFound, "%q", name)
}

func (w *world) roomsOf(tenant, name string) (*presence.Rooms, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	rooms := w.rooms[tenant+"/"+name]
	if rooms == nil {
		rooms = presence.New("fra", env.Real(), func(string, []byte) error { return nil })
		w.rooms[tenant+"/"+name] = rooms
	}
	return rooms, nil
}

func (w *world) viewsOf(tenant, name string) (*matview.Views, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.fabrics[tenant+"/"+name]
	if w.views[f] == nil && f != nil {
		machine := env.Real()
		w.views[f] = matview.New(matview.Config{Fabric: f, Area: tenant + "/" + name, Hidden: reserved.Hidden, Clock: machine.Clock, Turn: w.upkeepTurn, Scopes: w.viewScopes[f],
			Queries: engine.New(engine.Config{Clock: machine.Clock, Random: machine.Rand})})
	}
	return w.views[f], nil
}

func (w *world) deliveryOf(tenant, name string) (*partition.Coordinator, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f, machine := w.fabrics[tenant+"/"+name], env.Real()
	if w.delivery == nil {
		w.delivery = map[*fabric.Fabric]*partition.Coordinator{}
	}
	if w.delivery[f] == nil {
		w.delivery[f] = partition.Start(partition.Config{Clock: machine.Clock, Rand: machine.Rand})
	}
	return w.delivery[f], nil
}

func (w *world) stopDelivery() {
	w.mu.Lock()
	all := slices.Collect(maps.Values(w.delivery))
	w.mu.Unlock()
	for _, c := range all {
		c.Stop()
	}
}

// upkeepTurn holds materialized queries up while upkeep has an open channel.
func (w *world) upkeepTurn(context.Context) (rowstore.Turn, func(time.Duration)) {
	if gate := w.upkeep.Load(); gate != nil {
		<-*gate
	}
	return nil, func(time.Duration) {}
}

// Await has it that there is no other location to wait for, unless a test says which is away.
func (w *world) Await(_ context.Context, _, _ string, want replication.Want) error {
	w.awaited.Store(&want)
	if arrives := w.arrives.Load(); arrives != nil {
		(*arrives)(want)
	}
	if u := w.unmet.Load(); u != nil {
		return u
	}
	return nil
}

func (w *world) ListFabrics(tenant string) []api.FabricInfo {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []api.FabricInfo
	for key := range w.fabrics {
		if t, name, _ := strings.Cut(key, "/"); t == tenant {
			out = append(out, api.FabricInfo{Tenant: t, Name: name, Locations: []string{"fra"}, Metadata: w.meta[key]})
		}
	}
	slices.SortFunc(out, func(a, b api.FabricInfo) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (w *world) CreateFabric(_ context.Context, tenant string, spec api.FabricSpec) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fabrics[tenant+"/"+spec.Name] != nil {
		return api.Fail(api.FabricExists, "%q", spec.Name)
	}
	w.openLocked(tenant, spec.Name)
	w.meta[tenant+"/"+spec.Name] = spec.Metadata
	return nil
}

func (w *world) DropFabric(ctx context.Context, tenant, name string) error {
	if name == "" {
		for _, f := range w.ListFabrics(tenant) {
			if err := w.DropFabric(ctx, tenant, f.Name); err != nil {
				return err
			}
		}
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.fabrics[tenant+"/"+name]
	if f == nil {
		return api.Fail(api.FabricNotFound, "%q", name)
	}
	delete(w.fabrics, tenant+"/"+name)
	return f.Close()
}

func (w *world) SetFabricLocations(context.Context, string, string, []string, bool) error { return nil }

func (w *world) SetFabricMetadata(_ context.Context, tenant, name string, m value.Value) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.meta[tenant+"/"+name] = m
	return nil
}

func (w *world) PatchFabricMetadata(_ context.Context, tenant, name string, patch value.Value) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.meta[tenant+"/"+name] = value.MergePatch(w.meta[tenant+"/"+name], patch, false, true)
	return nil
}

func (w *world) Local() api.Location {
	return api.Location{Name: "fra", URL: "http://localhost:8400", City: "Frankfurt", Country: "DE", CountryName: "Germany", Latitude: 50.1, Longitude: 8.7, State: "up", Local: true}
}

func (w *world) AllLocations() []api.Location {
	return []api.Location{w.Local(), {Name: "syd", URL: "http://localhost:8401", State: "up"}}
}

func (w *world) holders(tenant, name string) ([]api.Near, error) {
	if _, err := w.Fabric(tenant, name); err != nil {
		return nil, err
	}
	return []api.Near{{Location: w.Local()}, {Location: w.AllLocations()[1], Milliseconds: 250}, {Location: api.Location{Name: "tok", State: "down"}}}, nil
}

func (w *world) MeshState(tenant, name string) (api.MeshState, error) {
	f, err := w.Fabric(tenant, name)
	if err != nil {
		return api.MeshState{}, err
	}
	s := f.Status()
	return api.MeshState{Location: "fra", Anchor: "fra", Locations: w.AllLocations(), Vector: s.Vector, Stable: s.Stable, Watermark: s.Watermark,
		Links: []api.Link{{From: "fra", To: "syd", State: "up", OneWayMs: 125, RTTMs: 250}}, Names: map[clock.Origin]string{1: "fra"}}, nil
}

func (w *world) LiveState(tenant, name string) (api.MeshState, error) {
	state, err := w.MeshState(tenant, name)
	one, ready := uint64(1), true
	for i := range state.Locations {
		state.Locations[i].Live = api.LocationLive{Commits: &one, Ready: &ready, Member: i == 0}
	}
	for i := range state.Links {
		state.Links[i].Live = api.LinkLive{Delivered: &one, Emulated: true, JitterMs: 2, LossPercent: 3}
	}
	return state, err
}

func (w *world) Delivered(tenant, name string) ([]api.Delivery, error) {
	if _, err := w.Fabric(tenant, name); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.moved), nil
}

func (w *world) SelfState(tenant, name string) (api.SelfState, error) {
	state, err := w.MeshState(tenant, name)
	return api.SelfState{Location: "fra", UptimeMs: 5, Health: w.health, ClockTrusted: true, MemoryBytes: 7, Storage: api.Storage{DiskBytes: 1, FreeBytes: 2},
		Vector: state.Vector, Names: state.Names, Waits: []api.Wait{{Origin: 1, Entry: 9, Reason: "dependency", Entries: 3}}, Peers: []api.PeerState{{Name: "syd", Connected: true}}}, err
}

func (w *world) History(tenant, span string) (api.History, error) {
	if span == "century" {
		return api.History{}, api.Fail(api.BadParameter, "span: %s", span)
	}
	if tenant != "" {
		return api.History{StepMs: 10_000, At: []int64{1, 10_001}, Names: []string{"reads", "openStreams"}, Columns: [][]float64{{2, 3}, {math.NaN(), 5}}}, nil
	}
	return api.History{StepMs: 10_000, At: []int64{1, 10_001}, Names: []string{"lagMs"}, Columns: [][]float64{{math.NaN(), 2.5}}}, nil
}

func (w *world) tenantLimits(string) *api.TenantLimits { return w.most.Load() }

func (w *world) Notable(since *uint64, limit int) []api.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	if since == nil {
		return slices.Clone(w.events[max(len(w.events)-limit, 0):])
	}
	var out []api.Event
	for _, e := range w.events {
		if e.Number > *since && len(out) < limit {
			out = append(out, e)
		}
	}
	return out
}

func (w *world) happen(e api.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e.Number = uint64(len(w.events) + 1)
	w.events = append(w.events, e)
}

func (w *world) Limits() []api.LimitInfo {
	return []api.LimitInfo{{Name: "limits.body", Value: 8 << 20, Unit: "bytes", Text: "Largest request body."}}
}

func (w *world) SetLink(_ context.Context, from, to string, c api.LinkChange) error {
	if from != "fra" && from != "syd" {
		return api.Fail(api.LocationNotFound, "%q", from)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.links[from+">"+to] = c
	return nil
}

func (w *world) HealAll(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.links)
	return nil
}

func (w *world) EvictFromPlanet(context.Context, api.Eviction) ([]api.EvictedFabric, error) {
	return []api.EvictedFabric{{Tenant: "demo", Fabric: api.SystemFabric, Outcome: "evicted"}}, nil
}

func (w *world) Evict(context.Context, string, string, string) error { return nil }
func (w *world) Leave(context.Context, string, string, bool) error   { return nil }
func (w *world) SetAnchor(_ context.Context, _, _, location string, force bool) error {
	if location != "fra" && !force {
		return api.Fail(api.Refused, "the anchor cannot be reached")
	}
	return nil
}
func (w *world) Backup(_ context.Context, folder string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backups = append(w.backups, folder)
	return nil
}
func (w *world) Health() api.Health { return w.health }

// answer is what a request got.
type answer struct {
	status int
	header http.Header
	body   string
}

// call sends a request with root's key. Header pairs may replace it.
func (w *world) call(method, path, body string, header ...string) answer {
	w.t.Helper()
	return w.send(w.t, method, path, body, header...)
}

// send is call for fuzz tests, each input of which is a test of its own.
func (w *world) send(t testing.TB, method, path, body string, header ...string) answer {
	t.Helper()
	hr := httptest.NewRequest(method, "http://localhost"+w.wholeKeys(path), strings.NewReader(w.wholeKeys(body)))
	hr.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i+1 < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			hr.Host = header[i+1]
		}
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, hr)
	res := rec.Result()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	if err := described.Check(conform.Exchange{Method: method, URL: path, Body: []byte(body), Status: res.StatusCode, Answer: text,
		Background: hr.Header.Get("X-C8-Async") != "", Foreign: strings.HasPrefix(path, "/_db/")}); err != nil {
		t.Errorf("the OpenAPI document: %v", err)
	}
	return answer{res.StatusCode, res.Header, string(text)}
}

// TestMain asks, when all tests ran, that every operation of the OpenAPI document was answered in them. Streams do not go
// through send, and what needs a provider of accounts, a mail server or real regions is tested in other packages.
func TestMain(m *testing.M) {
	code := testnet.Main(m)
	elsewhere := []string{"followChanges: GET /changes", "followMesh: GET /mesh/live", "followQuery: GET /live", "followLongQuery: POST /live", "endSignIn: GET /_open/oidc/callback",
		"signUp: POST /_open/sign-up", "confirmSignUp: POST /_open/sign-up/confirm"}
	unseen := slices.DeleteFunc(described.Unseen(), func(s string) bool { return slices.Contains(elsewhere, s) || strings.Contains(s, " /regions") })
	if all := flag.Lookup("test.run").Value.String()+flag.Lookup("test.skip").Value.String()+flag.Lookup("test.list").Value.String() == ""; code == 0 && all && len(unseen) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: described in the OpenAPI document and never answered:\n%s\n", strings.Join(unseen, "\n"))
		code = 1
	}
	os.Exit(code)
}

// described holds every answer of these tests to the OpenAPI document.
var described = func() *conform.Checker {
	c, err := conform.New()
	if err != nil {
		panic(err)
	}
	return c
}()

// good sends a request that must give the status, and reads the reply.
func (w *world) good(status int, method, path, body string, header ...string) value.Value {
	w.t.Helper()
	a := w.call(method, path, body, header...)
	if a.status != status {
		w.t.Fatalf("%s %s: status %d, want %d: %s", method, path, a.status, status, a.body)
	}
	v, err := value.Parse([]byte(a.body), value.DefaultLimits)
	if err != nil {
		w.t.Fatalf("%s %s: reply %q: %v", method, path, a.body, err)
	}
	checkShape(w.t, method+" "+path, status, v)
	return v
}

// checkShape holds every reply to the rule that clients rely on: the four
// members of the envelope come together in errors and never in successes.
func checkShape(t testing.TB, what string, status int, v value.Value) {
	t.Helper()
	all := true
	for _, name := range []string{"error", "code", "errorNum", "errorMessage"} {
		if _, ok := v.Get(name); !ok {
			all = false
		}
	}
	if all != (status >= 400 && status != http.StatusServiceUnavailable) && status != http.StatusServiceUnavailable {
		t.Errorf("%s: status %d with the error envelope %v: %s", what, status, all, v)
	}
}

// bad sends a request that must fail with a status and number.
func (w *world) bad(status int, num int64, method, path, body string, header ...string) value.Value {
	w.t.Helper()
	v := w.good(status, method, path, body, header...)
	if got, _ := v.Get("errorNum"); got.Digits() != value.Int(num).Digits() {
		w.t.Fatalf("%s %s: errorNum %s, want %d: %s", method, path, got, num, v)
	}
	return v
}

// field gives a member along a path with dots.
func field(t testing.TB, v value.Value, dotted string) value.Value {
	t.Helper()
	for name := range strings.SplitSeq(dotted, ".") {
		next, ok := v.Get(name)
		if !ok {
			t.Fatalf("no member %s of %s in %s", name, dotted, v)
		}
		v = next
	}
	return v
}

// listen serves a world on the test's network.
func (w *world) listen() string {
	w.t.Helper()
	l := testnet.Listen(w.t)
	done := make(chan error, 1)
	server := w.server
	go func() { done <- server.Serve(l) }()
	w.t.Cleanup(func() {
		if err := server.Shutdown(context.Background()); err != nil {
			w.t.Error(err)
		}
		if err := <-done; err != nil {
			w.t.Error(err)
		}
	})
	return l.Addr().String()
}
