package query_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// newGeoBed returns a test fixture whose collection places has 100 documents at one position, each with padding extra bytes.
func newGeoBed(t *testing.T, padding int) *bed {
	t.Helper()
	b := newBed(t, query.Limits{})
	b.data.Create(rows.Collection{Name: "places", Indexes: []*rows.Index{
		{Name: "byAt", Type: rows.Geo, Fields: memory.Fields("at"), GeoJSON: true},
		{Name: "byTo", Type: rows.Geo, Fields: memory.Fields("to"), GeoJSON: true},
		{Name: "byN", Type: rows.Persistent, Fields: memory.Fields("n")},
		{Name: "byText", Type: rows.Fulltext, Fields: memory.Fields("text")},
	}})
	b.want(b.request("FOR n IN 1..100 INSERT {n, at: [0, 0], to: [0, 0], text: 'word', pad: '"+strings.Repeat("x", padding)+"'} INTO places"), "[]")
	return b
}

// wrappingStore wraps each snapshot of a store.
type wrappingStore struct {
	rows.Store
	wrap func(rows.Snapshot) rows.Snapshot
}

func (s wrappingStore) Snapshot(ctx context.Context) (rows.Snapshot, error) {
	in, err := s.Store.Snapshot(ctx)
	return s.wrap(in), err
}

// partialSnapshot reports that some documents of every collection are hidden from the caller, as under row-level permissions.
type partialSnapshot struct{ rows.Snapshot }

func (partialSnapshot) SeesAll(*rows.Collection) bool                  { return false }
func (partialSnapshot) Shape() string                                  { return "partial" }
func (partialSnapshot) Parameters() value.Value                        { return value.Object() }
func (partialSnapshot) Conditions(*rows.Collection) [][]predicate.Part { return nil }

func TestAccessToCollectionsNamedByStrings(t *testing.T) {
	t.Parallel()
	b := newGeoBed(t, 0)
	for _, call := range []string{"NEAR('places', 0, 0, 5)", "WITHIN('places', 0, 0, 5)", "FULLTEXT(LOWER('PLACES'), 'text', 'word')"} {
		r := b.request("FOR d IN " + call + " RETURN d.n")
		var reads []string
		r.Reads = func(names []string) error { reads = names; return nil }
		if b.rows(r); fmt.Sprint(reads) != "[places]" {
			t.Errorf("%s reports the reads %v", call, reads)
		}
		r.Access = func(string, bool) error { return errForbidden }
		if _, err := b.engine.Start(t.Context(), r); !errors.Is(err, errForbidden) {
			t.Errorf("%s without access: %v", call, err)
		}
		r.Access, r.Store = nil, wrappingStore{b.data, func(in rows.Snapshot) rows.Snapshot { return partialSnapshot{in} }}
		e, err := b.engine.Explain(t.Context(), r, false)
		if err != nil {
			t.Fatal(err)
		}
		if cost, ok := e.Plans[0].Get("estimatedCost"); !ok || cost.Float64() != 0 {
			t.Errorf("%s shows the estimate %v for hidden documents", call, cost)
		}
	}
}

func TestDistanceZeroIsAboveNull(t *testing.T) {
	t.Parallel()
	b := newGeoBed(t, 0)
	for _, rest := range []string{"SORT m LIMIT 1", "FILTER m < 10 LIMIT 1"} {
		r := b.request("FOR d IN places LET m = GEO_DISTANCE(d.at, [0, 0]) FILTER m > @last " + rest + " RETURN m")
		for last, want := range map[string]string{"null": "[0]", "false": "[0]", "0": "[]"} {
			r.Bind = parsed(t, `{"last":`+last+`}`)
			b.want(r, want)
		}
	}
}

// countingSnapshot counts reads by key.
type countingSnapshot struct {
	rows.Snapshot
	gets *int
}

func (s countingSnapshot) Get(c *rows.Collection, key string) (rows.Row, bool, error) {
	*s.gets++
	return s.Snapshot.Get(c, key)
}

// NEAR must bound the memory that it uses for documents at equal distances. It reads a document once if it retains it and twice
// otherwise, so the read count shows how many were retained.
func TestNearestRetainsFewTiedDocuments(t *testing.T) {
	t.Parallel()
	for _, padding := range []int{0, 30_000} {
		b, gets := newGeoBed(t, padding), 0
		r := b.request("RETURN SUM(FOR d IN NEAR(places, 0, 0, 100) RETURN d.n)")
		r.Store = wrappingStore{b.data, func(in rows.Snapshot) rows.Snapshot { return countingSnapshot{in, &gets} }}
		b.want(r, "[5050]")
		if retained := 200 - gets; retained*padding > 1<<20 || padding == 0 && retained != 100 {
			t.Errorf("%d documents with %d bytes of padding were retained", retained, padding)
		}
	}
}

func TestGeoSearchesFollowIndexHints(t *testing.T) {
	t.Parallel()
	b := newGeoBed(t, 0)
	const near, force = "GEO_DISTANCE(d.at, [0, 0]) < 10", ", forceIndexHint: true"
	for _, c := range []struct {
		hint, filter, index string
		warnings            int
	}{
		{"'byN'", near + " && d.n > 0", "byN", 0},
		{"'byN'" + force, near + " && d.n > 0", "byN", 0},
		{"'primary'" + force, near + " && d._key > ''", "primary", 0},
		{"'byTo'", near + " && GEO_DISTANCE(d.to, [0, 0]) < 10", "byTo", 0},
		{"'byAt'" + force, "GEO_DISTANCE(d.at, [0, 0]) >= 0", "byAt", 0},
		{"['byN', 'byAt']" + force, near + " && d.n > 0", "byAt", 0},
		{"'byN'", near, "byAt", 0},
		{"'byN'" + force, near, "byAt", 1},
	} {
		r := b.request("FOR d IN places OPTIONS {indexHint: " + c.hint + "} FILTER " + c.filter + " COLLECT WITH COUNT INTO n RETURN n")
		e, err := b.engine.Explain(t.Context(), r, false)
		if err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		if !strings.Contains(e.Text, c.index) || len(e.Warnings) != c.warnings {
			t.Errorf("want %+v, got\n%s", c, e.Text)
		}
		b.want(r, "[100]")
	}
}
