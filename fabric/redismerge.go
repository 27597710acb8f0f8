package fabric

import (
	"cmp"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// What the sequencing side does for Redis keys: it merges their changes, reads increments back from the log, and updates the index
// of keys when a group is sealed. Only then, because the trees of many commits and entries share their upper pages.

// redisState is what a core keeps in memory about Redis keys. It belongs to the sequencing side.
type redisState struct {
	expiry  keyExpiry
	reports expiryReports
	// increments has, for each origin, the sums of the stretch of its log that was last asked about. Otherwise each removal that was
	// made during a partition would read that whole stretch again.
	increments  map[clock.Origin]*incrementSums
	decisions   map[clock.Origin]*decisionIndex
	duplicateMs atomic.Int64 // when it last reported a duplicate; any goroutine may read it
}

type incrementSums struct {
	after, upTo clock.Time
	sums        map[documentID]string
}

// Increments implements crdt.KeyLog.
func (l *logReader) Increments(o clock.Origin, after clock.Time) (string, error) {
	c := l.core
	s := c.redis.increments[o]
	if s == nil || s.after != after {
		if s = (&incrementSums{after, after, map[documentID]string{}}); c.redis.increments == nil {
			c.redis.increments = map[clock.Origin]*incrementSums{}
		}
		c.redis.increments[o] = s
	}
	c.counters.LogReads++
	err := c.eachBody(o, s.upTo, clock.MaxTime-1, func(at clock.Time, body []byte) error {
		changes, err := codec.DecodeChanges(body)
		for i := range changes {
			if ch := &changes[i]; isKeyChange(ch) && ch.Ops[0].Key.Increment != "" {
				id := documentID{ch.Collection, ch.Generation, ch.Key}
				s.sums[id] = rediskey.Add(cmp.Or(s.sums[id], "0"), ch.Ops[0].Key.Increment)
			}
		}
		s.upTo = at
		return err
	})
	if err != nil {
		delete(c.redis.increments, o)
		return "", err
	}
	sum, found := s.sums[documentID{l.change.Collection, l.change.Generation, l.change.Key}]
	if !found {
		return "", errors.New("the log lacks the increments of a Redis key")
	}
	return sum, nil
}

// forgetStable drops the sums and decisions that no entry can ask for any more.
func (r *redisState) forgetStable(stable clock.Vector) {
	for o, s := range r.increments {
		if stable.At(o) >= s.upTo {
			delete(r.increments, o)
		}
	}
	for o, index := range r.decisions {
		if index.forgetUpTo(stable.At(o)); index.after >= index.upTo {
			delete(r.decisions, o)
		}
	}
}

// isKeyChange reports whether a change is that of a Redis key's document, which has one operation.
func isKeyChange(ch *codec.Change) bool { return len(ch.Ops) == 1 && ch.Ops[0].Kind == crdt.OpKey }

// key merges the change of a Redis key's document into its record.
func (m *merging) key(ch *codec.Change, d *writing, old []byte) error {
	writes := ch.Ops[0].Key.Writes()
	if ch.Ops[0].Key.Exclusive && !writes && (old == nil || codec.RecordHidden(old)) {
		m.reportSecondPop(d, ch.Ops[0])
	}
	if ch.Ops[0].Key.Decided {
		if err := m.checkDecision(ch, d.collection); err != nil {
			return err
		}
	}
	if old == nil && !writes {
		return nil
	}
	if err := m.noteRestart(ch.Ops[0].Key, d, old); err != nil {
		return err
	}
	if err := d.before(old); err != nil {
		return err
	}
	doc, err := m.core.decode(old, d.collection, &m.core.pub)
	if err != nil {
		return corrupt(d.dkey, err)
	}
	if writes {
		if err := m.mergeTruncations(d, doc); err != nil {
			return err
		}
	}
	rival, contested := m.unseenWrite(ch.Ops[0].Key, doc, old)
	losses, err := doc.Merge(m.entry.Stamp, m.seen, ch.Ops[0], &logReader{core: m.core, change: ch})
	if err != nil {
		return err
	}
	if contested {
		m.reportSecondSet(d, ch.Ops[0], rival, losses)
	} else {
		m.losses(d, doc, losses)
	}
	m.core.counters.Merged++
	d.redis.purged = canPurgeKey(doc, d.collection, &m.core.pub)
	if err := m.store(d, doc); err != nil || d.exists || d.collection.Linked() {
		return err
	}
	m.out.Changes[len(m.out.Changes)-1].Stamp = m.entry.Stamp // a removal leaves no stamp in the record
	return nil
}

// keyEffects notes what the change of a document does to the index of keys.
func keyEffects(p *sequencer.Prepared, d *writing) error {
	change := keyindex.Change{Collection: d.collection.Number, Head: d.redis.head}
	if known := d.redis.document; known != nil {
		change.Key, change.Type, change.Before, change.After = known.id.Key, known.id.Type, known.stored, keyindex.EntryOf(known.id, &known.now)
		p.Keys = append(p.Keys, change)
		return nil
	}
	id, ok := rediskey.ParseID(d.key)
	if !ok {
		return corrupt(d.dkey, errors.New("it is not the key of a Redis key's document"))
	}
	if d.redis.byPrefix && id.Type != rediskey.String && !d.exists {
		addRemovedMember(p, d, id)
		return nil
	}
	entry := func(shown bool, record []byte) (keyindex.Entry, error) {
		if !shown {
			return keyindex.Entry{}, nil
		}
		content, err := codec.KeyContent(record)
		return keyindex.EntryOf(id, &content), err
	}
	var errBefore, errAfter error
	change.Key, change.Type = id.Key, id.Type
	change.Before, errBefore = entry(d.stored, d.old)
	change.After, errAfter = entry(d.exists, d.record)
	if err := errors.Join(errBefore, errAfter); err != nil {
		return corrupt(d.dkey, err)
	}
	p.Keys = append(p.Keys, change)
	return nil
}

// updateKeyIndexes adds what the open group does to the indexes of keys to its batch.
func updateKeyIndexes(c *Core, wallMs int64) error {
	var updates []*keyindex.Update
	commits := c.seq.TakeKeyChanges()
	for _, commit := range commits {
		var u *keyindex.Update
		for i := range commit {
			change := &commit[i]
			if u == nil || u.Collection != change.Collection {
				u, updates = keyUpdateFor(c, updates, change.Collection)
			}
			if err := u.Apply(change); err != nil {
				return err
			}
		}
	}
	for _, u := range updates {
		coll, ok := c.schema.Numbered(u.Collection)
		if !ok {
			continue // the group has dropped it
		}
		clashes, err := u.Flush(c.seq)
		if err != nil {
			return err
		}
		c.redis.expiry.note(u.Collection, u.FirstExpiryMs)
		if err := c.redis.reports.correct(c, coll, u, commits, wallMs); err != nil {
			return err
		}
		for i := range clashes {
			if err := reportClash(c, coll, &clashes[i], wallMs); err != nil {
				return err
			}
		}
	}
	return nil
}

func keyUpdateFor(c *Core, updates []*keyindex.Update, collection uint32) (*keyindex.Update, []*keyindex.Update) {
	for _, u := range updates {
		if u.Collection == collection {
			return u, updates
		}
	}
	u := &keyindex.Update{Index: keyindex.Index{Reader: c.db, Keys: c.keys, Collection: collection}}
	return u, append(updates, u)
}

// reportClash writes the conflict record of a container that another type hides. Its documents stay until the key is deleted.
func reportClash(c *Core, coll *schema.Collection, clash *keyindex.Clash, wallMs int64) error {
	const maxSampleBytes = 1 << 20
	read := func(id rediskey.ID) ([]byte, error) {
		return c.current(id.AppendKey(c.keys.DocumentSpace(coll.Number)))
	}
	shown, err := read(clash.Shown)
	if err != nil {
		return err
	}
	kept, lost := ConflictSide{Value: value.Lazy(codec.RecordText(shown)), Present: true}, ConflictSide{Present: true}
	kept.Stamp, _ = codec.RecordRev(shown)
	var members []value.Value
	for i, size := 0, 0; i < len(clash.Hidden) && size < maxSampleBytes; i++ {
		record, err := read(clash.Hidden[i])
		if err != nil {
			return err
		}
		stamp, _ := codec.RecordRev(record)
		members, size, lost.Stamp = append(members, value.Lazy(codec.RecordText(record))), size+len(record), maxStamp(lost.Stamp, stamp)
	}
	lost.Value = value.Object(value.Member{Name: "size", Value: value.Int(clash.HiddenSize)}, value.Member{Name: "members", Value: value.OwnItems(members)})
	r := ConflictRecord{Collection: coll.Name, Key: keyHome(clash.Shown.Key), Path: clash.Hidden[0].Type.String(), Reason: "concurrent", At: wallMs, Kept: kept, Lost: lost}
	c.counters.Conflicts++
	c.seq.Set(c.keys.Conflict(lost.Stamp, r.place()), appendConflict(nil, &r))
	return nil
}

// keyOperations describes the change of a Redis key in an ordered feed. Key is a prefix if the change is a removal of many.
func keyOperations(ch *codec.Change) (changeType string, _ []Operation) {
	if ch.Kind == codec.KeyRemoval {
		return "remove", []Operation{{Type: crdt.OpKey.String(), Value: value.Object(value.Member{Name: "removesPrefix", Value: value.String(ch.Key)})}}
	}
	if changeType = "write"; !ch.Ops[0].Key.Writes() {
		changeType = "remove"
	}
	return changeType, []Operation{{Type: crdt.OpKey.String(), Value: ch.Ops[0].Described()}}
}

// keyPrefix returns the part of a document's key that a Redis key shares with its members.
func keyPrefix(documentKey string) (string, bool) {
	if len(documentKey) < rediskey.KeyChars || !strings.HasPrefix(documentKey, rediskey.Prefix) {
		return "", false
	}
	return documentKey[:rediskey.KeyChars], true
}
