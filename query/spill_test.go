package query_test

import (
	"context"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/exec/spill"
	"github.com/selvedge-db/selvedge/value"
)

const (
	spillMemory = 2 << 20
	// largeSort sorts and returns three times spillMemory.
	largeSort = "FOR d IN c SORT -d.n RETURN d"
	largeRows = 300
	// fittingSort spills if it can, but also fits into spillMemory.
	fittingSort = "FOR d IN c FILTER d.n < 70 SORT -d.n RETURN LENGTH(d)"
)

func newSpillBed(t *testing.T, quota int64) (*bed, spill.Config) {
	b := newBed(t, query.Limits{})
	text := value.Member{Name: "text", Value: value.String(strings.Repeat("x", 3*spillMemory/largeRows))}
	for i := range int64(largeRows) {
		if err := b.data.Put("c", value.Object(text, value.Member{Name: "_key", Value: value.String(fmt.Sprint("k", i))}, value.Member{Name: "n", Value: value.Int(i)})); err != nil {
			t.Fatal(err)
		}
	}
	folder := &spool.Folder{Path: t.TempDir()}
	b.engine = query.New(query.Config{Clock: env.RealClock(), SpillFolder: folder, Limits: query.Limits{Memory: spillMemory, Spill: quota}})
	return b, spill.Config{Folder: folder, Owner: "t", Quota: quota}
}

func (b *bed) paged(text string, stream bool) query.Request {
	r := b.request(text)
	r.Tenant, r.Paged, r.Options.Stream = "t", true, stream
	return r
}

func hasFiles(c spill.Config) bool { return !(&spill.Space{Config: c}).Available(c.Quota) }

func TestResultLargerThanMemory(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 32<<20)
	for _, stream := range []bool{false, true} {
		x, left := b.start(b.paged(largeSort, stream)), largeRows
		for more := true; more; {
			text, _, hasMore, err := x.Next(t.Context(), []byte("["), []int{7, 256}[left%2])
			if more = hasMore; err != nil {
				t.Fatal(err)
			}
			for _, row := range value.Lazy(append(text, ']')).Items() {
				if left--; !strings.Contains(row.String(), fmt.Sprintf(`"n":%d,`, left)) {
					t.Fatalf("got %.80s, want row %d", row, left)
				}
			}
		}
		if stats := x.Stats(); left != 0 || stats.SpilledBytes < 3*spillMemory || hasFiles(space) {
			t.Errorf("stream %v: %d rows are missing, files left %v, %+v", stream, left, hasFiles(space), stats)
		}
	}
	whole, unowned := b.paged(largeSort, false), b.paged(largeSort, false)
	whole.Paged, unowned.Tenant = false, ""
	b.refused(whole, query.NumberResource)
	b.refused(unowned, query.NumberResource)
}

func TestSpilledFilesEndWithTheCursor(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 32<<20)
	kill := func(x *query.Execution) error { return b.engine.Kill("f", x.ID()) }
	for i, end := range []func(*query.Execution) error{(*query.Execution).Close, (*query.Execution).Close, kill} {
		x := b.start(b.paged(largeSort, i > 0))
		if err := x.Prefetch(t.Context(), 1); err != nil || !hasFiles(space) {
			t.Fatalf("case %d has not spilled: %v", i, err)
		}
		if err := end(x); err != nil || hasFiles(space) {
			t.Errorf("case %d leaves files: %v", i, err)
		}
	}
}

func TestSpillQuota(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 4*spillMemory)
	r := b.paged(largeSort, true)
	other := r
	other.Tenant = "other"
	first := b.start(r)
	for _, x := range []*query.Execution{first, b.start(other)} {
		if err := x.Prefetch(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	if e := b.refused(r, query.NumberResource); !strings.Contains(e.Message, "limits.query.spill") {
		t.Error(e)
	}
	if _ = first.Close(); hasFiles(space) {
		t.Error("the refused query has left files")
	}

	space.Folder.Reserve = math.MaxInt64 / 2
	if e := b.refused(r, query.NumberResource); !strings.Contains(e.Message, "free space") {
		t.Error(e)
	}
	b.rows(b.paged(fittingSort, false))
}

// What a function makes for one row must not count for the rest of the query.
func TestTransientValuesDoNotAddUp(t *testing.T) {
	t.Parallel()
	b, _ := newSpillBed(t, 32<<20)
	b.want(b.request("FOR d IN c FILTER REPEAT(d.text, 2) == 'y' RETURN d.n"), "[]")
}

func TestQueryThatFitsNeedsNoQuota(t *testing.T) {
	t.Parallel()
	b, _ := newSpillBed(t, spillMemory*6/10) // enough for the first run only
	b.rows(b.paged(fittingSort, false))
}

func TestSortOfMixedSizesWastesNoMemory(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{Memory: 16 << 20}).fill(1, 132_000)
	b.want(b.request("FOR d IN c FOR i IN 1..180 LET s = NOOPT(i % 2 ? d.text : '') SORT -i FILTER NOOPT(s) == 'y' RETURN i"), "[]")
}

// An export reads values.
func TestStreamOfValuesLargerThanMemory(t *testing.T) {
	t.Parallel()
	b, _ := newSpillBed(t, 32<<20)
	x := b.start(b.paged(largeSort, true))
	for left := largeRows; left > 0; {
		rows, _, err := x.Values(t.Context(), 256)
		if err != nil || len(rows) == 0 {
			t.Fatalf("%d rows are missing: %v", left, err)
		}
		left -= len(rows)
	}
}

func TestFailedQueriesLeaveNoFiles(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 32<<20)
	r := b.paged("FOR d IN c SORT -d.n RETURN d.n > 50 ? d : FAIL('late')", false)
	if _, err := b.engine.Start(t.Context(), r); err == nil || !strings.Contains(err.Error(), "late") || hasFiles(space) {
		t.Errorf("while the sort and the result are on disk: %v, files left %v", err, hasFiles(space))
	}
	ctx, cancel := context.WithCancel(t.Context())
	x := b.start(b.paged(largeSort, true))
	err := x.Prefetch(ctx, 1)
	cancel()
	for more := err == nil; more; {
		_, _, more, err = x.Next(ctx, nil, largeRows)
	}
	if err == nil || x.Stats().SpilledBytes == 0 || hasFiles(space) {
		t.Errorf("cancelled: %v, files left %v", err, hasFiles(space))
	}
}

func TestListsShowSpilledBytes(t *testing.T) {
	t.Parallel()
	b, _ := newSpillBed(t, 32<<20)
	err := b.start(b.paged(largeSort, true)).Prefetch(t.Context(), 1)
	if list := b.engine.Running("f"); err != nil || len(list) != 1 || list[0].Spilled < 3*spillMemory {
		t.Errorf("%+v, %v", list, err)
	}
}
