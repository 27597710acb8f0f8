package matview_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// restartStepwise restarts the maintenance of materialized queries in a paused state. Each call of step lets it run until it
// next requests a turn on the processor.
func (p *location) restartStepwise() (step func()) {
	p.views.Load().Close()
	turns := make(chan struct{}, 1)
	views := matview.New(matview.Config{Fabric: p.fabric, Area: "test", Queries: p.engine, Clock: env.RealClock(),
		Turn: func(ctx context.Context) (rows.Turn, func(time.Duration)) {
			select {
			case <-turns:
			case <-ctx.Done():
			}
			return nil, func(time.Duration) {}
		}})
	p.views.Store(views)
	views.Notify()
	return func() {
		turns <- struct{}{}
		synctest.Wait()
	}
}

// Earlier versions kept a materialized query's state in a second collection. After an upgrade, the old rows stay readable until
// the rebuilt ones replace them.
func TestOldRowsStayReadableUntilTheSwap(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		const text, oldState = "FOR o IN orders COLLECT c = o.c WITH COUNT INTO n RETURN {n}", matview.Catalogue + "_counts"
		p.views.Load().Close()
		p.define("counts", text)
		for _, name := range []string{oldState, "counts"} {
			_, err := p.fabric.CreateCollection(p.Context(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", Local: true,
				System: name == oldState, Extra: map[string]string{schema.ExtraMaterialized: `{"query":"` + text + `","version":1}`}}, nil)
			p.check(err)
		}
		_, err := p.fabric.Commit(p.Context(), fabric.Transaction{Derived: true, Writes: []fabric.Write{
			fabric.NewWrite(fabric.Insert, oldState, "ggone", parse(p, `{"n":7,"t":[],"v":["gone"]}`)),
			fabric.NewWrite(fabric.Insert, "counts", "gone", parse(p, `{"n":7}`))}})
		p.check(err)
		p.put("orders", "a", `{"c":"new"}`)
		p.restartStepwise()()
		if p.wantKeys("counts", "gone"); p.state("counts").Complete {
			p.Error("the old rows count as complete")
		}
		p.put("orders", "b", `{"c":"later"}`)
		p.crash(0)
		p.wantKeys("counts", "later", "new")
		if _, left := p.fabric.Collection(oldState); left || !p.state("counts").Complete {
			p.Errorf("the old state is left: %v; %+v", left, p.state("counts"))
		}
	})
}

// One document joins with more rows than fit into one commit, and the location crashes between two of the commits.
func TestChangeInSeveralCommitsSurvivesCrash(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats one run for many points of failure")
	withOrders(t, func(p *location) {
		const orders = 40
		p.createCollection("cities")
		for i := range orders {
			p.put("orders", fmt.Sprint(i), fmt.Sprintf(`{"city":"Oslo","n":%d}`, i))
		}
		p.define("joined", "FOR o IN orders FOR c IN cities FILTER c._key == o.city RETURN {_key: o._key, text: c.text}")
		awaitIdle()
		step := p.restartStepwise()
		p.commit(fabric.NewWrite(fabric.Insert, "cities", "Oslo", value.Object(value.Member{Name: "text", Value: value.String(strings.Repeat("x", 450_000))})))
		step()
		if _, keys := p.rows("joined"); len(keys) == 0 || len(keys) == orders || p.state("joined").Complete {
			p.Errorf("%d rows after the first part: %+v", len(keys), p.state("joined"))
		}
		p.crash(0)
		s := p.state("joined")
		if _, keys := p.rows("joined"); len(keys) != orders || !s.Complete || !s.Incremental {
			p.Errorf("%d rows at the end: %+v", len(keys), s)
		}
	})
}

// Incremental maintenance (a circuit) must give rows the same keys as a full refresh, because applications rely on them. A
// filter on the time forces full refreshes for the comparison.
func TestCircuitsKeepTheKeysOfRefreshes(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		for name, row := range map[string]string{"named": "{_key: o.k, n: o.n}", "hashed": "o.k"} {
			p.define(name, "FOR o IN orders SORT o.n, o._key LIMIT 5 RETURN "+row)
			p.define(name+"_refreshed", "FOR o IN orders FILTER DATE_NOW() > 0 SORT o.n, o._key LIMIT 5 RETURN "+row)
		}
		compare := func(name string, incremental bool) {
			p.Helper()
			s := p.state(name)
			const pairs = "FOR r IN %s RETURN [r._key, r.n, r.value]"
			if got, want := p.runQuery(fmt.Sprintf(pairs, name)), p.runQuery(fmt.Sprintf(pairs, name+"_refreshed")); !slices.Equal(got, want) || s.Incremental != incremental {
				p.Fatalf("%s has %s, want %s: %+v", name, got, want, s)
			}
		}
		random := env.Seeded(1)
		for range 40 {
			p.put("orders", fmt.Sprint(random.Uint64()%8), fmt.Sprintf(`{"k":"k %d","n":%d}`, random.Uint64()%3, random.Uint64()%9))
			compare("named", true)
			compare("hashed", true)
		}
		for i, key := range []string{"a", "a", "a:2"} {
			p.put("orders", fmt.Sprint(i), fmt.Sprintf(`{"k":%q,"n":-1}`, key))
		}
		compare("named", false)
		time.Sleep(time.Minute)
		p.put("orders", "2", `{"k":"b","n":-1}`)
		compare("named", true)
	})
}

func TestFailingRowFailsTopKQueryUntilCorrected(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("first", "FOR o IN orders FOR i IN o.items SORT i LIMIT 1 RETURN {_key: i}")
		p.put("orders", "a", `{"items":7}`)
		if s := p.state("first"); s.Incremental || !strings.Contains(s.Fault, "array expected") {
			p.Errorf("%+v", s)
		}
		p.put("orders", "a", `{"items":["y","x"]}`)
		p.wantKeys("first", "x")
	})
}

// While storage is full, a materialized query still removes rows but adds none. It catches up afterwards.
func TestViewsOnlyShrinkWhileStorageIsFull(t *testing.T) {
	t.Parallel()
	t.Run("incremental", func(t *testing.T) { checkOnlyShrinks(t, "a.n == b.n", true) })
	t.Run("refreshed", func(t *testing.T) { checkOnlyShrinks(t, "a.n <= b.n", false) })
}

func checkOnlyShrinks(t *testing.T, join string, incremental bool) {
	withOrders(t, func(p *location) {
		var full atomic.Bool
		p.views.Load().Close()
		p.views.Store(matview.New(matview.Config{Fabric: p.fabric, Area: "test", Queries: p.engine, Clock: env.RealClock(), CheckGrowth: func() error {
			if full.Load() {
				return errors.New("no storage")
			}
			return nil
		}}))
		want := func(keys ...string) {
			p.Helper()
			time.Sleep(time.Second) // the cooldown of a refresh
			p.wantKeys("pairs", keys...)
		}
		p.define("pairs", "FOR a IN orders FOR b IN orders FILTER "+join+" RETURN {_key: CONCAT(a._key, b._key)}")
		p.put("orders", "a", `{"n":1}`)
		p.put("orders", "b", `{"n":1}`)
		want("aa", "ab", "ba", "bb")
		full.Store(true)
		p.commit(fabric.NewWrite(fabric.Remove, "orders", "b", value.Null()))
		want("aa")
		p.put("orders", "c", `{"n":1}`)
		if want("aa"); p.state("pairs").Fault != "no storage" {
			p.Errorf("%+v", p.state("pairs"))
		}
		full.Store(false)
		time.Sleep(2 * time.Minute)
		if want("aa", "ac", "ca", "cc"); p.state("pairs").Fault != "" || p.state("pairs").Incremental != incremental {
			p.Errorf("%+v", p.state("pairs"))
		}
	})
}

// Installing a snapshot restarts the numbering of group commits. Reads must still wait for a materialized query that is behind.
func TestReadsWaitAfterASnapshot(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("all", "FOR o IN orders RETURN o.n")
		other := p.addLocation()
		defer other.close()
		step := other.restartStepwise()
		catchUp := func() {
			for step(); !other.state("all").Complete; {
				step()
			}
		}
		for i := range 20 {
			other.put("orders", "a", fmt.Sprintf(`{"n":%d}`, i))
		}
		catchUp()
		p.pull(other)
		other.installSnapshot(p, 2)
		awaitIdle()
		if !other.views.Load().IsBehind("all") {
			p.Error("reads do not wait for the rebuild")
		}
		if catchUp(); other.views.Load().IsBehind("all") {
			p.Error("reads wait after the rebuild")
		}
		other.put("orders", "b", `{}`)
		if awaitIdle(); !other.views.Load().IsBehind("all") {
			p.Error("reads do not wait for a write")
		}
	})
}

func TestAReadThatWaitsAcrossASnapshotEnds(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("all", "FOR o IN orders RETURN o.n")
		other := p.addLocation()
		defer other.close()
		step := other.restartStepwise()
		for step(); !other.state("all").Complete; {
			step()
		}
		for i := range 20 {
			other.put("orders", "a", fmt.Sprintf(`{"n":%d}`, i))
		}
		ended := make(chan error, 1)
		go func() { ended <- other.views.Load().Await(p.Context(), []string{"all"}) }()
		p.pull(other)
		other.installSnapshot(p, 2)
		if awaitIdle(); len(ended) > 0 {
			p.Fatal("the read does not wait for the rebuild")
		}
		for other.views.Load().IsBehind("all") {
			step()
		}
		if len(ended) == 0 {
			p.Fatal("the read waits after the rebuild")
		}
		p.check(<-ended)
	})
}
