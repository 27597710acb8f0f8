package query_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
)

func TestCachedPlansFollowParameters(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(100, 1)
	r := b.request("FOR d IN c FILTER @x == null || d.a == @x RETURN d")
	for _, c := range []struct {
		x             string
		rows, scanned int64
		cached        bool
	}{{"1", 10, 0, false}, {"null", 100, 100, false}, {"77", 0, 0, true}, {"null", 100, 100, true}, {"0", 10, 0, true}} {
		r.Bind = parsed(t, `{"x":`+c.x+`}`)
		x := b.start(r)
		if n, _ := x.Count(); n != c.rows || x.Stats().ScannedFull != c.scanned || x.Stats().PlanCached != c.cached {
			t.Errorf("want %+v, got %d rows and %+v", c, n, x.Stats())
		}
	}
	if e, err := b.engine.Explain(t.Context(), r, false); err != nil || !strings.Contains(e.Text, "assumes: @x == null is false") {
		t.Errorf("the explanation is %+v, %v", e, err)
	}
	r.Text = "FOR d IN c FILTER @x == null || d.a == @x COLLECT AGGREGATE m = MAX(d.a) RETURN m"
	b.want(r, "[0]")
	r.Text = "FOR d IN c OPTIONS {indexHint: 'byA', forceIndexHint: true} FILTER @x ? d.n > 1 : false FILTER d.a == 1 RETURN d"
	b.want(r, "[]")
}

func TestPlansOfOneTextAreBounded(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	r := b.request("RETURN SUM(FOR i IN [1, 2, 4, 8, 16] FILTER (@a || i != 1) && (@b || i != 2) && (@c || i != 4) && (@d || i != 8) && (@e || i != 16) RETURN i)")
	for i := range 64 {
		r.Bind = parsed(t, fmt.Sprintf(`{"a":%d,"b":%d,"c":%d,"d":%d,"e":%d}`, i&1, i&2, i&4, i&8, i&16))
		b.want(r, fmt.Sprintf("[%d]", i%32))
	}
	if _, hits, _ := b.engine.Plans(); hits != 0 {
		t.Errorf("%d plans outlived 31 newer ones", hits)
	}
}

func TestMinAndMaxReadOneEntryEach(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(100, 1)
	r := b.request("FOR d IN c COLLECT AGGREGATE low = MIN(d.a), high = MAX(d.a) RETURN [low, high]")
	b.want(r, "[[0,9]]")
	if s := b.start(r).Stats(); s.ScannedFull+s.ScannedIndex != 2 {
		t.Errorf("the query read %+v", s)
	}
}

// Optimizer rules must not change whether a query warns about a division by zero.
func TestShortcutsNeitherAddNorLoseWarnings(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(20, 1)
	for text, warns := range map[string]bool{
		"FOR d IN c FILTER 1 / d.a > 0 || @x == 1 RETURN 1":                                                           true,
		"FOR d IN c FILTER @x == 1 || 1 / d.a > 0 RETURN 1":                                                           false,
		"FOR d IN c COLLECT a = d.a INTO g = @x / d.a RETURN LENGTH(g)":                                               true,
		"FOR d IN c FILTER @x / d.a > 0 COLLECT AGGREGATE m = MAX(d.a) RETURN m":                                      true,
		"LET l = (FOR d IN c RETURN DISTINCT d.a) FOR i IN 1..3 FOR a IN l FILTER a >= i FILTER @x / a == i RETURN a": false,
	} {
		r := b.request(text)
		r.Bind = parsed(t, `{"x":1}`)
		if got := b.start(r).Warnings(); (len(got) > 0) != warns {
			t.Errorf("%s warns %v", text, got)
		}
	}
}

// The join key of the element 0 divides by zero, so the warnings count its evaluations: one in the first search of the array,
// and one to build the hash table.
func TestJoinHashesStoredArrayOnce(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	b.data.Create(rows.Collection{Name: "t"})
	if err := b.data.Put("t", parsed(t, `[{"_key":"a","l":[0,2,3]},{"_key":"b","l":[]},{"_key":"c","l":[1,6,4]}]`).Items()...); err != nil {
		t.Fatal(err)
	}
	r := b.request("FOR d IN t LET l = NOT_NULL(d.l, []) RETURN (FOR i IN 1..6 FOR x IN l FILTER 6 / x == i RETURN x)")
	b.want(r, "[[3,2],[],[6,1]]")
	if got := b.start(r).Warnings(); len(got) != 2 {
		t.Errorf("the key was computed %d times, want 2", len(got))
	}
}

// An array index orders the documents that share an element by key, so it cannot be used to sort by the array.
func TestArrayIndexDoesNotSortArrays(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	b.data.Create(rows.Collection{Name: "t", Indexes: []*rows.Index{{Name: "tags", Type: rows.Persistent, Fields: memory.Fields("tags[*]")}}})
	if err := b.data.Put("t", parsed(t, `[{"_key":"a","tags":[1,3]},{"_key":"b","tags":[1,2]},{"_key":"c","tags":[1,3]}]`).Items()...); err != nil {
		t.Fatal(err)
	}
	const loop = "FOR d IN t FILTER 1 IN d.tags "
	b.want(b.request(loop+"SORT d.tags RETURN d.tags"), "[[1,2],[1,3],[1,3]]")
	b.want(b.request(loop+"COLLECT tags = d.tags RETURN tags"), "[[1,2],[1,3]]")
	b.want(b.request(loop+"COLLECT AGGREGATE m = MIN(d.tags) RETURN m"), "[[1,2]]")
}

// A query's result and statistics must not change when later queries reuse its pooled exec.Run and buffer.
func TestRecycledRunsShareNothing(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(300, 20)
	var callers sync.WaitGroup
	for _, n := range []int64{1, 17, 200} {
		page := fmt.Sprintf("FOR d IN c FILTER d._key >= 'k%05d' SORT d._key LIMIT 2, %d RETURN ", n%50, n)
		want := b.rows(b.request(page + "MERGE(d, {})"))
		callers.Go(func() {
			var started []*query.Execution
			for i := range 20 {
				r := b.request(page + "d")
				r.Options.Stream = i%3 == 0
				started = append(started, b.start(r))
				b.engine.Running("")
			}
			for _, x := range started {
				text, _, _, err := x.Next(t.Context(), nil, 1000)
				if err != nil || "["+string(text)+"]" != want || x.Stats().ScannedIndex != n+2 {
					t.Errorf("%sd gives %s, %+v, %v", page, text, x.Stats(), err)
				}
			}
		})
	}
	callers.Wait()
}

// DISTINCT treats [] and [null] as equal and keeps the first, so a filter that tells them apart must run after it.
func TestFilterStaysAboveDistinct(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	b.want(b.request("FOR x IN (FOR y IN [[], [null]] RETURN DISTINCT y) FILTER LENGTH(x) == 1 RETURN x"), "[]")
}
