package fabric

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A script, or an EXEC after WATCH, decides on what its location has of a key. The log marks one change of each such key as decided.
// Two decisions may change different members, and a removal leaves no stamp, so a merge looks for rivals in the log.

// decisionPath keeps the record of a decision from replacing that of the key's own document.
const decisionPath = "script"

// markDecision marks the first change of the key that goes into the log.
func (k *redisKey) markDecision() {
	if !k.decided {
		return
	}
	if i := slices.IndexFunc(k.changed, (*keyDocument).isLogged); i >= 0 {
		d := k.changed[i]
		d.change.Decided, d.change.Key, d.change.Type = true, k.name, d.id.Type
	}
}

// listOneRemoval precedes the removal of a key by its prefix, which cannot carry the mark.
func (t *KeyTx) listOneRemoval(k *redisKey) {
	var stored *keyDocument
	for typ := rediskey.Hash; typ <= rediskey.LastType && stored == nil; typ++ {
		if t.size(k, typ) == 0 || t.tree(k, typ) == nil {
			continue
		}
		t.fail(k.trees[typ].Range(0, false, func(sortKey string) bool {
			if d := t.member(k, memberName{typ, rediskey.MemberOf(typ, sortKey)}); d.record != nil {
				stored = d
			}
			return stored == nil
		}))
	}
	if stored != nil {
		t.removeDocument(k, stored)
	}
}

// decisionIndex has the last decision on each key in a stretch of one origin's log. Without it, each entry that was made during a
// partition would read that whole stretch again.
type decisionIndex struct {
	after, upTo clock.Time
	last        map[documentID]clock.Time // by the key's own document
}

func (x *decisionIndex) forgetUpTo(stable clock.Time) {
	if stable > x.after {
		x.after = stable
		maps.DeleteFunc(x.last, func(_ documentID, at clock.Time) bool { return at <= stable })
	}
}

// decisionsOf returns an index that covers at least a stretch of an origin's log.
func decisionsOf(c *Core, o clock.Origin, after, upTo clock.Time) (*decisionIndex, error) {
	index := c.redis.decisions[o]
	if index == nil || after < index.after {
		if index = (&decisionIndex{after, after, map[documentID]clock.Time{}}); c.redis.decisions == nil {
			c.redis.decisions = map[clock.Origin]*decisionIndex{}
		}
		c.redis.decisions[o] = index
	}
	if index.upTo >= upTo {
		return index, nil
	}
	c.counters.LogReads++
	return index, c.eachBody(o, index.upTo, upTo, func(at clock.Time, body []byte) error {
		changes, err := codec.DecodeChanges(body)
		if err != nil {
			return err
		}
		for i := range changes {
			if ch := &changes[i]; isKeyChange(ch) && ch.Ops[0].Key.Decided {
				index.last[documentID{ch.Collection, ch.Generation, ch.Key}.ownDocument()] = at
			}
		}
		index.upTo = at
		return nil
	})
}

// ownDocument returns the own document of the Redis key to which a document belongs.
func (id documentID) ownDocument() documentID {
	id.key, _ = keyPrefix(id.key)
	return id
}

// checkDecision reports the last decision of each other origin on the same key, unless the entry had seen it. The record has the
// position of that rival. So all that a partition has held back leaves one record for each key.
func (m *merging) checkDecision(ch *codec.Change, coll *schema.Collection) error {
	c, own := m.core, documentID{ch.Collection, ch.Generation, ch.Key}.ownDocument()
	for _, row := range withClosed(c.seq.Vector(), c.members, true) {
		seen := m.seen.At(row.Origin)
		if row.Time <= seen {
			continue
		}
		index, err := decisionsOf(c, row.Origin, seen, row.Time)
		if err != nil {
			return err
		}
		if at := index.last[own]; at > seen {
			m.reportDecisions(coll, ch.Ops[0].Key.Key, m.entry.Stamp, clock.Stamp{Time: at, Origin: row.Origin})
		}
	}
	return nil
}

// reportDecisions records two decisions on a key. Both stay in effect, so each side only names the key.
func (m *merging) reportDecisions(coll *schema.Collection, key string, one, other clock.Stamp) {
	content := rediskey.Content{Names: rediskey.Names{Key: key, Type: rediskey.String}}
	side := func(stamp clock.Stamp) ConflictSide {
		return ConflictSide{Value: content.Document().With("decided", value.Bool(true)), Present: true, Stamp: stamp}
	}
	m.duplicate(ConflictRecord{Collection: coll.Name, Key: keyHome(rediskey.DigestOf(key)), Path: decisionPath, Reason: reasonSecondDecision,
		At: m.wallMs, Kept: side(one), Lost: side(other)})
}
