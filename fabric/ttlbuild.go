package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// A new ttl index applies at once, because readers compute a document's expiry from its content. The expiry entries, by which upkeep
// finds expired documents and a count leaves them out, are written by the build of the index. Until it is ready, a count reads the documents.

// buildsExpiry reports whether some documents of a collection may lack their expiry entry.
func buildsExpiry(coll *schema.Collection) bool {
	return slices.ContainsFunc(coll.Indexes, func(x schema.Index) bool { return x.Type == schema.TTL && !x.Ready })
}

// buildsReplicatedExpiry reports whether a snapshot may lack expiry entries, which an older version would never add.
func buildsReplicatedExpiry(s *schema.Schema) bool {
	return slices.ContainsFunc(s.WithUpkeep(), func(coll *schema.Collection) bool { return !coll.Local && buildsExpiry(coll) })
}

// defersExpiry reports whether a change of the expiry rule is left to the build of an index. It must only add ttl indexes, so that no
// expired document returns.
func defersExpiry(c *Core, was, now *schema.Collection) (bool, error) {
	isDropped := func(x schema.Index) bool {
		return x.Type == schema.TTL && !slices.ContainsFunc(now.Indexes, func(y schema.Index) bool { return y.Number == x.Number })
	}
	isFilledAtOnce := func(x schema.Index) bool { return x.Type == schema.TTL && x.Unique && !x.Ready }
	if was.Expires != now.Expires || slices.ContainsFunc(was.Indexes, isDropped) || slices.ContainsFunc(now.Indexes, isFilledAtOnce) {
		return false, nil
	}
	return defersBuild(c, now)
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
	err = v.each(coll, "", false, func(Document) bool { n++; return true })
	return n, err
}
