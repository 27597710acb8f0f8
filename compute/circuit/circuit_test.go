package circuit_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/circuit"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/naive"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/value"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func object(text string) value.Value { return must(value.Parse([]byte(text), value.DefaultLimits)) }

// fixture runs a circuit, the dataflow that updates a query's result incrementally, over the collections a and b. The circuit
// stores its state in cells (key-value pairs), with a cache of one cell.
type fixture struct {
	text      string
	plan      *circuit.Plan
	circuit   *circuit.Circuit
	stored    state.Memory
	table     *state.Table
	cells     aggregate.Cells
	documents map[[2]string]value.Value
	result    map[string]value.Value
	failures  int
}

const bind = `{"one":1}`

// newFixture returns nil for a query that is not incremental. If wrap is not nil, it supplies the circuit's cell store.
func newFixture(text string, wrap func(*fixture) aggregate.Cells) *fixture {
	w := &fixture{text: text, table: state.NewTable(state.NewCache(1), 0), documents: map[[2]string]value.Value{}, result: map[string]value.Value{}}
	if w.plan, _ = circuit.CompileText(text, object(bind)); w.plan == nil {
		return nil
	}
	if w.cells = w.table; wrap != nil {
		w.cells = wrap(w)
	}
	w.table.Begin(&w.stored)
	w.circuit = circuit.New(w.plan, w.cells, w, w)
	return w
}

func (w *fixture) Yield() error { return nil }

func (w *fixture) Subquery(text string, bind value.Value) (value.Value, error, error) {
	return evaluate(text, bind)[0], nil, nil
}

func (w *fixture) Failure(f circuit.Failure) error {
	if f.Err != nil {
		w.failures++
	} else {
		w.failures--
	}
	return nil
}

func (w *fixture) Change(c circuit.Change) error {
	old, exists := w.result[c.ID]
	if exists != (c.Weight < 0) || exists && !value.Identical(old, c.Value) {
		return fmt.Errorf("the change %+v does not fit the row %s", c, old)
	}
	if w.result[c.ID] = c.Value; exists {
		delete(w.result, c.ID)
	}
	return nil
}

func (w *fixture) set(collection, key, text string) {
	w.documents[[2]string{collection, key}] = object(text)
	_ = w.circuit.Set(collection, key, object(text)) // Flush returns the error too
}

// commit flushes the circuit, stores its state, and continues with a new circuit as after a restart.
func (w *fixture) commit() error {
	err := w.circuit.Flush()
	w.stored.Apply(w.table.Changes())
	w.table.Committed()
	w.circuit = circuit.New(w.plan, w.cells, w, w)
	return err
}

func (w *fixture) rows() string {
	var list []value.Value
	for _, id := range slices.Sorted(maps.Keys(w.result)) {
		list = append(list, w.result[id])
	}
	return value.Array(list...).String()
}

func evaluate(text string, bind value.Value) []value.Value {
	parameters := map[string]value.Value{}
	for _, m := range bind.Members() {
		parameters[m.Name] = m.Value
	}
	checked := must(check.Query(must(parse.Query(text, parse.Limits{})), check.Env{}))
	return must(naive.Run(context.Background(), checked, parameters, must(memory.New().Snapshot(context.Background())), fn.Context{}))
}

// compare commits, and checks the rows and their order against the naive evaluator.
func (w *fixture) compare() error {
	err := w.commit()
	lists := map[string][]value.Value{}
	for _, id := range slices.SortedFunc(maps.Keys(w.documents), func(a, b [2]string) int { return strings.Compare(a[1], b[1]) }) {
		if document := w.documents[id]; !document.IsNull() {
			lists[id[0]] = append(lists[id[0]], document)
		}
	}
	overLists := strings.NewReplacer(" IN a ", " IN @a ", " IN b ", " IN @b ").Replace(w.text)
	parameters := object(bind).With("a", value.Array(lists["a"]...)).With("b", value.Array(lists["b"]...))
	if want := value.Array(evaluate(overLists, parameters)...).String(); err == nil && w.rows() != want {
		return fmt.Errorf("got  %s\nwant %s\nwith %s", w.rows(), want, parameters)
	}
	return err
}

// runRandomHistory applies random transactions and finally removes all documents. It checks the result after each commit.
func (w *fixture) runRandomHistory(g *generator) error {
	for range 15 {
		for range 1 + g.below(4) {
			key := g.pick("k", "k1", "k2", "m", "n")
			w.set(g.pick("a", "b"), key, g.pick("null", g.document(key), g.document(key), g.document(key)))
		}
		if err := w.compare(); err != nil {
			return err
		}
	}
	for id := range w.documents {
		w.set(id[0], id[1], "null")
	}
	return w.compare()
}

func TestCircuitsAgreeWithTheNaiveEvaluator(t *testing.T) {
	t.Parallel()
	queries, incremental := testsize.Of(250, 3000), 0
	for seed := range queries {
		g := &generator{Rand: env.Seeded(uint64(seed))}
		text := g.query()
		evaluate(strings.NewReplacer(" IN a ", " IN [] ", " IN b ", " IN [] ").Replace(text), object(bind)) // it must be valid
		w, empty := newFixture(text, nil), newFixture(text, nil)
		if w == nil {
			continue
		}
		incremental++
		if err := errors.Join(w.runRandomHistory(g), empty.compare()); err != nil {
			t.Fatalf("seed %d: %s\n%v", seed, text, err)
		}
		if w.stored.Len() != empty.stored.Len() {
			t.Fatalf("seed %d: %s leaves %d cells without documents, want %d", seed, text, w.stored.Len(), empty.stored.Len())
		}
	}
	if t.Logf("%d of %d queries are incremental", incremental, queries); incremental*100 < queries*60 {
		t.Error("want at least 60 %")
	}
}

// staleScans injects a bug: a join sees only the matching rows of earlier commits.
type staleScans struct {
	aggregate.Cells
	stored *state.Memory
}

func (s staleScans) Scan(from, to []byte, visit func(key, value []byte) bool) {
	_ = s.stored.Scan(from, to, false, visit) // memory does not fail
}

// emptyScans injects a bug: a top-k operator never finds its next candidate.
type emptyScans struct{ aggregate.Cells }

func (emptyScans) Scan(_, _ []byte, _ func(key, value []byte) bool) {}

// The random histories detect bugs that are injected on purpose.
func TestMutantsFail(t *testing.T) {
	t.Parallel()
	for _, m := range []struct {
		name, text string
		wrap       func(*fixture) aggregate.Cells
	}{
		{"a join that drops the product of two changes", "FOR l IN a FOR r IN b FILTER l.x == r.x RETURN [l.y, r.y]",
			func(w *fixture) aggregate.Cells { return staleScans{w.table, &w.stored} }},
		{"top-k not refilled", "FOR d IN a SORT d.y LIMIT 2 RETURN d", func(w *fixture) aggregate.Cells { return emptyScans{w.table} }},
	} {
		if err := newFixture(m.text, nil).runRandomHistory(&generator{Rand: env.Seeded(1)}); err != nil {
			t.Errorf("without the mutant %q: %v", m.name, err)
		}
		if newFixture(m.text, m.wrap).runRandomHistory(&generator{Rand: env.Seeded(1)}) == nil {
			t.Errorf("the mutant %q survives", m.name)
		}
	}
}

// Values such as 1.5 and 1.50 compare equal but are written differently. The result must use the form of a row that still exists.
func TestEqualValuesKeepTheSpellingOfAPresentRow(t *testing.T) {
	t.Parallel()
	w := newFixture("FOR d IN a COLLECT x = d.x AGGREGATE least = MIN(d.x) RETURN [x, least]", nil)
	for i, x := range []string{`{"n":null}`, `{}`, `{"m":null}`, `1.50`, `1.5`} {
		w.set("a", fmt.Sprint(i), `{"x":`+x+`}`)
		w.set("a", fmt.Sprint(i-1), "null")
		if err := w.compare(); err != nil {
			t.Error(err)
		}
	}
}

func TestFailureIsRetractedWithItsDocument(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"FOR d IN a FOR i IN d.x RETURN i", "FOR d IN a LIMIT 5 FOR i IN d.x RETURN i",
		"FOR d IN a FOR i IN 1..(d.x == 7 ? 1e12 : 1) RETURN i"} {
		w := newFixture(text, nil)
		w.set("a", "bad", `{"x":7}`)
		w.set("a", "good", `{"x":[1]}`)
		if err := w.commit(); err != nil || w.failures != 1 || w.rows() != "[1]" {
			t.Errorf("%s: %s with %d failures, %v", text, w.rows(), w.failures, err)
		}
		w.set("a", "bad", "null")
		if err := w.compare(); err != nil || w.failures != 0 {
			t.Errorf("%s: %d failures are left, %v", text, w.failures, err)
		}
	}
}

// countedCells counts the cells that scans visit.
type countedCells struct {
	aggregate.Cells
	visited *int
}

func (c countedCells) Scan(from, to []byte, visit func(key, value []byte) bool) {
	c.Cells.Scan(from, to, func(key, value []byte) bool { *c.visited++; return visit(key, value) })
}

func TestAWriteTouchesFewCells(t *testing.T) {
	t.Parallel()
	visited := 0
	w := newFixture("FOR l IN a FOR r IN b FILTER l.x == r.x SORT l.y LIMIT 500 COLLECT AGGREGATE n = COUNT(), least = MIN(l.y) RETURN [n, least]",
		func(w *fixture) aggregate.Cells { return countedCells{w.table, &visited} })
	for i := range 1000 {
		w.set("a", fmt.Sprint(i), fmt.Sprintf(`{"y":%d}`, i))
	}
	w.set("b", "partner of all", "{}")
	if err := w.compare(); err != nil {
		t.Fatal(err)
	}
	if w.set("a", "0", `{"y":0,"unused":1}`); w.table.DirtyBytes() != 0 {
		t.Error("an unused field changes cells")
	}
	visited = 0
	w.set("a", "0", `{"y":5000}`)
	dirty := len(w.table.Changes().Cells)
	if err := w.compare(); err != nil || visited > 10 || dirty > 10 {
		t.Errorf("a write visits %d cells and changes %d, %v", visited, dirty, err)
	}
}

const sampleQuery = "FOR l IN a FOR r IN a FILTER l.x == r.x COLLECT x = l.x AGGREGATE s = SUM(l.y), m = MAX(r.y) LIMIT 1 RETURN [x, s, m]"

func sample() (w *fixture, cells []state.Cell) {
	w = newFixture(sampleQuery, nil)
	w.set("a", "k", `{"x":"a","y":0.5}`)
	return w, must(w.table, w.circuit.Flush()).Changes().Cells
}

// Cells are stored on disk and read by later versions. If this test fails, raise circuit.Version.
func TestLayoutOfCells(t *testing.T) {
	t.Parallel()
	_, cells := sample()
	got := fmt.Sprintln(circuit.Version)
	for _, cell := range cells {
		got += fmt.Sprintf("%+q %+q\n", cell.Key, cell.Value)
	}
	if want := string(must(os.ReadFile("testdata/cells.txt"))); got != want {
		t.Errorf("the cells are\n%s", got)
	}
}

func FuzzDamagedCells(f *testing.F) {
	_, cells := sample()
	for i, cell := range cells {
		f.Add(uint(i), cell.Value[:len(cell.Value)/2])
	}
	f.Fuzz(func(t *testing.T, which uint, damaged []byte) {
		w, _ := sample()
		w.table.Put(cells[which%uint(len(cells))].Key, damaged)
		w.set("a", "m", `{"x":"a","y":2}`)
		w.set("a", "k", "null")
		if err := w.commit(); err != nil && !errors.Is(err, circuit.ErrDamaged) && !strings.Contains(err.Error(), "does not fit") {
			t.Error(err)
		}
	})
}
