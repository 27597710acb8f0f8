package fabric

import (
	"cmp"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Recommit replays the changes of Redis keys with the meaning that they have in a merge. Increments add up, and the longer expiry
// holds, as does the better score of ZADD GT or LT. Any other value, or a removal, is repeated unless another location has written the
// document since; then it becomes a conflict record.

// keyChange returns the change if the document is that of a Redis key.
func (d *unsentDocument) keyChange() *rediskey.Change {
	if len(d.ops) == 1 && d.ops[0].Kind == crdt.OpKey {
		return d.ops[0].Key
	}
	return nil
}

// expandKeyRemovals replaces each removal by prefix with the removals of the documents that are there now, and that it had seen.
func (r *Recommit) expandKeyRemovals(old *unsentTransaction) error {
	if len(old.keyRemovals) == 0 {
		return nil
	}
	v := r.Fabric.View()
	defer func() { _ = v.Close() }()
	written := map[documentID]bool{}
	for _, d := range old.docs {
		written[d.documentID] = true
	}
	ops := []crdt.Op{crdt.KeyOp(new(rediskey.Removal()))}
	for _, ch := range old.keyRemovals {
		coll, ok := v.state.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
		if !ok {
			continue
		}
		lower := v.core.keys.Document(nil, coll.Number, ch.Key)
		err := each(v.reader, lower, layout.End(lower), func(storeKey, record []byte) error {
			id := documentID{ch.Collection, ch.Generation, string(storeKey[documentKeyOffset:])}
			if last, _ := codec.RecordRev(record); !codec.RecordHidden(record) && !written[id] &&
				(last == r.recommitted[id] || last.Origin == old.stamp.Origin || old.seen.Covers(last)) {
				old.docs = append(old.docs, &unsentDocument{documentID: id, ops: ops})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// keyIsUntouched reports whether a document has nothing of another location that a transaction had not seen.
func (r *Recommit) keyIsUntouched(old *unsentTransaction, d *documentReplay) bool {
	if d.rev == "" || d.lastWrite == r.recommitted[d.documentID] {
		return true
	}
	if old.mayHaveMissed(d, r.resumedMs) {
		if r.touchedKeys == nil {
			r.touchedKeys = map[documentID]bool{}
		}
		r.touchedKeys[d.documentID] = true
	}
	return !r.touchedKeys[d.documentID]
}

// mayHaveMissed reports whether a document may have a write that the transaction had not seen. The caller remembers the answers for
// the transactions after resumedMs.
func (t *unsentTransaction) mayHaveMissed(d *documentReplay, resumedMs int64) bool {
	last := d.lastWrite
	if last.Origin != t.stamp.Origin && !t.seen.Covers(last) {
		return true
	}
	// A write before the oldest unstable one was stable, unless the transaction built on an unsent change that salvage has left out.
	if t.unstableMs == 0 || last.Time.Millis() < t.unstableMs && t.unstableMs > resumedMs {
		return false
	}
	// The last write may not have been stable then. So a number may have an older increment that the transaction had not seen, and whose
	// stamp is folded.
	current, err := rediskey.FromDocument(d.key, d.current)
	return err != nil || rediskey.IsNumber(current.Value)
}

// noteUnstableKey keeps for salvage the time of the oldest write that a commit builds on, and that some location may not have seen.
func (p *Prepared) noteUnstableKey(d *writing) {
	if last, _ := codec.RecordRev(d.old); d.old != nil && !p.seen.foldable(d.collection).Covers(last) {
		p.unstableMs = min(last.Time.Millis(), cmp.Or(p.unstableMs, last.Time.Millis()))
	}
}

// unstableKey names the marker that keeps Prepared.unstableMs in the log. A record can have several.
const unstableKey = "unstable"

func markUnstable(p *Prepared) {
	if p.unstableMs != 0 && len(p.Body) > 0 {
		addSalvageMarker(p, unstableKey, value.Int(p.unstableMs))
		p.unstableMs = 0
	}
}

// keyWrite returns the write that repeats a change, or why it cannot be repeated. untouched means that no other location has written the
// document since.
func (d *documentReplay) keyWrite(change rediskey.Change, untouched bool) (writes []Write, refusal string) {
	if d.collection == nil {
		return nil, d.refusal(untouched)
	}
	exists := d.rev != ""
	if refusal := claimRefusal(&change, exists, untouched); refusal != "" {
		return nil, refusal
	}
	if exists && !untouched {
		current, err := rediskey.FromDocument(d.key, d.current)
		switch {
		case err != nil:
			return nil, err.Error()
		case change.Condition != rediskey.Always && change.Condition.Allows(change.Value, current.Value): // the better score holds
		case change.Condition != rediskey.Always && change.Increment == "":
			return nil, "" // as in a merge, a worse score is no conflict
		case change.HasValue && change.Increment == "" && current.HasValue && current.Value != change.Value,
			change.Increment != "" && current.HasValue && !rediskey.IsNumber(current.Value),
			change.Increment != "" && change.HasValue && change.Value != "0",
			!change.Writes():
			return nil, "the document " + d.collection.Name + "/" + d.key + " of a Redis key has been written since"
		case change.Increment != "" && current.HasValue:
			change.HasValue, change.Value, change.Condition = false, "", rediskey.Always // a counter that both have started at 0
		}
		change.Clear = change.HasValue
		if change.ExpiresMs <= cmp.Or(current.ExpiresMs, rediskey.Never) {
			change.ClearExpiry, change.ExpiresMs = false, 0
		}
		if !change.Writes() {
			return nil, ""
		}
	}
	if !exists {
		change.Clear, change.ClearExpiry = true, true // as in every write of an absent document
	}
	w := Write{Op: Upsert, Collection: d.collection.Name, Key: d.key, IfRev: d.rev, keyChange: &change}
	if !exists {
		w.Op = Insert
	}
	return []Write{w}, ""
}
