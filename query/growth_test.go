package query_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/query"
)

// countScanned runs a query to completion on the test fixture b, and returns the number of documents that it read in full scans.
func (b *bed) countScanned(r query.Request) int64 {
	b.Helper()
	x := b.start(r)
	if _, _, more, err := x.Next(b.Context(), nil, 1_000_000); err != nil || more {
		b.Fatalf("%s: more %v, %v", r.Text, more, err)
	}
	return x.Stats().ScannedFull
}

func TestUpsertDoesNotScanWhatItInserts(t *testing.T) {
	t.Parallel()
	for _, search := range []string{`{_key: CONCAT("new", i)}`, `{a: 100 + i}`} {
		for _, before := range []int{0, 1} {
			b := newBed(t, query.Limits{}).fill(before, 1) // the collection c starts empty, or with one document
			text := fmt.Sprintf(`FOR i IN 1..200 UPSERT %s INSERT %[1]s UPDATE {seen: true} IN c`, search)
			if n := b.countScanned(b.request(text)); n > 0 {
				t.Errorf("%s over %d documents scanned %d", text, before, n)
			}
		}
	}
}

func TestCachedPlanOfAnEmptyCollectionUsesIndexes(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{`d._key == CONCAT("k0000", i)`, `d.a == i`} {
		b := newBed(t, query.Limits{})
		r := b.request(`FOR i IN 1..1 FOR d IN c FILTER ` + filter + ` RETURN d.n`)
		b.want(r, `[]`)
		if n := b.fill(200, 1).countScanned(r); n > 0 {
			t.Errorf("%s scanned %d documents", r.Text, n)
		}
	}
}
