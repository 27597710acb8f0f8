package fabric

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Digest computes a checksum with which to detect that replicas have diverged. Two digests are comparable if they cover the same
// writes (Digest.Vector) and use the same time at, which decides what counts as expired. Zero selects Fabric.Watermark, the time up to
// which the writes of all locations are applied here. Digest reads everything, and ends early when ctx does.
func (f *Fabric) Digest(ctx context.Context, at clock.Time) (Digest, error) {
	if !f.awaitReferences(ctx) { // until then, locations with the same writes can show different documents
		return Digest{}, failure(Overloaded, "a new reference is still being built at this location: ask for the digest when it is active")
	}
	var v *View
	// Take a read snapshot (View) between two group commits.
	f.pipeline.betweenGroups(func(core *Core) {
		if at == 0 {
			at = core.watermark
		}
		v = core.NewView(f.pipeline.wall())
	})
	defer func() { _ = v.Close() }()
	if err := f.Settle(ctx, v.Number()); err != nil { // waits until what the view shows is durable
		return Digest{}, err
	}
	d, err := v.digest(ctx, at)
	if err != nil && ctx.Err() != nil {
		return Digest{}, timedOut(ctx, "the digest reads the whole fabric: give it more time")
	}
	return d, err
}

// Digest computes the checksum of all replicated data in the snapshot: the documents that have not expired at the given time, the
// schema, the stored index entries and the replicated state tables (internal key-value state, as of stream processors). It is a sum of
// hashes, and does not depend on order, on the ids that this location gives to collections and indexes, or on how much CRDT metadata
// is compacted. The view must be taken under the lock that orders commits. A time before the last purge of expired documents is
// refused, because other locations may still have them.
//
// It reads the store each time. An incremental sum would be faster, but would describe what should have been stored, and the
// digest exists to detect when the store differs.
func (v *View) Digest(at clock.Time) (Digest, error) { return v.digest(context.Background(), at) }

func (v *View) digest(ctx context.Context, at clock.Time) (Digest, error) {
	purged, err := purgedAt(v.reader, v.core.keys)
	if err != nil {
		return Digest{}, err
	}
	if at.Millis() < purged.Millis() {
		return Digest{}, failure(BadArgument, "no digest at %s: what had expired by %s is deleted here, so ask for that time or a later one", at, purged)
	}
	v.wallMs = at.Millis()
	sum, err := v.core.tables.digest(ctx, v)
	if err != nil {
		return Digest{}, err
	}
	replicated, _ := v.state.schema.Collection(schema.Replicated) // the collection of schema documents
	for _, c := range append([]*schema.Collection{replicated}, v.state.schema.All()...) {
		if c.Local { // not replicated
			continue
		}
		for _, k := range allKinds { // time series, streams and documents
			part, err := k.digest(ctx, v, c)
			if err != nil {
				return Digest{}, err
			}
			sum += part
		}
	}
	return Digest{Hash: fmt.Sprintf("%016x", sum), Vector: v.state.vector, At: at}, nil
}

// digester computes the digest of one collection.
type digester struct {
	*View
	coll    *schema.Collection
	ctx     context.Context
	scanned int // records and entries
	sum     uint64
	buffer  []byte
}

// checkContext returns the context's error, which it polls every 4096 calls.
func (d *digester) checkContext() error {
	if d.scanned++; d.scanned%4096 == 0 {
		return d.ctx.Err()
	}
	return nil
}

// hashCollection adds the collection's documents and index entries to the sum.
func (d *digester) hashCollection() error {
	space := d.core.keys.DocumentSpace(d.coll.Number)
	documents := int64(0)
	err := each(d.reader, space, layout.End(space), func(key, record []byte) error {
		if codec.RecordHidden(record) { // a tombstone, or hidden because its foreign key's target is gone
			return d.checkContext()
		}
		text, key := codec.RecordText(record), key[len(space):]
		visible := !d.coll.Expiring() || index.ExpiresAt(d.coll, value.Lazy(text)) > d.wallMs
		if visible {
			documents++
			stamp, _ := codec.RecordRev(record)
			d.buffer = append(append(append(d.buffer[:0], d.coll.StoredName()...), 0), key...)
			d.buffer = codec.AppendStamp(append(d.buffer, 0), stamp)
			d.sum += xxhash.Sum64(append(d.buffer, text...))
		}
		if err := d.adjustIndexSum(key, text, visible); err != nil {
			return err
		}
		return d.checkContext()
	})
	if err != nil || !d.coll.HoldsDocuments() {
		return err
	}
	count, err := d.count(d.coll)
	if err != nil {
		return err
	}
	if d.coll.Number >= schema.FirstNumber && count != documents { // lower numbers are internal collections
		// A wrong count must show as a difference between locations even when all documents agree.
		d.sum += xxhash.Sum64String(fmt.Sprintf("count of %s is %d", d.coll.StoredName(), count))
	}
	if hasRedisKeys(d.state.schema) {
		discrepancy, err := keyIndexDiscrepancy(d)
		if d.sum += discrepancy; err != nil {
			return err
		}
	}
	for i := range d.coll.Indexes {
		if x := &d.coll.Indexes[i]; x.Ready {
			if err := d.hashIndex(x); err != nil {
				return err
			}
		}
	}
	return nil
}

// adjustIndexSum corrects the sum for local differences in index entries. An index that is still being filled counts the entries
// that it will have. An expired document's entries are subtracted, because locations delete them at different times.
func (d *digester) adjustIndexSum(key, text []byte, visible bool) error {
	var doc value.Value
	parsed := false
	for i := range d.coll.Indexes {
		x := &d.coll.Indexes[i]
		if x.Ready == visible || !d.coll.HoldsDocuments() {
			continue
		}
		if !parsed {
			var err error
			if doc, err = value.Parse(text, storedLimits); err != nil {
				return corrupt([]byte(d.coll.Name+"/"+string(key)), err)
			}
			parsed = true
		}
		documentKey := string(key)
		entries := index.Entries(x, doc, documentKey)
		slices.SortFunc(entries, bytes.Compare)
		for _, entry := range slices.CompactFunc(entries, bytes.Equal) {
			if visible {
				d.sum += d.hashEntry(x, entry, documentKey)
			} else {
				d.sum -= d.hashEntry(x, entry, documentKey)
			}
		}
	}
	return nil
}

// hashIndex hashes an index as it is stored, so that a missing or extra entry changes the sum.
func (d *digester) hashIndex(x *schema.Index) error {
	if x.IsSearch() { // its blocks differ between locations
		r, err := d.OpenSearch(d.coll.Number, x.Number, nil, d.ctx.Err)
		if err != nil {
			return err
		}
		discrepancy, err := r.Discrepancy()
		d.sum += discrepancy
		return err
	}
	space := d.core.keys.IndexSpace(nil, x.Number)
	return each(d.reader, space, layout.End(space), func(key, data []byte) error {
		entry, documentKey := key[len(space):], string(data)
		if !x.Unique {
			var err error
			if documentKey, err = index.Key(x, entry); err != nil {
				return corrupt(key, err)
			}
		}
		d.sum += d.hashEntry(x, entry, documentKey)
		return d.checkContext()
	})
}

func (d *digester) hashEntry(x *schema.Index, entry []byte, documentKey string) uint64 {
	d.buffer = append(append(append(append(d.buffer[:0], d.coll.StoredName()...), 0), x.Name...), 0)
	d.buffer = append(append(append(d.buffer, entry...), 0), documentKey...)
	return xxhash.Sum64(d.buffer)
}
