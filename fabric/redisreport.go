package fabric

import (
	"cmp"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// The removal of an expired Redis key waits for all locations. So each location tells its own changelog of the expiry, as it does for
// a ttl index, and feeds, live queries and materialized queries drop the key's documents.
//
// One document holds the expiry of all members. A change of that document can therefore hide them or bring them back, and the
// changelog needs a change for each.

// expiryReports has how far the expiries of each collection are reported. It is not stored, so a restart reports those keys again
// that still await their removal.
type expiryReports struct {
	upTo map[uint32]expiryPosition // only of collections that may have expired keys
	// extended has the containers that were extended in time since the last round. A group becomes visible some time after its seal,
	// and until then a reader may have found the old expiry passed.
	extended []extendedContainer
}

type extendedContainer struct {
	collection uint32
	key        rediskey.Digest
	beforeMs   int64 // the old expiry
}

// expiryPosition is a place in the order of expiry times and document keys.
type expiryPosition struct {
	atMs  int64
	after string // the last reported document that expires at atMs; empty if all are reported
}

// advance reports a bounded number of the documents that have expired since the last call.
func (r *expiryReports) advance(c *Core, wallMs int64) (more bool, _ error) {
	if !hasRedisKeys(c.schema) {
		return false, nil
	}
	e := &c.redis.expiry
	if err := e.load(c); err != nil {
		return false, err
	}
	if err := r.reviveExtended(c, wallMs); err != nil {
		return false, err
	}
	earlier := r.upTo
	r.upTo = nil
	for _, number := range slices.Sorted(maps.Keys(e.next)) {
		coll, ok := c.schema.Numbered(number)
		if !ok || e.next[number] > wallMs {
			continue
		}
		from := earlier[number]
		if from.atMs < e.next[number] { // the removed keys have left tombstones in the index
			from = expiryPosition{atMs: e.next[number] - 1}
		}
		reached, changes, err := nextExpiredDocuments(c, coll, from, wallMs)
		if err != nil {
			return false, err
		}
		if r.upTo == nil {
			r.upTo = map[uint32]expiryPosition{}
		}
		r.upTo[number], more = reached, more || reached.after != ""
		if len(changes) > 0 {
			c.seq.Record(changes)
			c.upkeep.reporting = true
		}
	}
	return more, nil
}

// onVisible forgets the extensions that have become visible before their old expiry.
func (r *expiryReports) onVisible(wallMs int64) {
	r.extended = slices.DeleteFunc(r.extended, func(e extendedContainer) bool { return e.beforeMs > wallMs })
}

// reviveExtended reports the members of the extended containers that a reader may have found expired.
func (r *expiryReports) reviveExtended(c *Core, wallMs int64) error {
	r.onVisible(wallMs)
	due := r.extended
	r.extended = nil
	var changes []changelog.Change
	done := map[extendedContainer]bool{}
	for _, e := range due {
		coll, exists := c.schema.Numbered(e.collection)
		if e.beforeMs = 0; !exists || done[e] {
			continue
		}
		done[e] = true
		own := keyHome(e.key)
		if atMs, err := keyExpiryOf(c.db, c.keys, coll.Number, own); err != nil {
			return err
		} else if atMs != 0 && atMs <= wallMs {
			continue
		}
		index := keyindex.Index{Reader: c.db, Keys: c.keys, Collection: coll.Number}
		if err := eachKeyDocument(&index, e.key, own, func(key string, record []byte) bool {
			if _, shows, _ := visible(coll, key, record, wallMs); shows {
				changes = append(changes, revivalChange(coll, key, record))
			}
			return true
		}); err != nil {
			return err
		}
	}
	if len(changes) > 0 {
		c.seq.Record(changes)
		c.upkeep.reporting = true
	}
	return nil
}

// nextExpiredDocuments returns the changes for the next expired documents, and the position after them.
func nextExpiredDocuments(c *Core, coll *schema.Collection, from expiryPosition, wallMs int64) (reached expiryPosition, changes []changelog.Change, _ error) {
	reached = expiryPosition{atMs: wallMs}
	first, resumes := rediskey.ParseID(from.after)
	if !resumes {
		from.atMs++
	}
	var failed error
	index := keyindex.Index{Reader: c.db, Keys: c.keys, Collection: coll.Number}
	err := index.EachExpiryFrom(from.atMs, first.Key, func(atMs int64, digest rediskey.Digest) bool {
		if atMs > wallMs {
			return false
		}
		after := ""
		if resumes && atMs == from.atMs && digest == first.Key {
			after = from.after
		}
		failed = eachKeyDocument(&index, digest, after, func(key string, record []byte) bool {
			if changes = append(changes, expiryChange(coll, key, record)); len(changes) == upkeepChunk {
				reached = expiryPosition{atMs, key}
			}
			return reached.after == ""
		})
		return failed == nil && reached.after == ""
	})
	return reached, changes, cmp.Or(failed, err)
}

// eachKeyDocument visits the stored documents of a Redis key that follow the document after, or all, until visit returns false. It may keep the records.
func eachKeyDocument(index *keyindex.Index, digest rediskey.Digest, after string, visit func(key string, record []byte) bool) error {
	own := index.Keys.Document(nil, index.Collection, keyHome(digest))
	if after == "" {
		after = keyHome(digest)
		record, found, err := index.Reader.Get(own)
		if err != nil || found && !codec.RecordHidden(record) && !visit(after, record) {
			return err
		}
	}
	if head, err := index.Head(digest); err != nil || !head.HasMembers() { // most keys are strings, and a scan costs more
		return err
	}
	it, err := index.Reader.Scan(append(index.Keys.Document(nil, index.Collection, after), 0), layout.End(own))
	if err != nil {
		return err
	}
	for it.Next() {
		if !codec.RecordHidden(it.Value()) && !visit(string(it.Key()[documentKeyOffset:]), slices.Clone(it.Value())) {
			break
		}
	}
	return it.Close()
}

func expiryChange(coll *schema.Collection, key string, record []byte) changelog.Change {
	stamp, hash := codec.RecordRev(record)
	return changelog.Change{Type: changelog.Expire, Collection: coll.Number, Name: coll.Name, Key: key, Stamp: stamp, Hash: hash, Before: shownBy(record)}
}

// revivalChange reports a document that shows again as inserted.
func revivalChange(coll *schema.Collection, key string, record []byte) changelog.Change {
	change := expiryChange(coll, key, record)
	change.Type, change.Text, change.Before = changelog.Write, change.Before, []byte{}
	return change
}

// correct adds to the changelog what the open group does to expired keys, and advance will not report. It follows the Flush of u.
func (r *expiryReports) correct(c *Core, coll *schema.Collection, u *keyindex.Update, commits [][]keyindex.Change, wallMs int64) error {
	x := expiryCorrection{core: c, coll: coll, wallMs: wallMs, reportedMs: r.upTo[coll.Number].atMs}
	if x.reportedMs > wallMs { // the clock was set back
		x.reportedMs, r.upTo[coll.Number] = wallMs, expiryPosition{atMs: wallMs}
	}
	for _, commit := range commits {
		for i := range commit {
			if err := x.noteExpiryChange(u, &commit[i]); err != nil {
				return err
			}
		}
	}
	if x.reportedMs == 0 && len(x.containers) == 0 {
		return nil
	}
	if err := x.hideWrites(); err != nil {
		return err
	}
	for _, digest := range x.containers {
		if err := x.updateMembers(&u.Index, digest); err != nil {
			return err
		}
	}
	if len(x.changes) > 0 {
		c.seq.Record(x.changes)
		c.upkeep.reporting = true
	}
	return nil
}

// expiryCorrection is the work of expiryReports.correct for one collection.
type expiryCorrection struct {
	core       *Core
	coll       *schema.Collection
	wallMs     int64
	reportedMs int64 // advance does not return to the expiries up to this time

	containers []rediskey.Digest // whose members the group may have hidden or brought back
	beforeMs   map[string]int64  // their expiries before the group, by the key of their own document
	covered    map[string]bool   // the documents that need no further change
	changes    []changelog.Change
}

func (x *expiryCorrection) isReported(atMs int64) bool { return atMs != 0 && atMs <= x.reportedMs }

func (x *expiryCorrection) isHidden(atMs int64) bool { return atMs != 0 && atMs <= x.wallMs }

func (x *expiryCorrection) noteExpiryChange(u *keyindex.Update, change *keyindex.Change) error {
	before, after := change.Before.ExpiresMs, change.After.ExpiresMs
	extendedInTime := before > x.wallMs && (after == 0 || after > before)
	if change.Collection != x.coll.Number || before == after || !extendedInTime && !x.isHidden(before) && !x.isReported(after) {
		return nil
	}
	if hasMembers, err := u.HasMembers(change.Key); !hasMembers || err != nil {
		return err
	}
	if reports := &x.core.redis.reports; extendedInTime {
		reports.extended = append(reports.extended, extendedContainer{x.coll.Number, change.Key, before})
		return nil
	}
	own := keyHome(change.Key)
	if _, noted := x.beforeMs[own]; !noted {
		if x.beforeMs == nil {
			x.beforeMs = map[string]int64{}
		}
		x.containers, x.beforeMs[own] = append(x.containers, change.Key), before
	}
	return nil
}

// current returns a record as the open group leaves it.
func (x *expiryCorrection) current(key string) ([]byte, error) {
	return x.core.current(x.core.keys.Document(nil, x.coll.Number, key))
}

// hideWrites reports the expiry of the documents that the group has written to keys whose expiry is already reported.
func (x *expiryCorrection) hideWrites() error {
	x.covered = map[string]bool{}
	lastKey, isReported := "", false
	for _, t := range x.core.seq.Recorded() {
		for i := range t.Changes {
			ch := &t.Changes[i]
			own, ok := keyPrefix(ch.Key)
			if !ok || ch.Collection != x.coll.Number || t.Stamp.IsZero() && ch.Type == changelog.Expire || x.covered[ch.Key] {
				continue
			}
			if own != lastKey {
				record, err := x.current(own)
				if err != nil {
					return err
				}
				lastKey, isReported = own, x.isReported(expiryInKeyRecord(record))
			}
			if _, noted := x.beforeMs[own]; noted || isReported {
				x.covered[ch.Key] = true
			}
			if !isReported {
				continue
			}
			if record, err := x.current(ch.Key); err != nil {
				return err
			} else if record != nil && !codec.RecordHidden(record) {
				x.changes = append(x.changes, expiryChange(x.coll, ch.Key, record))
			}
		}
	}
	return nil
}

// updateMembers reports the members that the group has not written, if their container has expired or is alive again.
func (x *expiryCorrection) updateMembers(stored *keyindex.Index, digest rediskey.Digest) error {
	own := keyHome(digest)
	record, err := x.current(own)
	if err != nil {
		return err
	}
	before, after := x.beforeMs[own], expiryInKeyRecord(record)
	describe := expiryChange
	switch {
	case x.isHidden(before) && (after == 0 || after > x.wallMs):
		describe = revivalChange
	case !x.isReported(after), before != 0 && before < x.reportedMs: // advance will report them, or has done so
		return nil
	}
	return eachKeyDocument(stored, digest, own, func(key string, record []byte) bool {
		if _, shows, _ := visible(x.coll, key, record, x.wallMs); shows && !x.covered[key] {
			x.changes = append(x.changes, describe(x.coll, key, record))
		}
		return true
	})
}
