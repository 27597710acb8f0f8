package backup

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/store/kv"
)

// After a crash, the new generation reserves its first segments for the slots of the journal. Once the object store answers, the
// Shipper finds out where the old log ends, uploads the later batches in those segments, and links the two generations. It never
// adds to the old generation, whose writer may still run on another copy of the store.

// maxJournalLogs limits the journal of a location that keeps crashing before it uploads anything.
const maxJournalLogs = 64

var errUnrecoverable = errors.New("the last writes before this start cannot be recovered")

// Recover continues the log of a shipper that has left no Handoff. previous is the Config.Session of the last process that had the
// store open. Call it before the first write and before Run. It makes no request.
func (s *Shipper) Recover(previous string) (recovering bool) {
	db, nowMs := s.cfg.DB, s.cfg.Env.Clock.WallMs()
	head, usable := readHead(db)
	if !usable || s.cfg.Repository == nil || s.cfg.Session == "" || head.Session != previous || head.Store != s.cfg.Store || len(head.Logs) >= maxJournalLogs {
		return false
	}
	lastSlot, lastMs, err := head.end(db)
	if err != nil || head.skipIdleSlots(db) != nil || nowMs <= lastMs-clockToleranceMs {
		return false
	}
	own := journalLog{Generation: s.cfg.Env.Rand.Uint64(), Base: head.First, Recovered: lastSlot + 1 - head.First}
	next, batch := head, db.NewBatch()
	next.Session, next.Open, next.UntilMs, next.Logs = s.cfg.Session, lastSlot+1, max(nowMs, lastMs+1), append(slices.Clone(head.Logs), own)
	// Later recoveries must not take the slots that were incomplete at this crash for complete in the old log.
	next.Logs[len(head.Logs)-1].End = head.Open
	if next.writeTo(batch); commit(db, batch) != nil {
		return false
	}
	g := &generation{id: own.Generation, base: own.Base, journal: &next, usedSlots: next.Open}
	s.recovery = &recovery{db: db, repository: s.cfg.Repository, earlier: next.Logs[:len(head.Logs)], own: own, startMs: next.UntilMs}
	s.recorder.open = &openSegment{generation: g, number: own.Recovered, untilMs: next.UntilMs}
	signal(s.snapshotDue)
	return true
}

func readHead(db kv.Reader) (head journalHead, usable bool) {
	if _, broken, err := db.Get([]byte(brokenKey)); broken || err != nil {
		return head, false
	}
	data, _, err := db.Get([]byte(headKey))
	usable = err == nil && json.Unmarshal(data, &head) == nil && head.Version == journalVersion && len(head.Logs) > 0
	return head, usable
}

// end returns the last slot and the last time of the journal.
func (h *journalHead) end(db kv.Reader) (slot, timeMs int64, err error) {
	it, err := db.Scan(entryKey(h.Open, 0), []byte(entriesEnd))
	if err != nil {
		return 0, 0, err
	}
	if slot, timeMs = h.Open, h.UntilMs; it.Last() {
		if slot = slotOf(it.Key()); len(it.Value()) > 8 {
			timeMs = max(timeMs, int64(binary.BigEndian.Uint64(it.Value())))
		}
	}
	return slot, timeMs, it.Close()
}

// skipIdleSlots advances a head that an idle time has left behind, so that no segments are reserved for that time. When the first
// entry was written, only the two slots before it can have been waiting for their upload.
func (h *journalHead) skipIdleSlots(db kv.Reader) error {
	it, err := db.Scan(entryKey(h.First, 0), []byte(entriesEnd))
	if err != nil {
		return err
	}
	if it.Next() {
		if slot := slotOf(it.Key()) - 2; slot > h.Open {
			h.First, h.Open = slot, slot
		}
	}
	return it.Close()
}

// finishRecovery uploads the journal that Recover has found, if any. After an error it must be called again.
func (s *Shipper) finishRecovery(ctx context.Context) error {
	if s.recovery == nil {
		return nil
	}
	switch err := s.recovery.upload(ctx); {
	case errors.Is(err, errUnrecoverable):
		s.cfg.Log.Warn("the backup has a gap until the first snapshot after this start", "cause", err)
	case err != nil:
		return err
	default:
		s.cfg.Log.Info("the last writes before this start are in the backup; continuing its history")
	}
	s.recovery = nil
	return nil
}

// recovery is the upload of a journal.
type recovery struct {
	db         kv.Reader
	repository *Repository
	earlier    []journalLog
	own        journalLog
	startMs    int64  // when the new generation began to record
	link       string // the name of the link that the last attempt was working towards
	uploaded   int64  // the segments that are uploaded for that link, which the next attempt skips
}

// upload writes the link last, because restores ignore the segments without it.
func (r *recovery) upload(ctx context.Context) error {
	parent, err := r.findParent(ctx)
	if err != nil {
		return err
	}
	from := min(parent.Base+parent.segments, parent.End)
	if from < r.own.Base || parent.ahead || parent.untilMs > r.startMs {
		return fmt.Errorf("%w: the log in the object store does not match this store or its clock", errUnrecoverable)
	}
	if link := fmt.Sprintf(linkPattern, r.own.Generation, parent.Generation, parent.segments); link != r.link {
		r.link, r.uploaded = link, 0
	}
	it, err := r.db.Scan(entryKey(from, 0), []byte(entriesEnd))
	if err != nil {
		return fmt.Errorf("%w: %w", errUnrecoverable, err)
	}
	err = r.uploadEntries(ctx, it, parent.untilMs)
	if readErr := it.Close(); readErr != nil {
		return fmt.Errorf("%w: %w", errUnrecoverable, readErr)
	} else if err != nil {
		return err
	}
	return r.put(ctx, r.link, nil)
}

// uploadedLog describes what the object store has of a generation.
type uploadedLog struct {
	journalLog
	segments, untilMs int64
	ahead             bool // it may have batches that this store lacks
}

// findParent returns the newest generation that has got past its own recovery.
func (r *recovery) findParent(ctx context.Context) (uploadedLog, error) {
	empty, err := r.repository.encode(entryName, nil, nil, nil)
	if err != nil {
		return uploadedLog{}, err
	}
	prefix := r.repository.prefix(logFolder)
	for _, log := range slices.Backward(r.earlier) {
		objects, err := r.repository.Bucket.List(ctx, prefix+segmentID{generation: log.Generation}.generationName())
		if err != nil {
			return uploadedLog{}, err
		}
		c, u := parseLog(prefix, objects), uploadedLog{journalLog: log}
		for id, s := range c.segments {
			u.segments, u.untilMs = max(u.segments, id.number+1), max(u.untilMs, s.untilMs)
		}
		for number := log.End - log.Base; number < u.segments && !u.ahead; number++ { // the head does not count idle segments
			u.ahead = c.segments[segmentID{log.Generation, number}].Size != int64(len(empty))
		}
		if u.segments > log.Recovered || u.segments > 0 && len(c.links) > 0 {
			return u, nil
		}
	}
	return uploadedLog{}, fmt.Errorf("%w: the object store has no earlier log", errUnrecoverable)
}

// uploadEntries fills the reserved segments, one at a time. Those whose slots the parent has uploaded stay empty.
func (r *recovery) uploadEntries(ctx context.Context, it kv.Iterator, untilMs int64) error {
	incomplete := fmt.Errorf("%w: they include a very large commit, or an erasure has purged them", errUnrecoverable)
	more := it.Next()
	for number := range r.own.Recovered {
		var segment []byte
		for ; more && slotOf(it.Key()) == r.own.Base+number; more = it.Next() {
			entry := it.Value()
			if len(entry) <= 8 {
				return incomplete
			}
			operations, err := r.repository.decode(entryName, entry[8:])
			if err != nil {
				return fmt.Errorf("%w: %w", errUnrecoverable, err)
			}
			untilMs = max(untilMs, int64(binary.BigEndian.Uint64(entry)))
			segment = appendBatch(segment, untilMs, operations)
		}
		if number < r.uploaded {
			continue
		}
		if err := r.put(ctx, fmt.Sprintf(segmentPattern, r.own.Generation, number, untilMs), segment); err != nil {
			return err
		}
		r.uploaded++
	}
	for ; more; more = it.Next() { // EraseJournal may have run since the start
		if len(it.Value()) == 0 {
			return incomplete
		}
	}
	return nil
}

func (r *recovery) put(ctx context.Context, name string, content []byte) error {
	name = r.repository.prefix(logFolder) + name
	data, err := r.repository.encode(name, content, nil, nil)
	if err != nil {
		return err
	}
	return r.repository.Bucket.Put(ctx, name, data)
}
