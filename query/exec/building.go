package exec

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/geo"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// isBuilding reports whether an index still lacks the entries of older documents. Geo and
// fulltext functions scan all documents until it is built, so an upgrade that rebuilds
// indexes changes only their speed.
func isBuilding(c *rows.Collection, x *rows.Index) bool { return slices.Contains(c.Building, x) }

// errBuilding returns the error of an operation that needs a complete index.
func errBuilding(c *rows.Collection, x *rows.Index) error {
	return &Error{Number: plan.IndexBuilding, Code: "index-building", Text: plan.BuildingText(c, x)}
}

// eachDocument visits the documents of a collection in key order, until visit returns false.
func (t *task) eachDocument(c *rows.Collection, visit func(doc *rows.Row) bool) error {
	cursor, err := t.Snapshot.Documents(c, rows.Bounds{})
	if err != nil {
		return err
	}
	for t.step() == nil && cursor.Next() { // step fails if the query must stop
		t.stats.ScannedFull++
		if !visit(cursor.Row()) {
			break
		}
	}
	err = cursor.Err()
	if closeErr := cursor.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = t.failed
	}
	return err
}

// scanMatchingKeys returns the sorted keys of the documents whose field matches. A limit of 0 returns all.
func (t *task) scanMatchingKeys(c *rows.Collection, field value.Path, matches func(v value.Value) bool, limit int) (out []string, err error) {
	extract := value.NewExtractor(field)
	err = t.eachDocument(c, func(doc *rows.Row) bool {
		if matches(extract.Extract(doc.Text, nil)[0]) {
			out = append(out, string(doc.Key))
			return t.growTransient(len(doc.Key)+slotBytes) == nil && len(out) != limit
		}
		return true
	})
	return out, err
}

// distanceScan yields documents by distance from a full scan. It replaces the nearest-neighbour search while the index is being built.
type distanceScan struct {
	x     *index
	found []keyDistance
}

type keyDistance struct {
	key    string
	metres float64
}

// byDistance scans the collection of the geo index p for the documents that meet the search conditions q, and sorts them by
// distance. x is the running index step, which receives the distance of each result.
func (t *task) byDistance(p *places, x *index, q asked) (*distanceScan, error) {
	m := &distanceScan{x: x}
	err := t.eachDocument(p.collection, func(doc *rows.Row) bool {
		shape, err := geo.FromFields(p.index.GeoJSON, p.extract.Extract(doc.Text, nil)...)
		if err != nil {
			return true // the document has no position
		}
		d, fits := q.fits(shape)
		if !fits {
			return true
		}
		m.found = append(m.found, keyDistance{string(doc.Key), d})
		return t.growTransient(len(doc.Key)+slotBytes) == nil
	})
	slices.SortFunc(m.found, func(a, b keyDistance) int { return cmp.Or(cmp.Compare(a.metres, b.metres), cmp.Compare(a.key, b.key)) })
	return m, err
}

func (m *distanceScan) next() (key, entry []byte, err error) {
	if len(m.found) == 0 {
		return nil, nil, nil
	}
	d := m.found[0]
	m.found, m.x.distance = m.found[1:], value.Float(d.metres)
	return []byte(d.key), nil, nil
}

func (m *distanceScan) close() error { return nil }
