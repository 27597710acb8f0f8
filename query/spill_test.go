package query_test

import (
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
	return b, spill.Config{Folder: folder, Quota: quota}
}

func (b *bed) paged(text string, stream bool) query.Request {
	r := b.request(text)
	r.Paged, r.Options.Stream = true, stream
	return r
}

func hasFiles(c spill.Config) bool { return !(&spill.Space{Config: c}).Available(c.Quota) }

func TestResultLargerThanMemory(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 1<<30)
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
	b.refused(b.request(largeSort), query.NumberResource) // this caller would hold the whole result
}

func TestSpilledFilesEndWithTheCursor(t *testing.T) {
	t.Parallel()
	b, space := newSpillBed(t, 1<<30)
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
	b.rows(b.request("FOR d IN c FILTER d.n < 70 SORT -d.n RETURN LENGTH(d)")) // it would spill, but fits
}

// What a function makes for one row must not count for the rest of the query.
func TestTransientValuesDoNotAddUp(t *testing.T) {
	t.Parallel()
	b, _ := newSpillBed(t, 1<<30)
	b.want(b.request("FOR d IN c FILTER REPEAT(d.text, 2) == 'y' RETURN d.n"), "[]")
}
