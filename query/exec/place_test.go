package exec_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
)

// readCounter counts the documents that are read by key.
type readCounter struct {
	rows.Snapshot
	reads int
}

func (r *readCounter) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	r.reads++
	return r.Snapshot.Get(c, key)
}

// snapshotWithLines returns a snapshot with n geo-indexed lines that cross the boundary of searchArea.
func snapshotWithLines(t *testing.T, n int) *readCounter {
	t.Helper()
	d := documents(t, 0, &rows.Index{Name: "x", Type: rows.Geo, Fields: memory.Fields("g"), GeoJSON: true})
	for i := range n {
		if err := d.Put("c", parsed(t, fmt.Sprintf(`{"_key":"k%d","g":{"type":"LineString","coordinates":[[1,1],[6,4]]}}`, i))); err != nil {
			t.Fatal(err)
		}
	}
	return &readCounter{Snapshot: snapshot(t, d)}
}

const searchArea = `GEO_POLYGON([[0,0],[5,0],[5,5],[0,5],[0,0]])`

func TestShapeSearchReadsOnce(t *testing.T) {
	t.Parallel()
	for function, want := range map[string]int{"GEO_INTERSECTS": 10, "GEO_CONTAINS": 0} {
		s := snapshotWithLines(t, 10)
		p := compiled(t, s, "FOR d IN c FILTER "+function+"("+searchArea+", d.g) RETURN d._key", false)
		if got := all(t, p, exec.Config{Snapshot: s}); len(got) != want || s.reads != 10 {
			t.Errorf("%s: %d rows from %d reads, want %d from 10", function, len(got), s.reads, want)
		}
	}
}

func TestShapeSearchStopsAtDeadline(t *testing.T) {
	t.Parallel()
	for _, query := range []string{
		"FOR d IN c FILTER GEO_CONTAINS(" + searchArea + ", d.g) RETURN d._key",
		"RETURN WITHIN_RECTANGLE(c, 0, 0, 5, 5)",
	} {
		s := snapshotWithLines(t, 10)
		clock := func() time.Duration { return time.Duration(s.reads) }
		r := compiled(t, s, query, false).Start(exec.Config{Snapshot: s, Clock: clock, Deadline: 2})
		if _, _, err := r.Values(t.Context(), 100); !errors.Is(err, exec.ErrRuntime) || s.reads >= 10 {
			t.Errorf("%s: %v after %d reads", query, err, s.reads)
		}
		r.Close()
	}
}
