package fabric

import (
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/value"
)

// Pops and SET NX decide at one location. In a collection that merges, two locations can hand out one job or one lock, and no merge
// undoes that. So the log marks such changes as exclusive, and a location that finds a rival writes a conflict record with the cure.

const (
	reasonSecondPop      = "duplicate: one location popped an element that another had popped or removed; use a strong collection for queues"
	reasonSecondSet      = "duplicate: SET NX succeeded at one location while another wrote the key; use a strong collection for locks"
	reasonSecondDecision = "duplicate: scripts, or EXEC after WATCH, changed the key at two locations concurrently; use a strong collection"

	// duplicateWarningMs is how long the health mentions a duplicate.
	duplicateWarningMs = 60 * 60 * 1000

	// maxPoppedBytes is how much of a popped value the log repeats. It only has to identify the element.
	maxPoppedBytes = 128
)

// Claim implements redis.Keyspace.
func (t *KeyTx) Claim(key string, typ rediskey.Type, member, value string) {
	if t.prepared == nil || !t.logsIntent() {
		return
	}
	if typ == rediskey.None {
		t.key(key).decided = true
		return
	}
	end := min(len(value), maxPoppedBytes)
	for end < len(value) && end > maxPoppedBytes-utf8.UTFMax && !utf8.RuneStart(value[end]) {
		end--
	}
	t.claims = append(t.claims, rediskey.Content{Names: rediskey.Names{Key: key, Type: typ, Member: member}, Value: value[:end]})
}

// markClaims marks the changes of the claims that later commands have not undone.
func (t *KeyTx) markClaims() {
	for _, claim := range t.claims {
		k := t.findKey(claim.Key)
		if k == nil {
			continue
		}
		if claim.Type == rediskey.String { // with an increment, or as 0, it starts a counter, which merges
			k.own.change.Exclusive = k.own.change.HasValue && k.own.change.Increment == "" && k.own.change.Value != "0"
			continue
		}
		// Other locations lack an element that this transaction has added, or has removed by its prefix.
		if d := k.members[memberName{claim.Type, rediskey.DigestOf(claim.Member)}]; d != nil && !d.change.Writes() && d.stored.SortKey != "" && !k.cleared {
			d.change.Exclusive, d.change.Names, d.change.Value = true, claim.Names, claim.Value
		}
	}
}

// reportSecondPop records the pop of an absent element. The entry had seen the element, so a concurrent change has removed it.
// The field "removes" keeps the shortened value from being restored as a document.
func (m *merging) reportSecondPop(d *writing, pop crdt.Op) {
	m.duplicate(ConflictRecord{Collection: d.collection.Name, Key: d.key, Reason: reasonSecondPop, At: m.wallMs,
		Kept: ConflictSide{Stamp: m.entry.Stamp}, Lost: ConflictSide{Value: pop.Described(), Present: true, Stamp: m.entry.Stamp}})
}

// unseenWrite returns the document as it is before an exclusive value arrives, if it has a write that the entry had not seen. A lock
// that was released since counts too, because its tombstone stays until all concurrent entries have arrived.
func (m *merging) unseenWrite(change *rediskey.Change, doc *crdt.Document, record []byte) (rival ConflictSide, found bool) {
	if !change.Exclusive || !change.Writes() || !codec.RecordOfKey(record) || doc.Root().State == crdt.Absent {
		return rival, false
	}
	seen := func(stamp clock.Stamp) bool {
		rival.Stamp = stamp
		return stamp.IsZero() || m.seen.Covers(stamp)
	}
	if seen(doc.Touched()) && doc.Key().EachStamp(seen) {
		return rival, false
	}
	if doc.Exists() {
		rival.Value, rival.Present = value.Lazy(codec.RecordText(record)), true
	}
	return rival, true
}

// reportSecondSet records an exclusive value and its rival, in place of the ordinary records of their merge.
func (m *merging) reportSecondSet(d *writing, set crdt.Op, rival ConflictSide, losses []crdt.Loss) {
	r := ConflictRecord{Collection: d.collection.Name, Key: d.key, Reason: reasonSecondSet, At: m.wallMs,
		Kept: ConflictSide{Value: set.Described(), Present: true, Stamp: m.entry.Stamp}, Lost: rival}
	if len(losses) == 0 {
		m.duplicate(r)
	}
	for _, l := range losses {
		r.Kept, r.Lost = ConflictSide{Value: l.Kept, Present: l.KeptPresent, Stamp: l.KeptStamp}, ConflictSide{Value: l.Lost, Present: l.LostPresent, Stamp: l.LostStamp}
		m.duplicate(r)
	}
}

// duplicate stores the record of something that two locations have both done.
func (m *merging) duplicate(r ConflictRecord) {
	m.conflict(r)
	m.core.redis.duplicateMs.Store(m.wallMs)
}

// HasRecentDuplicate reports whether the conflicts feed got the reason "duplicate" within the last hour. A restart forgets that.
func (k *Keys) HasRecentDuplicate() bool {
	at := k.fabric.Core().redis.duplicateMs.Load()
	return at != 0 && k.fabric.pipeline.wall()-at < duplicateWarningMs
}
