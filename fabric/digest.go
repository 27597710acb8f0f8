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

// Digest computes the fabric's fingerprint at a time, the watermark when it is zero. It reads everything and ends early
// when ctx does.
func (f *Fabric) Digest(ctx context.Context, at clock.Time) (Digest, error) {
	var v *View
	f.pipeline.between(func(core *Core) {
		if at == 0 {
			at = core.watermark
		}
		v = core.NewView(f.pipeline.wall())
	})
	defer func() { _ = v.Close() }()
	if err := f.Settle(ctx, v.Number()); err != nil {
		return Digest{}, err
	}
	d, err := v.digest(ctx, at)
	if err != nil && ctx.Err() != nil {
		return Digest{}, timedOut(ctx, "the digest reads the whole fabric: give it more time")
	}
	return d, err
}

// Digest computes the fingerprint of everything that locations share: the documents of the collections that are
// not local, as they show at the time, the schema documents, and the entries of the indexes as they lie in the
// store. It is a sum, so it does not depend on the order or the numbers of anything, nor on how far metadata is
// folded. The view must be exact (taken on the sequencing side). A time before that at which expired documents were
// deleted here is refused: elsewhere they may still be there.
//
// It reads the store each time. A sum kept up with the writes would be there at once, but it would tell what was meant to be
// stored, and the digest is there to find out when that is not so.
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
	var sum uint64
	replicated, _ := v.state.schema.Collection(schema.Replicated)
	for _, c := range append([]*schema.Collection{replicated}, v.state.schema.All()...) {
		if c.Local {
			continue
		}
		for _, k := range allKinds {
			part, err := k.digest(ctx, v, c)
			if err != nil {
				return Digest{}, err
			}
			sum += part
		}
	}
	return Digest{Hash: fmt.Sprintf("%016x", sum), Vector: v.state.vector, At: at}, nil
}

// digester adds up one collection.
type digester struct {
	*View
	c      *schema.Collection
	ctx    context.Context
	read   int // records and entries
	sum    uint64
	buffer []byte
}

// pause ends the work with the context, which is looked at now and then.
func (d *digester) pause() error {
	if d.read++; d.read%4096 == 0 {
		return d.ctx.Err()
	}
	return nil
}

func (d *digester) collection() error {
	space := d.core.keys.DocumentSpace(d.c.Number)
	documents := int64(0)
	err := each(d.reader, space, layout.End(space), func(key, record []byte) error {
		if codec.RecordHidden(record) {
			return d.pause()
		}
		text, key := codec.RecordText(record), key[len(space):]
		shows := !d.c.Expiring() || index.ExpiresAt(d.c, value.Lazy(text)) > d.wallMs
		if shows {
			documents++
			stamp, _ := codec.RecordRev(record)
			d.buffer = append(append(append(d.buffer[:0], d.c.StoredName()...), 0), key...)
			d.buffer = codec.AppendStamp(append(d.buffer, 0), stamp)
			d.sum += xxhash.Sum64(append(d.buffer, text...))
		}
		if err := d.entriesOf(key, text, shows); err != nil {
			return err
		}
		return d.pause()
	})
	if err != nil || !d.c.HoldsDocuments() {
		return err
	}
	count, err := d.count(d.c)
	if err != nil {
		return err
	}
	if d.c.Number >= schema.FirstNumber && count != documents {
		// A wrong count must show as a difference between locations even when all documents agree.
		d.sum += xxhash.Sum64String(fmt.Sprintf("count of %s is %d", d.c.StoredName(), count))
	}
	for i := range d.c.Indexes {
		if x := &d.c.Indexes[i]; x.Ready {
			if err := d.entries(x); err != nil {
				return err
			}
		}
	}
	return nil
}

// entriesOf makes up for what the entries in the store do not tell. How far an index is filled is no state: until it is
// ready, the entries that it is going to have count in their place. And a document that has expired has its entries for as
// long as it is stored, which differs between locations: they are taken off.
func (d *digester) entriesOf(key, text []byte, shows bool) error {
	var doc value.Value
	parsed := false
	for i := range d.c.Indexes {
		x := &d.c.Indexes[i]
		if x.Ready == shows || !d.c.HoldsDocuments() {
			continue
		}
		if !parsed {
			var err error
			if doc, err = value.Parse(text, storedLimits); err != nil {
				return corrupt([]byte(d.c.Name+"/"+string(key)), err)
			}
			parsed = true
		}
		holder := string(key)
		entries := index.Entries(x, doc, holder)
		slices.SortFunc(entries, bytes.Compare)
		for _, entry := range slices.CompactFunc(entries, bytes.Equal) {
			if shows {
				d.sum += d.entry(x, entry, holder)
			} else {
				d.sum -= d.entry(x, entry, holder)
			}
		}
	}
	return nil
}

// entries adds up an index as it lies in the store: an entry that is missing or needless makes another sum.
func (d *digester) entries(x *schema.Index) error {
	space := d.core.keys.IndexSpace(nil, x.Number)
	return each(d.reader, space, layout.End(space), func(key, data []byte) error {
		entry, holder := key[len(space):], string(data)
		if !x.Unique {
			var err error
			if holder, err = index.Key(x, entry); err != nil {
				return corrupt(key, err)
			}
		}
		d.sum += d.entry(x, entry, holder)
		return d.pause()
	})
}

func (d *digester) entry(x *schema.Index, entry []byte, holder string) uint64 {
	d.buffer = append(append(append(append(d.buffer[:0], d.c.StoredName()...), 0), x.Name...), 0)
	d.buffer = append(append(append(d.buffer, entry...), 0), holder...)
	return xxhash.Sum64(d.buffer)
}
