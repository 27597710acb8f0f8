package matview_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// location is one replica of a fabric with its materialized queries. Most tests run it in virtual time.
type location struct {
	*testing.T
	name   string
	db     *memory.DB
	fabric *fabric.Fabric
	views  atomic.Pointer[matview.Views]
	engine *query.Engine

	onDurable atomic.Pointer[func()] // called after each group commit
}

func (p *location) check(err error) {
	p.Helper()
	if err != nil {
		p.Fatalf("%s: %v", p.name, err)
	}
}

// open opens the fabric on the existing store, and starts maintaining its materialized queries.
func (p *location) open() {
	p.Helper()
	machine := env.Real()
	p.engine = query.New(query.Config{Clock: machine.Clock, Random: machine.Rand, Limits: query.Limits{Workers: 1}})
	f, err := fabric.Open(fabric.Config{Name: "test", DB: p.db, Env: machine, Options: fabric.Options{Number: 1}, OnDurable: func() {
		if observe := p.onDurable.Load(); observe != nil {
			(*observe)()
		}
		if v := p.views.Load(); v != nil {
			v.Notify()
		}
	}})
	p.check(err)
	p.fabric = f
	v := matview.New(matview.Config{Fabric: f, Area: "test", Queries: p.engine, Clock: machine.Clock})
	p.views.Store(v)
	v.Notify()
}

func (p *location) close() {
	p.views.Load().Close()
	if err := p.fabric.Close(); err != nil {
		p.Errorf("%s: %v", p.name, err)
	}
}

// crash simulates a kill and a restart. At most keep of the unsynced writes survive.
func (p *location) crash(keep int) {
	p.Helper()
	after := p.db.Crash(func(pending int) int { return min(pending, keep) })
	p.views.Load().Close()
	_ = p.fabric.Close() // its store is gone
	p.db = after
	p.open()
}

// newLocation creates a fabric and returns its first location.
func newLocation(t *testing.T) *location {
	t.Helper()
	p := &location{T: t, name: "here", db: memory.New(memory.Options{})}
	p.open()
	p.check(p.fabric.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here", Address: "a:1"}))
	return p
}

// addLocation joins a second location to the fabric, initialized from a snapshot of p.
func (p *location) addLocation() *location {
	p.Helper()
	p.check(p.fabric.AppendMember(p.Context(), member.Change{Kind: member.Join, Origin: 2, Name: "there", Address: "b:1"}))
	o := &location{T: p.T, name: "there", db: memory.New(memory.Options{})}
	o.open()
	o.installSnapshot(p, 2)
	return o
}

// installSnapshot installs a snapshot of another location. self is p's replica id.
func (p *location) installSnapshot(from *location, self clock.Origin) {
	p.Helper()
	s, err := from.fabric.OpenSnapshot(p.Context())
	p.check(err)
	defer func() { _ = s.Close() }()
	for i, last := 0, false; !last; i++ {
		var data []byte
		data, last, err = s.Chunk(i)
		p.check(err)
		p.check(p.fabric.InstallChunk(fabric.SnapshotMark{ID: s.ID(), Next: uint32(i)}, data, last, s.Vector(), self))
	}
	p.views.Load().Notify()
}

// pull merges what another location has committed.
func (p *location) pull(from *location) {
	p.Helper()
	origin := from.fabric.Core().Self()
	for {
		synctest.Wait() // until the entries applied so far are durable
		at := p.fabric.Status().Vector.At(origin)
		data, _, err := from.fabric.ReadLog(origin, at, 1<<20)
		p.check(err)
		if len(data) == 0 {
			return
		}
		past, err := p.fabric.Past(origin, at)
		p.check(err)
		batch, err := codec.DecodeBatch(data, past)
		p.check(err)
		refused, err := p.fabric.ApplyRemote(batch.Entries)
		if p.check(err); len(refused) > 0 {
			p.Fatalf("%s refused: %v", p.name, refused[0].Err)
		}
	}
}

func (p *location) createCollection(name string) {
	p.Helper()
	_, err := p.fabric.CreateCollection(p.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection}, nil)
	p.check(err)
}

func (p *location) define(name, text string) {
	p.Helper()
	p.check(matview.Define(p.Context(), p.fabric, name, matview.Definition{Query: text}))
}

func parse(t testing.TB, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

func (p *location) put(collection, key, text string) {
	p.Helper()
	p.commit(fabric.NewWrite(fabric.Upsert, collection, key, parse(p, text)))
}

func (p *location) commit(writes ...fabric.Write) {
	p.Helper()
	_, err := p.fabric.Commit(context.Background(), fabric.Transaction{Writes: writes})
	p.check(err)
}

// runQuery runs a query and returns its rows as JSON documents, sorted as text.
func (p *location) runQuery(text string) []string {
	p.Helper()
	run, err := p.engine.Start(context.Background(), query.Request{Text: text, Fabric: "test", Store: rowset.New(p.fabric, rowset.Options{})})
	p.check(err)
	defer func() { _ = run.Close() }()
	n, _ := run.Count()
	rows, _, err := run.Values(context.Background(), int(n))
	p.check(err)
	out := make([]string, 0, len(rows))
	for _, row := range rows {
		out = append(out, materialized.Row(row).String())
	}
	slices.Sort(out)
	return out
}

// rows returns the stored rows of a materialized query, sorted as text, and their keys.
func (p *location) rows(name string) (out, keys []string) {
	p.Helper()
	state := p.fabric.View()
	defer func() { _ = state.Close() }()
	err := state.Each(name, "", false, func(d fabric.Document) bool {
		out, keys = append(out, string(d.Text)), append(keys, d.Key)
		return true
	})
	if fabric.CodeOf(err) != fabric.CollectionNotFound { // it has no rows yet
		p.check(err)
	}
	slices.Sort(out)
	return out, keys
}

// awaitIdle waits until all background work has finished.
func awaitIdle() {
	synctest.Wait()
	time.Sleep(2 * time.Second) // covers the cooldown between full refreshes
	synctest.Wait()
}

// wantUpToDate compares the stored rows of each materialized query with a fresh run of its text. after names the preceding
// event, for the failure message.
func (p *location) wantUpToDate(queries map[string]string, after string) {
	p.Helper()
	for name, text := range queries {
		have, _ := p.rows(name)
		want := p.runQuery(text)
		if !slices.Equal(have, want) {
			state, _ := p.views.Load().State(name)
			p.Fatalf("%s after %s: %s\nhas the rows  %s\nits result is %s\nstate %+v", p.name, after, text, strings.Join(have, " "), strings.Join(want, " "), state)
		}
	}
}

// queries maps the names of the materialized queries in TestStoredRowsMatchQueryResults to their texts.
var queries = map[string]string{
	"filtered": `FOR o IN orders FILTER o.total > 3 RETURN {city: o.city, total: o.total * 2}`,
	"whole":    `FOR o IN orders SORT o.total RETURN o`,
	"items":    `FOR o IN orders FOR i IN o.items || [] FILTER i.n != 2 RETURN {order: o._key, sku: i.sku, n: i.n}`,
	"per_city": `FOR o IN orders COLLECT city = o.city AGGREGATE n = COUNT(), s = SUM(o.total), a = AVG(o.total), lo = MIN(o.total), hi = MAX(o.total) ` +
		`RETURN {city, n, s, a, lo, hi}`,
	"popular":  `FOR o IN orders FOR i IN o.items || [] COLLECT sku = i.sku, big = o.total > 4 WITH COUNT INTO n FILTER n > 1 LET twice = n * 2 RETURN {sku, big, twice}`,
	"number":   `FOR o IN orders COLLECT WITH COUNT INTO n RETURN n`,
	"distinct": `FOR o IN orders RETURN DISTINCT o.city`,
	"spread":   `FOR o IN orders COLLECT city = o.city AGGREGATE m = MEDIAN(o.total), d = COUNT_DISTINCT(o.total), u = SORTED_UNIQUE(o.items[*].sku) RETURN {city, m, d, u}`,
	"top":      `FOR o IN orders SORT o.total DESC, o._key LIMIT 3 RETURN {key: o._key, total: o.total}`,
	"joined":   `FOR o IN orders FOR c IN cities FILTER c._key == o.city RETURN {_key: CONCAT(c._key, "-", o._key), country: c.country}`,
	"pairs":    `FOR a IN orders FOR b IN orders FILTER a.city == b.city COLLECT city = a.city AGGREGATE n = COUNT_DISTINCT(b.total) RETURN {city, n}`,
	"nested":   `FOR o IN orders RETURN (FOR i IN o.items || [] COLLECT sku = i.sku INTO kept KEEP o RETURN [sku, kept[0].o.total])`,
	"gathered": `FOR o IN orders COLLECT city = o.city INTO keys = o._key RETURN {city, keys: SORTED(keys)}`,
}

// workload changes the data of two locations at random.
type workload struct {
	*testing.T
	env.Rand
	here, there *location
}

func (h *workload) below(n int) int { return int(h.Uint64() % uint64(n)) }

func (h *workload) randomOrder() value.Value {
	cities := []string{`"Berlin"`, `"New York"`, `"7"`, `7`, `null`, `"Oslo"`}
	var items []string
	for range h.below(4) {
		items = append(items, fmt.Sprintf(`{"sku":"s%d","n":%d}`, h.below(4), h.below(4)))
	}
	text := fmt.Sprintf(`{"city":%s,"total":%v,"items":[%s]`, cities[h.below(len(cities))], float64(h.below(40))/4, strings.Join(items, ","))
	if h.below(5) == 0 {
		text += fmt.Sprintf(`,"ends":%d`, time.Now().Unix()+int64(h.below(4)))
	}
	if h.below(9) == 0 {
		text = strings.Replace(text, `"total":`, `"total":"x","was":`, 1)
	}
	return parse(h, text+"}")
}

// write changes up to three documents in one transaction.
func (h *workload) write(at *location) string {
	var writes []fabric.Write
	what := at.name + ":"
	for range 1 + h.below(3) {
		key := fmt.Sprintf("o%d", h.below(12))
		if slices.ContainsFunc(writes, func(w fabric.Write) bool { return w.Key == key }) {
			continue
		}
		w := fabric.NewWrite(fabric.Upsert, "orders", key, h.randomOrder())
		switch h.below(5) {
		case 0:
			w = fabric.NewWrite(fabric.Remove, "orders", key, value.Null())
			w.IgnoreAbsent = true
		case 1:
			w = fabric.NewWrite(fabric.UpsertPatch, "orders", key, parse(h, fmt.Sprintf(`{"total":%d}`, h.below(10))))
		}
		what += " " + key
		writes = append(writes, w)
	}
	at.commit(writes...)
	return what
}

// step performs a random action and returns its description.
func (h *workload) step() string {
	at := h.here
	if h.below(3) == 0 {
		at = h.there
	}
	switch n := h.below(40); {
	case n < 24:
		return h.write(at)
	case n < 27:
		for range 30 {
			h.write(at)
		}
		return "many writes"
	case n < 33:
		h.here.pull(h.there)
		h.there.pull(h.here)
		return "a merge"
	case n < 35:
		at.put("cities", []string{"Berlin", "Oslo", "7"}[h.below(3)], fmt.Sprintf(`{"country":"c%d"}`, h.below(3)))
		return "a write to cities"
	case n < 36:
		at.check(at.fabric.Truncate(h.Context(), "orders"))
		return "a truncation at " + at.name
	case n < 37:
		time.Sleep(3 * time.Second)
		return "a while"
	case n < 39:
		at.crash(h.below(4))
		return "a crash of " + at.name
	}
	h.here.pull(h.there)
	h.there.installSnapshot(h.here, 2)
	return "a snapshot"
}

// After any random sequence of writes, merges, crashes and snapshots, the stored rows at both locations equal the results of the queries.
func TestStoredRowsMatchQueryResults(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](3, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := &workload{T: t, Rand: env.Seeded(seed), here: newLocation(t)}
				defer h.here.close()
				h.here.createCollection("orders")
				h.here.createCollection("cities")
				_, _, err := h.here.fabric.CreateIndex(t.Context(), "orders", fabric.IndexSpec{Type: "ttl", Fields: []string{"ends"}})
				h.here.check(err)
				for range 10 {
					h.write(h.here)
				}
				for name, text := range queries {
					h.here.define(name, text)
				}
				h.there = h.here.addLocation()
				defer h.there.close()
				awaitIdle()
				h.here.wantUpToDate(queries, "the first build")
				h.there.wantUpToDate(queries, "the first build")
				for range 40 {
					what := h.step()
					awaitIdle()
					h.here.wantUpToDate(queries, what)
					h.there.wantUpToDate(queries, what)
				}
			})
		})
	}
}
