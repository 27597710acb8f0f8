package fabric

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// The old version of an application goes on writing while migrations run. Each such late write commits with a marker, so that the
// migrations can return to its document, also after a crash and at another location. The markers are documents:
//
//	COLLECTION:ROW:new            {key, hash}   the document was inserted
//	COLLECTION:ROW:ROUND:ORIGIN   {key, hash, round}   it was changed or removed
//	COLLECTION:ROW:vLEVEL:ORIGIN  {key, hash}   the same, by a version below the active one
//
// In a collection with schema.Versions they also have the level of their writer, and fields, which is LateFields in JSON.
// COLLECTION and ROW are hashes. hash is that of the content, so that each write changes its marker and both have the same stamp.

// The collections of the markers, for replicated and for local collections. Nothing is recorded before they exist.
const (
	LateWritesCollection      = "_system.latewrites"
	LocalLateWritesCollection = "_system.locallatewrites"
)

const insertedSuffix = "new"

// LateWrites is the markers of one collection.
type LateWrites struct{ Of *Collection }

// Collection names the collection that stores the markers.
func (l LateWrites) Collection() string {
	if l.Of.Local {
		return LocalLateWritesCollection
	}
	return LateWritesCollection
}

func hashedPart(text string, size int) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:size]) + ":"
}

// Prefix begins the keys of the markers.
func (l LateWrites) Prefix() string { return hashedPart(l.Of.Key(), 8) }

// RowPrefix begins the keys of the markers of one document.
func (l LateWrites) RowPrefix(key string) string { return l.Prefix() + hashedPart(key, 16) }

// Marker is the record of a late write.
type Marker struct {
	ID       string // its own key
	Key      string // that of the document
	Inserted bool
	Removed  bool // a late write has removed the row that migrations have seen, although its key may be in use again
	Level    int
	Fields   *LateFields // nil if they are unknown
	Stamp    clock.Stamp

	hash  uint32
	round *int64
}

// Encode returns the key and the content of a marker that an origin writes.
func (l LateWrites) Encode(m Marker, by clock.Origin) (id string, content value.Value) {
	content = value.Object(value.Member{Name: "key", Value: value.String(m.Key)}, value.Member{Name: "hash", Value: value.Int(int64(m.hash))})
	suffix, v := insertedSuffix, l.Of.Versions
	if t := l.Of.Transition; !m.Inserted && t != nil && (!v.Migrated || m.Level == max(v.Level, v.Base)) {
		suffix, content = fmt.Sprintf("%x:%x", t.Round, uint32(by)), content.With("round", value.Int(t.Round))
	} else if !m.Inserted {
		suffix = fmt.Sprintf("v%x:%x", m.Level, uint32(by))
	}
	if v.Migrated {
		content = content.With("level", value.Int(int64(m.Level)))
	}
	if v.Migrated && m.Removed {
		content = content.With("removed", value.Bool(true))
	}
	if v.Migrated && m.Fields != nil && len(m.Fields.Hashes) <= maxLateFields {
		text, _ := json.Marshal(m.Fields) // it has only strings and numbers
		content = content.With("fields", value.String(string(text)))
	}
	return l.RowPrefix(m.Key) + suffix, content
}

// IsInsertMarker reports whether the key of a marker is that of an insert.
func IsInsertMarker(id string) bool { return strings.HasSuffix(id, insertedSuffix) }

func (l LateWrites) decode(id string, content value.Value) Marker {
	key, _ := content.Get("key")
	stored, _ := content.Get("hash")
	hash, _ := stored.Int64()
	m := Marker{ID: strings.Clone(id), Key: strings.Clone(key.Str()), Inserted: IsInsertMarker(id), Level: max(markerLevel(content), l.Of.Versions.Base), hash: uint32(hash)}
	stored, _ = content.Get("removed")
	m.Removed = stored.Kind() == value.KindBool
	stored, _ = content.Get("round")
	if round, ok := stored.Int64(); ok {
		m.round = &round
	}
	if stored, _ = content.Get("fields"); json.Unmarshal([]byte(stored.Str()), &m.Fields) != nil {
		m.Fields = nil
	}
	return m
}

// markLate adds the marker of a changed document to its transaction, if it needs one.
func (p *Prepared) markLate(c *Core, d *writing) error {
	if !d.changed {
		return nil
	}
	p.noteAuthorship(d.collection)
	if !d.collection.Records(p.writer, p.author) || !d.exists && !d.existed || p.subjects.ignored {
		return nil
	}
	if err := p.checkNotPaused(d); err != nil {
		return err
	}
	late := LateWrites{d.collection}
	markers, ok := p.schema.Collection(late.Collection())
	if !ok {
		return nil
	}
	m := Marker{Key: d.key, Inserted: !d.existed, Level: d.collection.Versions.LevelOf(p.writer, p.author), hash: d.hash}
	id, _ := late.Encode(m, p.seen.self)
	marker, err := c.document(p, markers, id, false)
	if err != nil || marker.dirty { // the transaction has described the write itself
		return err
	}
	if m.Removed = marker.exists && late.decode(id, marker.value).Removed; !m.Removed && !d.exists {
		insert, err := c.document(p, markers, late.RowPrefix(d.key)+insertedSuffix, false)
		if err != nil {
			return err
		}
		m.Removed = !insert.exists
	}
	if d.exists && d.collection.Versions.Migrated {
		if !marker.exists || m.Inserted {
			m.Fields = lateFields(d, nil)
		} else if earlier := late.decode(id, marker.value).Fields; earlier != nil {
			m.Fields = lateFields(d, earlier)
		}
	}
	if m.Fields != nil && p.isClient() {
		m.Fields.Informed = true
	}
	_, marker.value = late.Encode(m, p.seen.self)
	marker.exists, marker.dirty = true, true
	return c.finish(p, marker)
}

// isClient is false for migrations, and for the writes of a location that was away when they are repeated.
func (p *Prepared) isClient() bool {
	return p.writer == schema.ActiveVersion || p.writer == schema.OldVersion
}

// checkNotPaused refuses a late write to a collection that a migration changes in place. Waiting would not do, because the write would
// then count as one of the new version.
func (p *Prepared) checkNotPaused(d *writing) error {
	c := d.collection
	switch {
	case !p.isClient() || p.ownRemovals || d.existed && d.exists && value.Identical(d.oldValue, d.value):
	case c.Transition.Records(p.writer) && len(c.Transition.PausedBy) > 0:
		return failure(ReadOnly, "writes are paused while migration %s changes the collection: try again after the deploy. If that has failed, apply again or roll back",
			c.Transition.PausedBy[0]).in(c.Name, "")
	case c.Versions.LevelOf(p.writer, p.author) < c.Versions.MinLevel:
		return failure(CollectionReadOnly, "a migration has changed the collection in place, so the version before it cannot write: call the function again").in(c.Name, "")
	}
	return nil
}

// IsOpen reports whether locations may still write a marker, because it belongs to the current round.
func (l LateWrites) IsOpen(m *Marker) bool {
	return m.round != nil && l.Of.Transition != nil && *m.round >= l.Of.Transition.Round
}

// Markers returns those of a document.
func (l LateWrites) Markers(v *View, key string) (all []Marker, err error) {
	prefix := l.RowPrefix(key)
	err = v.EachBetween(l.Collection(), prefix, prefix+"~", func(d Document) bool {
		m := l.decode(d.Key, value.Lazy(d.Text))
		m.Stamp = d.Stamp
		all = append(all, m)
		return true
	})
	return all, err
}

// Scan returns the keys of up to limit documents with a marker that accept takes. It continues after the document with the given key.
func (l LateWrites) Scan(v *View, after string, limit int, accept func(*Marker) bool) (keys []string, err error) {
	if _, exists := v.Collection(l.Collection()); !exists {
		return nil, nil
	}
	prefix := l.Prefix()
	from := prefix
	if after != "" {
		from = l.RowPrefix(after) + "~"
	}
	err = v.Each(l.Collection(), from, false, func(d Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		m := l.decode(d.Key, value.Lazy(d.Text))
		if m.Stamp = d.Stamp; accept(&m) && (len(keys) == 0 || keys[len(keys)-1] != m.Key) {
			keys = append(keys, m.Key)
		}
		return len(keys) < limit
	})
	return keys, err
}

// Has reports whether a document has any marker.
func (l LateWrites) Has(v *View, key string) (found bool, err error) {
	prefix := l.RowPrefix(key)
	err = v.Each(l.Collection(), prefix, false, func(d Document) bool {
		found = strings.HasPrefix(d.Key, prefix)
		return false
	})
	return found, err
}

// RowFilter hides documents from the queries of a view. It is safe for concurrent use.
type RowFilter struct {
	Collection uint32
	Lookups    bool // it applies to reads by key too, and not only to scans
	Hides      func(key string) (bool, error)
}

// WithoutInserted returns a filter that hides the inserted documents from a transaction, or nil if there are none.
func (l LateWrites) WithoutInserted(t *Tx, lookups bool) *RowFilter {
	markers, exists := t.view.Collection(l.Collection())
	if !exists {
		return nil
	}
	if n, err := t.view.Estimate(markers); n == 0 && err == nil {
		return nil
	}
	return &RowFilter{Collection: l.Of.Number, Lookups: lookups, Hides: func(key string) (bool, error) {
		record, found, err := t.reader.Base().Get(t.core.keys.Document(nil, markers.Number, l.RowPrefix(key)+insertedSuffix))
		return found && !codec.RecordHidden(record), err
	}}
}

// requireSwitch returns a function that waits while the last late writes are migrated, so that the new version finds none.
func (p *commitPipeline) requireSwitch(t *Prepared, _ *commitOptions) acquireFunc {
	const recheckInterval = 5 * time.Millisecond
	for _, d := range t.docs {
		transition := d.collection.Transition
		if !transition.Records(t.writer) || !d.changed || transition.HoldUntil <= t.wallMs {
			continue
		}
		return func(ctx context.Context) error {
			timer := p.cfg.Env.Clock.Timer(max(time.Duration(transition.HoldUntil-p.wall())*time.Millisecond, recheckInterval))
			defer timer.Stop()
			for changed := p.changed.wait(); p.core.Load().state.Load().schema == t.schema; changed = p.changed.wait() {
				select {
				case <-changed:
				case <-timer.C():
					return nil
				case <-ctx.Done():
					return timedOut(ctx, "nothing was written; the application is switching to a new version")
				}
			}
			return nil
		}
	}
	return nil
}

// WriteAs sets the version of the application to which the transaction belongs.
func (t *Tx) WriteAs(w schema.Writer, a schema.Author) { t.state.writer, t.state.author = w, a }

// MarkRepeated says that the transaction only repeats writes that have lost to a migration.
func (t *Tx) MarkRepeated() { t.state.author.Repeats = true }

// TxChange is the net change of a document in an open transaction. An absent document is null.
type TxChange struct {
	Collection, Key string
	Generated       bool // the database has chosen the key
	Before, After   value.Value
}

// Changes lists the documents that the transaction has changed so far, and counts its points and messages.
func (t *Tx) Changes() (documents []TxChange, others int) {
	for _, d := range t.state.docs {
		change := TxChange{Collection: d.collection.Name, Key: d.key, Generated: d.generated}
		if d.existed {
			change.Before = d.oldValue
		}
		if d.exists {
			change.After = d.value
		}
		if t.written[d] != nil && !value.Identical(change.Before, change.After) {
			documents = append(documents, change)
		}
	}
	return documents, len(t.points) + t.streams.messages
}
