package fabric

import (
	"cmp"
	"context"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

// seriesKind implements the operations of a collection (collectionKind) for time series, whose rows are timestamped points. A commit
// stores its points as one batch (points.ArrivalKey), and background compaction later merges the batches into compressed chunks. Storage
// keys contain a hash of the series' declaration, called its layout, and one collection can have points under several layouts.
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

// checkSupports explains why a time series lacks a capability of document collections.
func (seriesKind) checkSupports(coll *CollectionSpec, f capability) error {
	switch f {
	case ofSchema:
		return failure(SchemaInvalid, "%s is a time series: its declaration defines the fields of its points, so it cannot have a schema", coll.Name).in(coll.Name, "")
	case ofDeclarations:
		return failure(BadArgument, "the fields of a time series cannot be declared: if two points have the same series and time, the later write wins").in(coll.Name, "")
	case ofIndexes:
		return failure(BadArgument, "%s is a time series: its points are found by series and time, and have no other indexes", coll.Name).in(coll.Name, "")
	case ofConstraints:
		return failure(BadArgument, "a time series has no strong documents and no invariants: its points never conflict").in(coll.Name, "")
	case ofTruncation:
		return failure(BadArgument, "%s is a time series, which cannot be truncated within a transaction", coll.Name).in(coll.Name, "")
	case ofEvents:
		return failure(BadArgument, "%s is a time series, which does not publish its points: publish them to a stream in the transaction that writes them", coll.Name).in(coll.Name, "")
	}
	return failure(BadArgument, "%s is a time series, whose points cannot be referred to", coll.Name).in(coll.Name, "")
}

// upkeep runs one round of background maintenance, such as compaction.
func (seriesKind) upkeep(c *Core, wallMs int64) (bool, error) { return c.keepPoints(wallMs) }

// prepare adds a document to the transaction as a point. If the collection is geo-partitioned, placementCheck refuses a point that may
// not be stored in this partition.
func (seriesKind) prepare(c *Core, p *Prepared, collection *schema.Collection, w Write, position int) *Error {
	if err := pointWrite(collection, &w); err != nil {
		return err
	}
	if err := (placementCheck{c, p, collection}).point(w.Document); err != nil {
		return err
	}
	g := c.gathering(p, collection) // the transaction's buffer of points for this collection
	if bad := g.AddDocument(position, w.Document); bad != nil {
		return invalidPoint(collection, bad)
	}
	p.results = append(p.results, pendingResult{doc: g.doc, op: w.Op, created: true})
	return nil
}

// writeTx adds a point to an interactive transaction. Later reads of the transaction see it.
func (seriesKind) writeTx(t *Tx, collection *schema.Collection, w Write) (TxWritten, error) {
	if err := pointWrite(collection, &w); err != nil {
		return TxWritten{}, err
	}
	if err := (placementCheck{t.core, &t.state, collection}).point(w.Document); err != nil {
		return TxWritten{}, err
	}
	if len(t.written)+len(t.points) >= t.core.limits.Writes {
		return TxWritten{}, tooLarge(TransactionLimit, "the transaction writes more than %d documents: write them in parts", t.core.limits.Writes)
	}
	table := t.core.table(collection)
	g := table.Gather() // a new buffer of points
	if bad := g.AddDocument(-1, w.Document); bad != nil {
		return TxWritten{}, invalidPoint(collection, bad)
	}
	data := g.Encode()
	if t.Bytes()+len(data) > t.limit {
		return TxWritten{}, tooLarge(TransactionLimit, "the transaction exceeds its limit of %d bytes", t.limit)
	}
	key, _ := points.ArrivalKey(t.core.keys, collection.Number, table.Layout, t.pending, len(t.points))
	t.reader.Set(key, data)
	t.points = append(t.points, w)
	return TxWritten{New: &Document{Collection: collection.Name, Text: value.AppendJSON(nil, w.Document)}}, nil
}

func (seriesKind) checkKeyed(coll *schema.Collection, key string) error { return noKeys(coll, key) }

func (seriesKind) estimate(v *View, coll *schema.Collection) (int64, error) {
	return v.core.table(coll).Kept(v.reader) // a stored count, which omits the most recent points
}

// truncate removes the points of a collection, except those committed after stamp, the timestamp of the truncation. It collects
// key ranges in m.cleared, which are deleted just before out is committed.
func (seriesKind) truncate(m *truncationMerge) error {
	c, collection, stamp, out := m.core, m.coll, m.entry.Stamp, &m.out
	if stamp.Less(c.truncated[collection.Number]) {
		return nil // a later one has removed more. If it is in the open group, the reads below would bring back some of that
	}
	if c.upkeep.pointsMoved { // the open group commit has rewritten chunks, which the reads below would miss
		return failure(Failed, "points of this group were just merged: try again")
	}
	c.upkeep.pointsTurn++ // invalidates the planned maintenance of time series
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
		layouts = append(layouts, table.Layout) // its points may all be in the group commit that is not written yet
	}
	for _, hash := range layouts {
		m.cleared = append(m.cleared, points.Cleared(c.keys, collection.Number, hash, stamp)...)
	}
	return nil
}

// count returns the exact number of visible points.
func (seriesKind) count(v *View, c *schema.Collection) (int64, error) {
	p, err := v.Points(c)
	if err != nil {
		return 0, err
	}
	return p.Count()
}

// each visits points as documents without a key, series by series, in order of time. It ignores the start key and the direction.
func (seriesKind) each(v *View, c *schema.Collection, _ string, _ bool, visit func(Document) bool) error {
	p, err := v.Points(c)
	if err != nil {
		return err
	}
	return p.EachText(func(text []byte) bool { return visit(Document{Collection: c.Name, Text: text}) })
}

// digest hashes the points that are visible in the read snapshot v, so that replicas can be compared. It ignores commit timestamps,
// because compaction discards them.
func (k seriesKind) digest(_ context.Context, v *View, c *schema.Collection) (uint64, error) {
	if c.Series == nil {
		return 0, nil
	}
	p, err := v.Points(c)
	if err != nil {
		return 0, err
	}
	// A geo-partition (region) deletes a person's points when that person's data is erased or moved to another region. Locations do so at
	// different times, so the hash omits those points.
	var omit points.Selector
	records := subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	if v.core.region != "" {
		// This omits points with an unclear bare key too, because another location may have deleted them while the key was clear.
		omit = seriesSelector(region.SubjectOfMessage, v.core.region, c, func(key string) bool { return isErasedOrMoved(records.stateOfKey(key)) }, records.isErasedKey)
	}
	sum, counted, err := p.DigestWithout(c.StoredName(), omit)
	if err = cmp.Or(err, records.err); err != nil {
		return 0, fmt.Errorf("digest of the points of %s: %w", c.Name, err)
	}
	stored, err := k.count(v, c)
	if err == nil && stored != counted {
		// As with documents, a wrong count must change the digest.
		sum += xxhash.Sum64String(fmt.Sprintf("count of the points of %s is %d", c.StoredName(), stored))
	}
	return sum, err
}

func (seriesKind) drop(c *Core, dropped *schema.Collection, _ *sequencer.Prepared) {
	c.deleteSpace(c.keys.PointSpace(dropped.Number))
}

// spaces returns the key prefixes of the collection's data.
func (seriesKind) spaces(keys layout.Keys, coll *schema.Collection) [][]byte {
	return [][]byte{keys.PointSpace(coll.Number)}
}
