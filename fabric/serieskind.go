package fabric

import (
	"context"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

// seriesKind is the kind of time series.
type seriesKind struct{}

func (seriesKind) declare(spec *CollectionSpec) error {
	if _, err := series.ParseDeclaration(spec.Series.Value()); err != nil {
		return failure(BadArgument, "%v", err).in(spec.Name, "").from(err)
	}
	if spec.Type != DocumentCollection || spec.Model != "DOC" || spec.Expires {
		return failure(BadArgument, "a time series is a collection of its own kind: of type 2, and neither edges nor key-values").in(spec.Name, "")
	}
	return nil
}

func (seriesKind) lacks(in *CollectionSpec, f feature) error {
	switch f {
	case ofSchema:
		return failure(SchemaInvalid, "%s is a time series: its declaration says what points are like, and it has no schema besides", in.Name).in(in.Name, "")
	case ofDeclarations:
		return failure(BadArgument, "the fields of a time series cannot be declared: of two points with one series and time the later one holds").in(in.Name, "")
	case ofIndexes:
		return failure(BadArgument, "%s is a time series: its points are found by series and time, and have no other indexes", in.Name).in(in.Name, "")
	case ofPromises:
		return failure(BadArgument, "a time series has no strong documents and no invariants: its points never conflict").in(in.Name, "")
	case ofTruncation:
		return failure(BadArgument, "%s is a time series, which cannot be truncated within a transaction", in.Name).in(in.Name, "")
	case ofEvents:
		return failure(BadArgument, "%s is a time series, which does not publish its points: publish them to a stream in the transaction that writes them", in.Name).in(in.Name, "")
	}
	return failure(BadArgument, "%s is a time series, whose points cannot be referred to", in.Name).in(in.Name, "")
}

func (seriesKind) keepUp(c *Core, wallMs int64) (bool, error) { return c.keepPoints(wallMs) }

// prepare takes a document as a point.
func (seriesKind) prepare(c *Core, p *Prepared, collection *schema.Collection, w Write, place int) *Error {
	if err := pointWrite(collection, &w); err != nil {
		return err
	}
	g := c.gathering(p, collection)
	if bad := g.AddDocument(place, w.Document); bad != nil {
		return invalidPoint(collection, bad)
	}
	p.results = append(p.results, pendingResult{doc: g.doc, op: w.Op, created: true})
	return nil
}

// writeTx takes a point into an interactive transaction, which reads it from then on.
func (seriesKind) writeTx(t *Tx, collection *schema.Collection, w Write) (TxWritten, error) {
	if err := pointWrite(collection, &w); err != nil {
		return TxWritten{}, err
	}
	if len(t.written)+len(t.points) >= t.core.limits.Writes {
		return TxWritten{}, failure(TooLarge, "the transaction writes more than %d documents: write them in parts", t.core.limits.Writes)
	}
	table := t.core.table(collection)
	g := table.Gather()
	if bad := g.AddDocument(-1, w.Document); bad != nil {
		return TxWritten{}, invalidPoint(collection, bad)
	}
	data := g.Encode()
	if t.Bytes()+len(data) > t.limit {
		return TxWritten{}, failure(TooLarge, "the transaction takes more than the %d bytes that it may", t.limit)
	}
	key, _ := points.ArrivalKey(t.core.keys, collection.Number, table.Layout, t.pending, len(t.points))
	t.reader.Set(key, data)
	t.points = append(t.points, w)
	return TxWritten{New: &Document{Collection: collection.Name, Text: value.AppendJSON(nil, w.Document)}}, nil
}

func (seriesKind) keyed(in *schema.Collection, key string) error { return noKeys(in, key) }

func (seriesKind) estimate(v *View, in *schema.Collection) (int64, error) {
	return v.core.table(in).Kept(v.reader) // those that arrived just now are not in it
}

// truncate removes the points of a collection, but for those with later stamps. What it deletes is deleted just
// before out is sequenced (clear).
func (seriesKind) truncate(m *merging, collection *schema.Collection, stamp clock.Stamp, _ clock.Vector, out *sequencer.Prepared) error {
	c := m.core
	if c.upkeep.pointsMoved {
		return failure(Failed, "points of this group were just merged: try again")
	}
	c.upkeep.pointsTurn++
	layouts, err := points.Layouts(c.db, c.keys, collection.Number)
	if err != nil {
		return err
	}
	if collection.Series == nil && len(layouts) == 0 {
		return nil
	}
	if collection.Series != nil {
		table := c.table(collection)
		r, err := table.Truncate(c.db, stamp)
		if err != nil {
			return err
		}
		out.Puts = append(out.Puts, r.Puts...)
		layouts = append(layouts, table.Layout) // its points may all be in the open group
	}
	for _, hash := range layouts {
		m.cleared = append(m.cleared, points.Cleared(c.keys, collection.Number, hash, stamp)...)
	}
	return nil
}

// count is the exact number of points that show.
func (seriesKind) count(v *View, c *schema.Collection) (int64, error) {
	p, err := v.Points(c)
	if err != nil {
		return 0, err
	}
	return p.Count()
}

// each visits points as documents without a key, series by series, in order of time, from the last on when reverse.
func (seriesKind) each(v *View, c *schema.Collection, _ string, _ bool, visit func(Document) bool) error {
	p, err := v.Points(c)
	if err != nil {
		return err
	}
	return p.EachText(func(text []byte) bool { return visit(Document{Collection: c.Name, Text: text}) })
}

// digest adds up the points of a collection, as they show at the time. Stamps do not count: points lose them.
func (k seriesKind) digest(_ context.Context, v *View, c *schema.Collection) (uint64, error) {
	if c.Series == nil {
		return 0, nil
	}
	p, err := v.Points(c)
	if err != nil {
		return 0, err
	}
	sum, counted, err := p.Digest(c.StoredName())
	if err != nil {
		return 0, fmt.Errorf("digest of the points of %s: %w", c.Name, err)
	}
	kept, err := k.count(v, c)
	if err == nil && kept != counted {
		// As with documents: a wrong count must show.
		sum += xxhash.Sum64String(fmt.Sprintf("count of the points of %s is %d", c.StoredName(), kept))
	}
	return sum, err
}

func (seriesKind) drop(c *Core, was *schema.Collection, _ *sequencer.Prepared) {
	c.deleteSpace(c.keys.PointSpace(was.Number))
}

func (seriesKind) spaces(keys layout.Keys, in *schema.Collection) [][]byte {
	return [][]byte{keys.PointSpace(in.Number)}
}
