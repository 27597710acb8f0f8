package rowset_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

const clients = 16

// queriesPerClient depends on the test size.
func queriesPerClient() int { return testsize.Of(50, 250) }

// runContendedQueries runs the queries of all clients concurrently. None may fail.
func runContendedQueries(w *world, text func(client, n int) string) {
	w.Helper()
	e := query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)})
	runClients(func(client int) {
		for n := range queriesPerClient() {
			x, err := e.Start(w.ctx, query.Request{Text: text(client, n), Fabric: "f", Store: w.store})
			if err != nil {
				w.Errorf("client %d, query %d: %v", client, n, err)
				return
			}
			_ = x.Close()
		}
	})
}

func runClients(do func(client int)) {
	var all sync.WaitGroup
	for client := range clients {
		all.Go(func() { do(client) })
	}
	all.Wait()
}

func TestHotDocument(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.places() // creates the collection places
	w.put("places", "a", `{"n":0}`)
	runContendedQueries(w, func(int, int) string {
		return `FOR d IN places FILTER d._key == "a" UPDATE d WITH {n: d.n + 1} IN places`
	})
	if got, want := w.now("places", "a"), fmt.Sprintf(`{"n":%d}`, clients*queriesPerClient()); got != want {
		t.Fatalf("%s instead of %s", got, want)
	}
}

// TestHotDocuments moves amounts between documents that the queries name in different orders, and now and then reads all.
func TestHotDocuments(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.places()
	for i := range 5 {
		w.put("places", fmt.Sprint(i), `{"n":100}`)
	}
	runContendedQueries(w, func(client, n int) string {
		if n%50 == 0 {
			return `FOR d IN places UPDATE d WITH {n: d.n + 1} IN places`
		}
		from := (client + n) % 5
		return fmt.Sprintf(`LET a = DOCUMENT("places/%d") LET b = DOCUMENT("places/%d")
			FOR x IN [{_key: a._key, n: a.n - 1}, {_key: b._key, n: b.n + 1}] UPDATE x IN places`, from, (from+1+client%4)%5)
	})
	sum := int64(0)
	for i := range 5 {
		v, _ := parse(t, w.now("places", fmt.Sprint(i))).Get("n")
		n, _ := v.Int64()
		sum += n
	}
	if want := int64(500 + clients*queriesPerClient()/50*5); sum != want {
		t.Fatalf("the sum is %d instead of %d", sum, want)
	}
}

// TestHotQueue has clients take jobs off a queue and count them with UPSERT and REPLACE. Each job must be taken once.
func TestHotQueue(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.places()
	const jobs = 10
	for i := range clients * jobs {
		w.put("places", fmt.Sprintf("job%03d", i), `{"job":true}`)
	}
	w.put("places", "replaced", `{"n":0}`)
	e := query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)})
	taken := make([][]string, clients)
	runClients(func(client int) {
		for range jobs {
			for _, text := range []string{
				`FOR d IN places FILTER d.job LIMIT 1 REMOVE d IN places RETURN OLD._key`,
				`UPSERT {_key: "upserted"} INSERT {_key: "upserted", n: 1} UPDATE {n: OLD.n + 1} IN places`,
				`REPLACE {_key: "replaced", n: DOCUMENT("places/replaced").n + 1} IN places`,
			} {
				x, err := e.Start(w.ctx, query.Request{Text: text, Fabric: "f", Store: w.store})
				if err != nil {
					w.Errorf("client %d, %s: %v", client, text, err)
					return
				}
				found, _, err := x.Values(w.ctx, 2)
				if err != nil {
					w.Error(err)
				}
				for _, v := range found {
					taken[client] = append(taken[client], v.Str())
				}
				_ = x.Close()
			}
		}
	})
	all := slices.Concat(taken...)
	slices.Sort(all)
	if n := len(slices.Compact(all)); n != clients*jobs || len(all) != n {
		t.Errorf("%d different jobs in %d taken, want %d", n, len(all), clients*jobs)
	}
	for _, key := range []string{"upserted", "replaced"} {
		if got, want := w.now("places", key), fmt.Sprintf(`{"n":%d}`, clients*jobs); got != want {
			t.Errorf("%s is %s instead of %s", key, got, want)
		}
	}
}

// Queries, single writes, atomic batches and interactive transactions contend for one document. Only the interactive ones may fail with a conflict.
func TestHotDocumentWithMixedWriters(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.places()
	w.put("places", "a", `{"n":0}`)
	e := query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)})
	counted := make([]int, clients)
	runClients(func(client int) {
		own := fmt.Sprintf(`{"of%d":%%d}`, client)
		for n := range queriesPerClient() / 5 {
			update := fabric.NewWrite(fabric.Update, "places", "a", parse(t, fmt.Sprintf(own, n)))
			var err error
			switch client % 4 {
			case 0, 1:
				var x *query.Execution
				if x, err = e.Start(w.ctx, query.Request{Text: `UPDATE {_key: "a", n: DOCUMENT("places/a").n + 1} IN places`, Fabric: "f", Store: w.store}); err == nil {
					_ = x.Close()
					counted[client]++
				}
			case 2:
				_, err = w.f.Commit(w.ctx, fabric.Transaction{Writes: []fabric.Write{update}})
			case 3:
				_, err = w.f.Commit(w.ctx, fabric.Transaction{Writes: []fabric.Write{update, fabric.NewWrite(fabric.Upsert, "places", fmt.Sprint(client), parse(t, fmt.Sprintf(own, n)))}})
			}
			if err != nil {
				t.Errorf("client %d, write %d: %v", client, n, err)
				return
			}
			if client == 4 {
				counted[client] += tryIncrement(w)
			}
		}
	})
	sum := 0
	for _, n := range counted {
		sum += n
	}
	got := parse(t, w.now("places", "a"))
	if n, _ := got.Get("n"); n.String() != fmt.Sprint(sum) {
		t.Errorf("n is %s after %d increments", n, sum)
	}
	for client := range clients {
		if n, _ := got.Get(fmt.Sprintf("of%d", client)); client%4 > 1 && n.String() != fmt.Sprint(queriesPerClient()/5-1) {
			t.Errorf("the last write of client %d is %s", client, n)
		}
	}
}

// tryIncrement increments n in an interactive transaction. It returns 1 if that commits, and 0 otherwise.
func tryIncrement(w *world) int {
	x, err := w.store.Begin(w.ctx)
	if err != nil {
		w.Error(err)
		return 0
	}
	defer func() { _ = x.Close() }()
	c, _ := x.Collection("places")
	row, _, err := x.Get(c, "a")
	if err != nil {
		w.Error(err)
		return 0
	}
	n, _ := parse(w, string(row.Text)).Get("n")
	now, _ := n.Int64()
	_, err = x.Write(rows.Write{Op: rows.Update, Collection: c, Key: "a", Document: value.Object(value.Member{Name: "n", Value: value.Int(now + 1)})})
	if err == nil {
		err = x.Commit(w.ctx, rows.CommitOptions{})
	}
	if err != nil && fabric.CodeOf(err) != fabric.Conflict {
		w.Error(err)
	}
	if err != nil {
		return 0
	}
	return 1
}

// conflictedTx returns a transaction on places/a whose commit has failed because of a concurrent write of n.
func conflictedTx(w *world, n int) *tx {
	w.Helper()
	x := w.begin()
	x.read("places", "a")
	x.do(rows.Update, "places", "a", `{"n":1}`)
	w.put("places", "a", fmt.Sprintf(`{"n":%d}`, n))
	x.conflicts("places/a")
	return x
}

func (t *tx) retry() *tx {
	t.Helper()
	next, err := t.Again(t.ctx)
	t.check(err)
	t.Cleanup(func() { _ = next.Close() })
	return &tx{t.world, next}
}

// A retried transaction holds a lock on the data that it read, so a concurrent write must wait for it.
func TestWritesWaitForLockOfRetriedTransaction(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.places()
	w.put("places", "a", `{"n":0}`)
	x := conflictedTx(w, 2).retry()
	written := make(chan error, 1)
	go func() {
		_, err := w.f.Commit(w.ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Update, "places", "a", parse(t, `{"other":true}`))}})
		written <- err
	}()
	w.put("places", "b", `{}`) // not blocked by the lock
	x.read("places", "a")
	x.do(rows.Update, "places", "a", `{"n":3}`)
	x.commits()
	w.check(<-written)
	if got := w.now("places", "a"); got != `{"n":3,"other":true}` {
		t.Fatal(got)
	}
}

// A lock is released whether its transaction gives up while waiting for it or while holding it.
func TestAbandonedRetryReleasesLock(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.places()
	w.put("places", "a", `{"n":0}`)
	one, two, three := conflictedTx(w, 2), conflictedTx(w, 3), conflictedTx(w, 4)
	first := one.retry()
	ctx, cancel := context.WithTimeout(w.ctx, time.Millisecond)
	defer cancel()
	if _, err := two.Again(ctx); fabric.CodeOf(err) != fabric.Timeout {
		t.Fatalf("%v while the first one runs", err)
	}
	w.check(two.Close())
	w.check(first.Close())
	three.retry().do(rows.Update, "places", "a", `{"n":3}`)
}
