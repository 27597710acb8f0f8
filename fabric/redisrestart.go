package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A write to an expired key restarts it: it first removes what is left. Another location may have extended the key in time, and the
// writer cannot know. That location still has the content when the removal arrives, so it copies the content to the conflicts feed.

// reasonExpired marks the conflict record of a document that a restart has removed from an extended key.
const reasonExpired = "expired"

// reportRestart records the documents of a key that the entry is about to remove, if it has missed an extension. key names the key's
// own document. A removal by prefix does not say why it removes, so with byPrefix the rest of the entry must show a restart.
func (m *merging) reportRestart(coll *schema.Collection, key string, byPrefix bool) error {
	space := m.core.keys.Document(nil, coll.Number, key)
	record, err := m.core.current(space)
	if err != nil {
		return err
	}
	own, err := shownKeyState(space, record)
	if own == nil || !own.HasUnseenExtension(m.seen, m.entry.Stamp.Time.Millis()) {
		return err
	}
	if byPrefix {
		changes, err := codec.DecodeChanges(m.entry.Body)
		if err != nil || !slices.ContainsFunc(changes, func(ch codec.Change) bool {
			return ch.Key == key && ch.Collection == coll.StoredName() && isKeyChange(&ch) && ch.Ops[0].Key.Restarts
		}) {
			return err
		}
	}
	return m.core.eachRecordFrom(space, m.core.inOpenGroup(space), func(dkey, record []byte) error {
		state, err := shownKeyState(dkey, record)
		if state == nil || !state.HasSeenContent(m.seen) {
			return err
		}
		written, _ := codec.RecordRev(record)
		m.conflictAt(m.entry.Stamp, ConflictRecord{Collection: coll.Name, Key: string(dkey[documentKeyOffset:]), Reason: reasonExpired, At: m.wallMs,
			Kept: ConflictSide{Stamp: m.entry.Stamp}, Lost: ConflictSide{Value: value.Lazy(codec.RecordText(record)), Present: true, Stamp: written}})
		return nil
	})
}

// shownKeyState decodes the record of a key or member. It returns nil if the document does not exist.
func shownKeyState(dkey, record []byte) (*rediskey.State, error) {
	if !codec.RecordOfKey(record) || codec.RecordHidden(record) {
		return nil, nil
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return nil, corrupt(dkey, err)
	}
	return doc.Key(), nil
}

// keepExtendedKeys takes the removals of a restart out of an unsent transaction, if the key has not expired here.
func (r *Recommit) keepExtendedKeys(old *unsentTransaction) error {
	extended, restarts := map[documentID]bool{}, false
	for _, d := range old.docs {
		change := d.keyChange()
		if change == nil || !change.Restarts {
			continue
		}
		change.Restarts, restarts = false, true // each document is repeated alone
		content, exists, err := r.currentKey(d.documentID)
		if err != nil {
			return err
		}
		extended[d.documentID] = exists && cmp.Or(content.ExpiresMs, rediskey.Never) > old.stamp.Time.Millis()
	}
	if !restarts {
		return nil
	}
	var removals, others []*unsentDocument
	for _, d := range old.docs {
		change, own := d.keyChange(), d.documentID
		own.key, _ = keyPrefix(d.key)
		switch {
		case change == nil:
			others = append(others, d)
		case extended[own] && !change.Writes():
		case extended[own]:
			change.Clear, others = change.HasValue, append(others, d)
		case !change.Writes() && own.key != d.key:
			removals = append(removals, d)
		default:
			others = append(others, d)
		}
	}
	// The old members go first, or an attempt after an interruption would take the transaction's own expiry for an extension.
	old.docs = append(removals, others...)
	return nil
}

func (r *Recommit) currentKey(id documentID) (_ rediskey.Content, exists bool, _ error) {
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	coll, ok := v.state.schema.Identified(schema.Identity{Name: id.collection, Generation: id.generation})
	if !ok {
		return rediskey.Content{}, false, nil
	}
	record, found, err := v.reader.Get(v.core.keys.Document(nil, coll.Number, id.key))
	if err != nil || !found || codec.RecordHidden(record) {
		return rediskey.Content{}, false, err
	}
	content, err := codec.KeyContent(record)
	return content, true, err
}
