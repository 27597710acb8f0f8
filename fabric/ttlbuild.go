package fabric

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// A new ttl index applies at once, because readers compute a document's expiry from its content. The expiry entries, by which upkeep
// finds expired documents and a count leaves them out, are written by the build of the index. Until it is ready, a count reads the documents.
//
// The drop of a ttl index may leave another rule, for which the entries are built again. That build is stored like an index without
// entries of its own, under a name that no index can have, and its record is deleted at the end.

const expiryBuildName = "#expiry"

func expiryBuildID(coll *schema.Collection) string { return indexID(coll.Identity(), expiryBuildName) }

// buildsExpiry reports whether some documents of a collection may lack their expiry entry.
func buildsExpiry(coll *schema.Collection) bool {
	return coll.FillsExpiry || slices.ContainsFunc(coll.Indexes, func(x schema.Index) bool { return x.Type == schema.TTL && !x.Ready })
}

// defersExpiry reports whether the expiry entries of a changed rule are left to a build.
func defersExpiry(c *Core, was, now *schema.Collection) (bool, error) {
	if now.FillsExpiry || dropsTTL(was, now) {
		return now.FillsExpiry, nil
	}
	isFilledAtOnce := func(x schema.Index) bool { return x.Type == schema.TTL && x.Unique && !x.Ready }
	if was.Expires != now.Expires || !slices.ContainsFunc(now.Indexes, isPlainTTL) || slices.ContainsFunc(now.Indexes, isFilledAtOnce) {
		return false, nil
	}
	return exceedsOneRound(c, now)
}

// isPlainTTL reports whether x is a ttl index that upkeep can build by itself.
func isPlainTTL(x schema.Index) bool { return x.Type == schema.TTL && !x.Unique }

func dropsTTL(was, now *schema.Collection) bool {
	return slices.ContainsFunc(was.Indexes, func(x schema.Index) bool {
		return x.Type == schema.TTL && !slices.ContainsFunc(now.Indexes, func(y schema.Index) bool { return y.Number == x.Number })
	})
}

// restartExpiryBuild begins the build that follows the drop of a ttl index, and begins it again after any further change of the rule.
func restartExpiryBuild(c *Core, was, now *schema.Collection) error {
	if was == nil || sameExpiry(was, now) {
		return nil
	}
	if now.FillsExpiry {
		delete(c.filling, c.numbers.indexes[expiryBuildID(now)].number)
		return nil
	}
	ps := &c.promises
	mixed := ps.fabric == nil && ps.mixed || ps.fabric != nil && lastKnownLevel(ps.fabric) < feature.Repairs
	if mixed || !dropsTTL(was, now) || !now.Expiring() {
		return nil
	}
	var err error
	if now.FillsExpiry, err = exceedsOneRound(c, now); now.FillsExpiry {
		c.numbers.IndexNumber(now.Identity(), expiryBuildName, schema.TTL)
	}
	return err
}

// fillExpiry does one round of that build.
func fillExpiry(c *Core, coll *schema.Collection) error {
	space, number := c.keys.DocumentSpace(coll.Number), c.numbers.indexes[expiryBuildID(coll)].number
	from, begun := c.filling[number]
	if !begun {
		from.next = space
	}
	work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()}
	to, err := indexBuild{core: c, collection: coll, work: &work}.scan(from, layout.End(space))
	if err != nil {
		return err
	}
	if to.next != nil {
		c.filling[number] = to
		return c.quietly(&work)
	}
	c.endIndex(coll, expiryBuildName, false, &work)
	if err := c.quietly(&work); err != nil {
		return err
	}
	return reloadCollection(c, coll)
}

// finishExpiryBuild runs upkeep until a collection has all its expiry entries, so that the drop of a ttl index need not read all
// documents under the sequencing lock. It gives up if upkeep has nothing to do.
func finishExpiryBuild(ctx context.Context, f *Fabric, collection uint32) {
	isUnfinished := func(x schema.Index) bool { return isPlainTTL(x) && !x.Ready }
	for ctx.Err() == nil && f.Failure() == nil && f.pipeline.gate.closed() == nil {
		coll, ok := f.Schema().Numbered(collection)
		if !ok || !coll.FillsExpiry && !slices.ContainsFunc(coll.Indexes, isUnfinished) || !f.upkeepRound(false) {
			return
		}
	}
}

// addExpiry adds the expiry entry of a document, unless its expiry was reported already.
func (b indexBuild) addExpiry(dkey, record []byte) error {
	if !isShown(record) {
		return nil
	}
	c, key := b.core, string(dkey[documentKeyOffset:])
	at := index.ExpiresAt(b.collection, value.Lazy(codec.RecordText(record)))
	if at == index.Never {
		return nil
	}
	expired := c.keys.Expiry(layout.Expired, b.collection.Number, at, key)
	if _, reported := c.overlay[string(expired)]; reported {
		return nil
	}
	if _, reported, err := c.db.Get(expired); reported || err != nil {
		return err
	}
	b.work.Puts = append(b.work.Puts, sequencer.Put{Key: c.keys.Expiry(layout.Expiring, b.collection.Number, at, key)})
	return nil
}

func countByScan(v *View, coll *schema.Collection) (n int64, err error) {
	err = v.eachUnexpired(coll, "", false, func(Document) bool { n++; return true })
	return n, err
}
