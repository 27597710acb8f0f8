package fabric

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/points"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/value"
)

// When a person (a data subject) is erased or moves to another geo-partition, replicated commits delete their documents. But their
// data also remains in stream messages, time series, records of write conflicts, idempotency records, tombstones and the replication
// log. This file finds those remains in one location's store. It recognizes them by the subject's name, which is the prefix of the
// subject's keys. A string called subject below is the hash of that name, or "" for none.
//
// There are two kinds of pass. An early pass can run as soon as the person is marked as erased. The final pass runs once all locations
// have applied the deletions, and ends by truncating the log. Only the final pass deletes tombstones, masks idempotency records and
// searches the content of messages.

// The limits of one round of a sweep. Commits wait during a round.
const (
	maxSweepRecords = 2048
	maxSweepBytes   = 2 << 20
)

// sweep is the state of one pass. Purge drives it in bounded rounds, and commits the changes of each round without replicating them.
type sweep struct {
	core       *Core
	reader     kv.Reader
	set        *SubjectSet        // the subjects to erase
	final      bool               // this is the final pass
	closedAt   clock.Time         // when the last of the subjects was marked as erased or moved
	blocked    map[string]string  // the subjects that this pass cannot finish, with what each waits for
	truncateAt purgeMark          // the log position up to which entries may hold the subjects' data; the log will be truncated there
	work       sequencer.Prepared // the writes of the current round

	records  *subjectRecords
	markedMs map[string]int64  // the time of each subject's purgeMark
	held     map[string]string // see Purge.Held

	abandonedBefore func(stream string) int64 // see Erasure
	isUnlisted      func(stream string, properties, payload []byte) bool
	keepsUnclear    bool

	onlyPoints    bool
	keepsMessages map[string]bool // the moved subjects whose messages stay until they expire
}

// sweepScan is the progress of a sweep through the keys with a prefix.
type sweepScan struct {
	prefix  []byte
	from    []byte             // the key at which the next round begins; nil at the end
	coll    *schema.Collection // nil if the keys belong to none
	round   func(*sweepScan) error
	changed bool // erasePoints has erased something since the scan last started
}

func newSweepScan(prefix []byte, coll *schema.Collection, round func(*sweepScan) error) *sweepScan {
	return &sweepScan{prefix: prefix, from: prefix, coll: coll, round: round}
}

// visitRound visits the records of one round.
func (s *sweep) visitRound(scan *sweepScan, visit func(key, data []byte) error) error {
	from, records, size := scan.from, 0, 0
	scan.from = nil
	err := each(s.reader, from, layout.End(scan.prefix), func(key, data []byte) error {
		if records == maxSweepRecords || size >= maxSweepBytes {
			scan.from = bytes.Clone(key)
			return errStopScan
		}
		records, size = records+1, size+len(data)
		return visit(key, data)
	})
	if errors.Is(err, errStopScan) {
		return nil
	}
	return err
}

// newRecordScan returns a scan that handles each record by itself.
func (s *sweep) newRecordScan(prefix []byte, visit func(key, data []byte) error) *sweepScan {
	return newSweepScan(prefix, nil, func(scan *sweepScan) error { return s.visitRound(scan, visit) })
}

func (s *sweep) changes() int { return len(s.work.Puts) + len(s.work.Deletes) }

func (s *sweep) put(key, data []byte) {
	s.work.Puts = append(s.work.Puts, sequencer.Put{Key: bytes.Clone(key), Value: data, Guard: guard(key)})
}

func (s *sweep) delete(key []byte) {
	s.work.Deletes = append(s.work.Deletes, sequencer.Put{Key: bytes.Clone(key), Guard: guard(key)})
}

// scans returns a scan for each key range that can hold a subject's data. It runs while commits are locked out.
func (s *sweep) scans(erasers []RecordEraser) (list []*sweepScan, err error) {
	c := s.core
	var placedStreams []*schema.Collection
	for _, coll := range c.schema.All() {
		if isPlacedStream(coll) {
			placedStreams = append(placedStreams, coll)
		}
		own, err := s.scansOf(coll)
		if err != nil {
			return nil, err
		}
		list = append(list, own...)
	}
	if s.onlyPoints {
		return list, nil
	}
	tables := c.keys.Space(nil, layout.Tables)
	err = eachTable(s.reader, tables, layout.End(tables), func(id TableID, _ int64) (bool, error) {
		if id.parksMessages() { // a subscription keeps copies of delayed or failed messages in this table
			outlivesMoves, isSharded := slices.ContainsFunc(placedStreams, id.readsStream), id.readsShardedStream(c.schema)
			list = append(list, s.newRecordScan(append(id.cellSpace(c.keys), id.copyPrefix()...), func(key, data []byte) error {
				s.eraseRedeliveryCopy(key, data, outlivesMoves, isSharded)
				return nil
			}))
		}
		return true, nil
	})
	list = append(list, s.conflictScan(erasedConflicts{subjects: s.set}))
	for _, eraser := range erasers {
		list = append(list, s.newRecordScan(recordKey(c.keys, eraser.Prefix), func(key, data []byte) error {
			kept, err := eraser.Erase(data, s.set)
			if err == nil && !bytes.Equal(kept, data) {
				s.put(key, kept)
			}
			return err
		}))
	}
	if s.final {
		list = append(list, s.newRecordScan(c.keys.Space(nil, layout.Idempotency), s.maskIdempotencyRecord), s.foldingScan())
	}
	return list, err
}

// isPlacedStream is false for the events of a placed collection, which repeat its documents.
func isPlacedStream(coll *schema.Collection) bool {
	return coll.Stream != nil && coll.Placement != nil && coll.Publisher.Name == ""
}

// scansOf returns the scans of one collection. They ignore its type: if locations concurrently create it with different types, it can
// hold messages, time series points and documents at once.
func (s *sweep) scansOf(coll *schema.Collection) ([]*sweepScan, error) {
	keys := s.core.keys
	var list []*sweepScan
	if !s.onlyPoints {
		list = append(list, newSweepScan(logOf(s.core, coll).BatchSpace(), coll, s.eraseMessages))
	}
	layouts, err := points.Layouts(s.reader, keys, coll.Number)
	for _, hash := range layouts {
		list = append(list, newSweepScan(points.Space(keys, coll.Number, hash), coll, s.erasePoints))
	}
	if s.final && !coll.Derived { // Derived: the rows of a materialized view
		list = append(list, newSweepScan(keys.DocumentSpace(coll.Number), coll, s.eraseTombstones))
	}
	return list, err
}

// subjectOfMessage finds the subject of a message. An error record, a log line or a queued request may have no key,
// so the final pass also searches its content.
func (s *sweep) subjectOfMessage(m *codec.Message, searchContent bool) string {
	if searchContent && !s.final && s.records.hasOthers(s.records.listedIn(m)) { // it may be undelivered
		return ""
	}
	if subject := s.set.OfShardMessage(m, searchContent); subject != "" {
		return subject
	}
	if searchContent && s.final {
		return s.set.ofDerived(s.records, string(m.Key), ListedSubjects(m.Properties), m.Key, m.Payload, m.Properties)
	}
	return s.set.OfKey(string(m.Key))
}

// eraseMessages deletes the subjects' messages from a stream. The replication log has a second copy of them, which the final pass
// handles too.
func (s *sweep) eraseMessages(scan *sweepScan) error {
	coll := scan.coll
	round := messages.Compaction{Log: logOf(s.core, coll), Reader: s.reader}
	err := s.visitRound(scan, func(key, data []byte) error {
		b, err := messages.ReadBatch(key, data)
		if err != nil {
			return err
		}
		var subjects []string
		erased, err := round.Erase(&b, func(m *codec.Message) bool {
			geoPartitioned := coll.Placement != nil
			subject := s.subjectOfMessage(m, !geoPartitioned)
			if subject == "" && !geoPartitioned {
				subject = s.judgeMessage(m, b.Stamp, coll.Name)
			}
			if subject != "" || geoPartitioned && !s.truncateAt.vector.Covers(b.Stamp) { // it goes, or was published after the erasure
				s.set.TakeUnclear()
			}
			s.holdUnclear(coll, b.Stamp)
			if subject == "" || s.keepsMessages[subject] && isPlacedStream(coll) {
				return false
			}
			subjects = append(subjects, subject)
			return true
		})
		if erased == 0 || err != nil {
			return err
		}
		s.work.Counts = append(s.work.Counts, sequencer.Count{Collection: coll.Number, Delta: -int64(erased)})
		if !s.final || s.truncateAt.vector.Covers(b.Stamp) { // truncating the log will delete a covered entry
			return nil
		}
		return s.stripEntry(b.Stamp, coll, subjects)
	})
	if err != nil {
		return err
	}
	return round.AddWrites(&s.work)
}

// stripEntry removes a stream's messages from a log entry that lies after s.truncateAt. If it cannot, the
// subjects wait for a later truncation. The stamp identifies the entry by its commit time and the location that wrote it.
func (s *sweep) stripEntry(stamp clock.Stamp, stream *schema.Collection, subjects []string) error {
	key := s.core.keys.LogRecord(nil, stamp.Origin, stamp.Time)
	record, found, err := s.reader.Get(key)
	if err != nil || !found {
		return err
	}
	id := stream.Identity()
	record, stripped, err := codec.StripRecord(stamp.Time, record, id.Name, id.Generation)
	if err != nil {
		return corrupt(key, err)
	}
	if stripped && s.core.pub.stable.Covers(stamp) { // all locations have the entry
		s.put(key, record)
		return nil
	}
	for _, subject := range subjects {
		s.block(subject, "a recent message of "+stream.Name+" to leave the history")
	}
	return nil
}

// block keeps this pass from finishing a subject, because log entries after the truncation point hold its data, or will. It deletes
// the truncation point stored for the subject, so that the next pass chooses a new one.
func (s *sweep) block(subject, waitsFor string) {
	if s.blocked[subject] == "" {
		s.blocked[subject] = waitsFor
		s.delete(purgeMarkKey(s.core.keys, subject))
	}
}

// clearEntry turns the log entry at the truncation point, if it still exists, into one that the log can begin with. All locations must
// have the entry. It loses its changes, keeps its place in the log's hash chain, and lists its causal dependencies in full, so that
// decoding needs no earlier entry. It is marked as stripped, so replication never sends it.
func (s *sweep) clearEntry(stamp clock.Stamp) error {
	key := s.core.keys.LogRecord(nil, stamp.Origin, stamp.Time)
	record, found, err := s.reader.Get(key)
	if err != nil || !found {
		return err
	}
	head, err := s.core.loadHead(clock.Row{Origin: stamp.Origin, Time: stamp.Time})
	if err != nil {
		return err
	}
	e := codec.Entry{Stamp: stamp, Deps: head.Past.Deps, System: head.Past.System, Strippable: true}
	if e.Prev, e.Chain, err = codec.RecordChain(stamp.Time, record); err == nil {
		record, err = codec.StripCells(stamp.Time, codec.AppendLogRecord(nil, &e, head.Past, true))
	}
	if err != nil {
		return corrupt(key, err)
	}
	s.put(key, record)
	return nil
}

// erasePoints deletes the subjects' points from a time series.
func (s *sweep) erasePoints(scan *sweepScan) error {
	eraser := points.NewEraser(s.reader, scan.prefix, seriesSelector(s.set.readKey, s.core.region, scan.coll,
		func(key string) bool { return s.set.OfKey(key) != "" }, func(subject string) bool { return s.set.ofErased(subject) != "" }))
	if err := s.visitRound(scan, eraser.Visit); err != nil {
		return err
	}
	round, err := eraser.Finish()
	if err != nil {
		return err
	}
	if !round.Empty() {
		scan.changed = true
		s.work.Puts, s.work.Deletes = append(s.work.Puts, round.Puts...), append(s.work.Deletes, round.Deletes...)
		s.work.Changes = []changelog.Change{{Type: changelog.Points, Collection: scan.coll.Number, Name: scan.coll.Name}}
	}
	if scan.from == nil && scan.changed { // background maintenance may have moved points behind the scan
		scan.from, scan.changed = scan.prefix, false
	}
	return nil
}

// eraseRedeliveryCopy deletes a subject's message that a subscription has stored for a later delivery.
func (s *sweep) eraseRedeliveryCopy(key, data []byte, outlivesMoves, isSharded bool) {
	m := parkedMessage(data)
	subject := s.subjectOfMessage(&m, !isSharded)
	if subject != "" && !(outlivesMoves && s.keepsMessages[subject]) {
		s.delete(key)
	}
}

// conflictScan returns a scan that deletes the conflict records which erased hides, and stores the reasons which it replaces.
func (s *sweep) conflictScan(erased erasedConflicts) *sweepScan {
	keys := s.core.keys
	return s.newRecordScan(keys.Space(nil, layout.Conflicts), func(key, data []byte) error {
		r, err := decodeConflict(data)
		switch reason := r.Reason; {
		case err != nil:
			return corrupt(key, err)
		case erased.hide(&r):
			s.delete(key)
			if strings.HasPrefix(reason, reasonSalvaged) {
				s.delete(conflictNote(keys, noteUnseen, key))
				s.delete(conflictNote(keys, noteSeen, key))
			}
		case r.Reason != reason:
			s.put(key, appendConflict(nil, &r))
		}
		return nil
	})
}

// ownsConflict reports whether a conflict record has data of one of the subjects.
func (s *SubjectSet) ownsConflict(r *ConflictRecord) bool {
	return s.OfShardRetained(r.Collection, r.Key) != "" || s.OfCopy(r.Key, value.AppendJSON(nil, r.Kept.Value), value.AppendJSON(nil, r.Lost.Value)) != ""
}

// maskReason replaces a reason that names one of the subjects.
func (s *SubjectSet) maskReason(r *ConflictRecord) {
	if s.NamedIn([]byte(r.Reason)) != "" {
		r.Reason = reasonSalvaged + ": the transaction also wrote to a data subject that is now closed"
	}
}

// maskIdempotencyRecord masks the subjects' document keys in an idempotency record. The record stays, so that a repeated request does not
// write other subjects' documents twice.
func (s *sweep) maskIdempotencyRecord(key, data []byte) error {
	r := codec.NewReader("idempotency record", data)
	receipt, _ := readResults(&r, r.Stamp())
	if r.Err() != nil {
		return corrupt(key, r.Err())
	}
	var masked []byte
	from := codec.StampSize
	for _, result := range receipt.Results {
		if s.set.OfDocumentKey(result.Key) == "" {
			continue
		}
		if masked == nil {
			masked = bytes.Clone(data)
		}
		encoded := codec.AppendBytes(nil, result.Key)
		from += bytes.Index(data[from:], encoded) + len(encoded)
		copy(masked[from-len(result.Key):], bytes.Repeat([]byte{'-'}, len(result.Key)))
	}
	if masked != nil {
		s.put(key, masked)
	}
	return nil
}

// eraseTombstones deletes the subjects' tombstones, even those that ordinary garbage collection keeps because they hold the state of a
// bounded counter. A document that cannot be deleted yet blocks its subject.
func (s *sweep) eraseTombstones(scan *sweepScan) error {
	coll := scan.coll
	return s.visitRound(scan, func(dkey, record []byte) error {
		if isStaleReply(coll, record, s.closedAt) { // the stored result of an earlier function call may hold any subject's data
			for subject := range s.set.records {
				s.block(subject, "the stored results of function calls to expire")
			}
		}
		key := string(dkey[len(scan.prefix):])
		subject := s.set.ofDocument(coll, key, record)
		if subject == "" && coll.Name == exportsCollection {
			stamp, _ := codec.RecordRev(record)
			subject = s.judgeDerived(subjectsOfExport(record), stamp, "")
		}
		if subject == "" {
			return nil
		}
		deletable, err := s.removalIsStable(&writing{collection: coll, key: key, dkey: dkey}, record)
		if deletable {
			s.delete(dkey)
			s.delete(s.core.keys.Hidden(coll.Number, key)) // the foreign-key bookkeeping of the tombstone
		} else {
			s.block(subject, "the removal of a document of "+coll.Name)
		}
		return err
	})
}

// removalIsStable reports whether a record is a tombstone that all locations have, and that no foreign key still needs.
func (s *sweep) removalIsStable(d *writing, record []byte) (bool, error) {
	if !codec.RecordHidden(record) || codec.RecordOrphaned(record) { // it is visible, or hidden only because its foreign key dangles
		return false, nil
	}
	doc, err := codec.DecodeDocument(record)
	if err != nil {
		return false, corrupt(d.dkey, err)
	}
	if s.core.pub.mayRestamp(d.collection, doc.Touched()) {
		return false, nil
	}
	if len(d.collection.ReferencedBy) > 0 {
		return canFoldRemoved(s.core, d, doc) // also checks that no foreign key needs the tombstone
	}
	appliedByAllCopies := s.core.pub.foldable(d.collection)
	return doc.Stable(appliedByAllCopies), nil
}
