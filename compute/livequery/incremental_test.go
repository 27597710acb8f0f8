package livequery_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/naive"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// client subscribes to a live query. Its full runs use the naive evaluator and report many documents read, so that the query
// switches to a circuit, which updates the result incrementally.
type client struct {
	fixedRights
	*fixture
	text   string
	hidden string // the client does not see documents with this owner
	query  *livequery.Query
	close  context.CancelFunc
	rows   []string
	runs   int

	timeouts int // the number of upcoming runs that time out
}

func (x *fixture) check(err error) {
	if x.t.Helper(); err != nil {
		x.t.Fatal(err)
	}
}

func (x *fixture) subscribe(text string) *client {
	ctx, cancel := context.WithCancel(x.t.Context())
	c := &client{fixture: x, text: text, hidden: "o0", close: cancel}
	c.query = x.registry.Open(ctx, env.RealClock(), c, livequery.Request{Text: text})
	x.check(c.compare())
	return c
}

func (c *client) Scope() livequery.Scope { return livequery.Scope{Fabric: c.fabric, Rights: c.hidden} }
func (c *client) Restrict(*live.ReadSet) {}

func (c *client) CircuitEnv([]string) (circuitrunner.Env, bool) {
	hidden := c.hidden
	return circuitrunner.Env{Engine: query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)}),
		AcquireCPU: func(context.Context) (rows.Turn, func(time.Duration)) { return nil, func(time.Duration) {} },
		FilterDocument: func(_ string, document value.Value) (value.Value, bool) {
			owner, _ := document.Get("owner")
			if key, _ := document.Get("_key"); key.Str() == "panic" {
				panic("a bug")
			}
			return document, owner.Str() != hidden
		}}, true
}

func (c *client) Run(_ context.Context, reads func(string), row func([]byte) error) (int64, error) {
	if c.timeouts > 0 {
		c.timeouts--
		return 0, &fabric.Error{Code: fabric.Timeout}
	}
	c.runs++
	reads("read")
	result, err := c.evaluate()
	for _, text := range result {
		c.check(row([]byte(text)))
	}
	return 1001, err
}

func (c *client) evaluate() (texts []string, err error) {
	parsed, err := parse.Query(strings.ReplaceAll(c.text, "IN read", fmt.Sprintf("IN (FOR v IN read FILTER v.owner != %q RETURN v)", c.hidden)), parse.Limits{})
	c.check(err)
	checked, err := check.Query(parsed, check.Env{})
	c.check(err)
	snapshot, err := rowset.New(c.fabric, rowset.Options{}).Snapshot(c.t.Context())
	c.check(err)
	defer func() { _ = snapshot.Close() }()
	result, err := naive.Run(c.t.Context(), checked, nil, snapshot, fn.Context{})
	for _, row := range result {
		texts = append(texts, row.String())
	}
	return texts, err
}

// compare applies the messages of the next five seconds, and checks that they produce the query's current result.
func (c *client) compare() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		m, err := c.query.Next(ctx)
		if err != nil && ctx.Err() == nil {
			return err
		}
		c.rows = live.Apply(append(c.rows, m.Rows...), m.Changes)
	}
	if want, _ := c.evaluate(); !slices.Equal(c.rows, want) {
		return fmt.Errorf("%s has %s, want %s", c.text, c.rows, want)
	}
	return nil
}

// writeRandom changes two documents in one transaction. One of them may expire in a second.
func (x *fixture) writeRandom(random env.Rand) {
	var writes []fabric.Write
	for i := range 2 {
		text := fmt.Sprintf(`{"n":%d,"owner":"o%d"}`, random.Uint64()%4, random.Uint64()%3)
		document := value.Lazy(text)
		if random.Uint64()%8 == 0 {
			document = document.With("ends", value.Int(time.Now().Unix()+1))
		}
		writes = append(writes, fabric.NewWrite(fabric.Upsert, "read", fmt.Sprint(i, "-", random.Uint64()%5), document))
	}
	_, err := x.fabric.Commit(x.t.Context(), fabric.Transaction{Writes: writes})
	x.check(err)
}

// scratchTables counts the temporary tables in which circuits keep their state.
func (x *fixture) scratchTables() (n int) {
	synctest.Wait()
	view, tables := x.fabric.View(), x.fabric.Streams().Tables()
	defer func() { _ = view.Close() }()
	all := tables.NewScratch()
	all.Name = ""
	x.check(tables.Each(view, all, func(fabric.TableID, int64) bool { n++; return true }))
	return n
}

func TestCircuitsReplaceRuns(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"FOR d IN read COLLECT owner = d.owner AGGREGATE s = SUM(d.n), m = MAX(d.n) RETURN {owner, s, m}",
		"FOR a IN read FOR b IN read FILTER a.n == b.n SORT a.n DESC LIMIT 1, 4 RETURN [a, b.owner]",
		"FOR d IN read RETURN DISTINCT (FOR i IN 0..d.n SORT i DESC RETURN CONCAT(d.owner, i))",
	} {
		synctest.Test(t, func(t *testing.T) {
			x, random := newFixture(t), env.Seeded(1)
			_, _, err := x.fabric.CreateIndex(t.Context(), "read", fabric.IndexSpec{Type: "ttl", Fields: []string{"ends"}})
			x.check(err)
			x.writeRandom(random)
			c := x.subscribe(text)
			for _, event := range []struct {
				name string
				runs int
				do   func()
			}{
				{"the first run", 1, func() {}},
				{"a truncation", 1, func() { x.check(x.fabric.Truncate(t.Context(), "read")) }},
				{"a change of rights", 2, func() { c.hidden = "o1" }},
				{"a drop", 3, func() {
					x.check(x.fabric.SchemaUpdate(t.Context(), fabric.DropCollection("read")))
					_, err := x.fabric.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "read", Type: fabric.DocumentCollection}, nil)
					x.check(err)
					x.insert("read", "new")
				}},
			} {
				event.do()
				for range 15 {
					x.check(c.compare())
					x.writeRandom(random)
				}
				if c.runs != event.runs || x.scratchTables() != 1 {
					t.Fatalf("%s: %d runs and %d tables after %s, want %d and 1", text, c.runs, x.scratchTables(), event.name, event.runs)
				}
			}
			second := x.subscribe(text)
			c.close()
			if second.close(); x.scratchTables() != 0 {
				t.Error("cells are left after the queries have closed")
			}
		})
	}
}

// If a circuit's state exceeds the size limit, the query falls back to full runs.
func TestOversizedStateFallsBackToFullRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newLimitedFixture(t, fabric.Limits{StateBytes: 1})
		c := x.subscribe("FOR d IN read RETURN d._key")
		for i := range 3 {
			x.insert("read", fmt.Sprint(i))
			x.check(c.compare())
		}
		if c.runs != 4 || x.scratchTables() != 0 {
			t.Errorf("%d runs and %d tables, want 4 and none", c.runs, x.scratchTables())
		}
	})
}

func TestAFailingDocumentEndsTheQuery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		c := x.subscribe("FOR d IN read FOR i IN d.missing RETURN i")
		x.insert("read", "1")
		if err := c.compare(); err == nil || !strings.Contains(err.Error(), "array expected") {
			t.Errorf("got %v, want the error of a run", err)
		}
	})
}

// A new client's first result must come from a full run, even after a timeout: only a run waits until a materialized query
// includes that client's writes.
func TestFirstResultComesFromFullRunAfterTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		_, err := x.fabric.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "sums", Type: fabric.DocumentCollection, Local: true,
			Extra: map[string]string{schema.ExtraMaterialized: "{}"}}, nil)
		x.check(err)
		first := x.subscribe("FOR d IN sums RETURN d")
		second := &client{fixture: x, text: first.text, hidden: first.hidden, timeouts: 1}
		second.query = x.registry.Open(t.Context(), env.RealClock(), second, livequery.Request{Text: second.text})
		if x.check(second.compare()); second.runs != 1 || x.scratchTables() != 1 {
			t.Errorf("%d runs and %d tables, want 1 and 1", second.runs, x.scratchTables())
		}
	})
}

func TestAPanicEndsOnlyTheCircuit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := newFixture(t)
		c := x.subscribe("FOR d IN read RETURN d._key")
		x.insert("read", "panic")
		if x.check(c.compare()); c.runs != 2 || x.scratchTables() != 0 {
			t.Errorf("%d runs and %d tables, want 2 and none", c.runs, x.scratchTables())
		}
	})
}
