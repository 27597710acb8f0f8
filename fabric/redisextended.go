package fabric

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// After an eviction, the other locations remove a Redis key at the expiry that they know. If the evicted location had extended it, only
// its old copy has the content, and the unsent log has only the new expiry. So EachUnsent saves the content too, and Recommit stores
// what the fabric lacks as conflict records. It does not restore the key, because an expiry leaves the same state as a DEL.

const (
	// extendedField is the path of the one operation in the change that saves a document. Older versions ignore such a change.
	extendedField = "extended"
	// extendedRecordBytes is the size after which the saved documents continue in another record.
	extendedRecordBytes = 1 << 20

	reasonExtended = "its Redis key was extended here, but has expired or changed at the other locations: restore the document if you need it"
)

// mayExtend reports whether a change writes the expiry of a key without replacing it. The log does not tell an extension from a
// write that repeats the expiry.
func mayExtend(change *rediskey.Change) bool { return change.ExpiresMs != 0 && !change.Clear }

// unsentExtensions gathers the keys that the unsent entries may have extended.
type unsentExtensions struct {
	keys   []documentID
	stamps map[documentID]clock.Stamp // of the last such entry
	last   clock.Stamp                // of all entries
}

func (x *unsentExtensions) note(v *View, e *codec.Entry) error {
	if x.last = e.Stamp; !hasRedisKeys(v.state.schema) {
		return nil
	}
	changes, err := codec.DecodeChanges(e.Body)
	for i := range changes {
		ch := &changes[i]
		if !isKeyChange(ch) || !mayExtend(ch.Ops[0].Key) {
			continue
		}
		if x.stamps == nil {
			x.stamps = map[documentID]clock.Stamp{}
		}
		id := documentID{ch.Collection, ch.Generation, ch.Key}
		if x.stamps[id].IsZero() {
			x.keys = append(x.keys, id)
		}
		x.stamps[id] = e.Stamp
	}
	return err
}

// eachRecord visits log records that follow the last entry. Their unreplicated part has the documents of the keys that are still alive.
func (x *unsentExtensions) eachRecord(v *View, visit func(clock.Stamp, []byte) error) (err error) {
	var local []byte
	flush := func() {
		e := codec.Entry{Stamp: clock.Stamp{Time: x.last.Time.Next(), Origin: x.last.Origin}, Prev: x.last.Time, Local: local}
		x.last, local = e.Stamp, nil
		err = visit(e.Stamp, codec.AppendLogRecord(nil, &e, codec.Past{}, true))
	}
	for _, id := range x.keys {
		coll, exists := v.state.schema.Identified(schema.Identity{Name: id.collection, Generation: id.generation})
		if !exists {
			continue
		}
		atMs, readErr := keyExpiryOf(v.reader, v.core.keys, coll.Number, id.key)
		if readErr == nil && (atMs == 0 || atMs > v.wallMs) {
			own, _ := rediskey.ParseID(id.key)
			index := keyindex.Index{Reader: v.reader, Keys: v.core.keys, Collection: coll.Number}
			readErr = eachKeyDocument(&index, own.Key, "", func(key string, record []byte) bool {
				saved := value.Object(value.Member{Name: "document", Value: value.Lazy(codec.RecordText(record))},
					value.Member{Name: "expiresMs", Value: value.Int(atMs)}, value.Member{Name: "stamp", Value: value.String(x.stamps[id].String())})
				local = codec.AppendChange(local, codec.Change{Kind: codec.Document, Collection: id.collection, Generation: id.generation, Key: key,
					Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{extendedField}, Value: saved}}})
				if len(local) >= extendedRecordBytes {
					flush()
				}
				return err == nil
			})
		}
		if err = cmp.Or(err, readErr); err != nil {
			return err
		}
	}
	if len(local) > 0 {
		flush()
	}
	return err
}

func isExtendedDocument(ch *codec.Change) bool {
	return ch.Kind == codec.Document && rediskey.IsKey(ch.Key) && len(ch.Ops) == 1 && slices.Equal(ch.Ops[0].Path, value.Path{extendedField})
}

// noteExtensions precedes the replay of a transaction, and remembers the keys for which it does more than repeat the current expiry.
func (r *Recommit) noteExtensions(old *unsentTransaction) error {
	for _, d := range old.docs {
		change := d.keyChange()
		if change == nil || !mayExtend(change) {
			continue
		}
		current, _, err := r.currentKey(d.documentID)
		if err != nil {
			return err
		}
		if current.ExpiresMs == change.ExpiresMs {
			continue
		}
		if r.extendedKeys == nil {
			r.extendedKeys = map[documentID]bool{}
		}
		r.extendedKeys[d.documentID] = r.extendedKeys[d.documentID] || current.ExpiresMs != 0 && current.ExpiresMs <= r.Fabric.pipeline.wall()
	}
	return nil
}

// reportExtendedKeys stores conflict records for the saved documents that the fabric lacks after the replay.
func (r *Recommit) reportExtendedKeys(ctx context.Context, old *unsentTransaction) (RecommitOutcome, error) {
	v := r.Fabric.View()
	var records []ConflictRecord
	for i := range old.extended {
		record, lost, err := r.extendedConflict(v, &old.extended[i])
		if err != nil {
			_ = v.Close() // it was only read
			return RecommitSkipped, err
		}
		if lost {
			records = append(records, record)
		}
	}
	if err := v.Close(); err != nil || len(records) == 0 {
		return RecommitSkipped, err
	}
	return RecommitRefused, r.storeConflicts(ctx, old.stamp.Origin, records, reasonExtended)
}

// extendedConflict compares a saved document with the current one.
func (r *Recommit) extendedConflict(v *View, ch *codec.Change) (c ConflictRecord, lost bool, _ error) {
	field := func(name string) value.Value { member, _ := ch.Ops[0].Value.Get(name); return member }
	stamp, stampErr := clock.ParseStamp(field("stamp").Str())
	saved, err := rediskey.FromDocument(ch.Key, field("document"))
	if err = cmp.Or(stampErr, err); err != nil {
		return c, false, err
	}
	own, _ := keyPrefix(ch.Key)
	// The removal of a key that had expired here may be on its way. After a restart of the salvage, every key may have been extended.
	hadExpired, extended := r.extendedKeys[documentID{ch.Collection, ch.Generation, own}]
	atMs, _ := field("expiresMs").Int64()
	writer, _ := v.state.members.ByOrigin(stamp.Origin)
	coll, exists := v.state.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !exists || !saved.HasValue || !extended && r.resumedMs == 0 || stamp.Time <= writer.End || atMs != 0 && atMs <= v.wallMs {
		return c, false, nil
	}
	c = ConflictRecord{Collection: coll.Name, Key: ch.Key, Lost: ConflictSide{Value: field("document"), Present: true, Stamp: stamp}}
	d, found, err := v.read(coll, ch.Key)
	if err != nil || !found {
		return c, true, err
	}
	c.Kept = ConflictSide{Value: value.Lazy(d.Text), Present: true, Stamp: d.Stamp}
	current, err := rediskey.ParseContent(d.Text)
	return c, hadExpired || !current.HasValue || current.Value != saved.Value, err
}
