package fabric

import (
	"bytes"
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

// noteRestart precedes the merge of a change. The change of a key's own document says whether the key restarts, and those of its
// members follow it. In between, merging.restarted has the store key of a key whose extension the entry has missed.
func (m *merging) noteRestart(change *rediskey.Change, d *writing, record []byte) error {
	if change.Restarts {
		if missed, err := m.missesExtension(d.dkey, record); !missed {
			return err
		}
		m.restarted = d.dkey
	}
	if m.restarted == nil || !change.Clear || !bytes.HasPrefix(d.dkey, m.restarted) {
		return nil
	}
	return m.reportExpired(d.collection, d.dkey, record)
}

// reportRestartByPrefix precedes the removal of a large key, which comes before the change that says whether the key restarts.
func (m *merging) reportRestartByPrefix(coll *schema.Collection, key string) error {
	space := m.core.keys.Document(nil, coll.Number, key)
	record, err := m.core.current(space)
	if err != nil {
		return err
	}
	if missed, err := m.missesExtension(space, record); !missed {
		return err
	}
	changes, err := codec.DecodeChanges(m.entry.Body)
	if err != nil || !slices.ContainsFunc(changes, func(ch codec.Change) bool {
		return ch.Key == key && ch.Collection == coll.StoredName() && isKeyChange(&ch) && ch.Ops[0].Key.Restarts
	}) {
		return err
	}
	return m.core.eachRecordFrom(space, m.keysInOpenGroup(space), func(dkey, record []byte) error { return m.reportExpired(coll, dkey, record) })
}

func (m *merging) missesExtension(dkey, record []byte) (bool, error) {
	own, err := shownKeyState(dkey, record)
	return own != nil && own.HasUnseenExtension(m.seen, m.entry.Stamp.Time.Millis()), err
}

// reportExpired records a document, if the entry is about to remove some of its content.
func (m *merging) reportExpired(coll *schema.Collection, dkey, record []byte) error {
	state, err := shownKeyState(dkey, record)
	if state == nil || !state.HasSeenContent(m.seen) {
		return err
	}
	written, _ := codec.RecordRev(record)
	m.conflictAt(m.entry.Stamp, ConflictRecord{Collection: coll.Name, Key: string(dkey[documentKeyOffset:]), Reason: reasonExpired, At: m.wallMs,
		Kept: ConflictSide{Stamp: m.entry.Stamp}, Lost: ConflictSide{Value: value.Lazy(codec.RecordText(record)), Present: true, Stamp: written}})
	return nil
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
