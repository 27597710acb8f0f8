package backup

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/store/kv"
)

// A crash loses the segments that wait in memory. So each batch also writes a copy of itself into the store, which stays until its
// segment is uploaded. These copies are the journal. A copy is atomic with its batch and is replicated with it, so after a crash or
// a failover the journal has exactly the batches that the store has. recovery.go uploads them.

const (
	// JournalPrefix begins all keys of the journal. They are not backed up.
	JournalPrefix = "\xfe"
	// An entry's key continues with a slot and an index (8 bytes each). Its value is a time (8 bytes) and the operations, encoded like an
	// object. An empty value means that the journal lacks a batch of this slot or an earlier one.
	entryPrefix = JournalPrefix + "e"
	entriesEnd  = JournalPrefix + "f"
	headKey     = JournalPrefix + "h"
	// brokenKey is present if the store has a batch that belongs to no slot.
	brokenKey = JournalPrefix + "x"

	journalVersion = 1
	entryName      = "journal" // authenticated in place of an object's name
	// maxEntryBytes keeps the journal from doubling a very large batch.
	maxEntryBytes = 32 << 20
)

// journalHead describes the journal. A slot holds the batches of one segment. Unlike segments, slots are numbered across crashes.
type journalHead struct {
	Version int       `json:"version"`
	Session string    `json:"session"` // see Config.Session
	Store   StoreInfo `json:"store"`
	First   int64     `json:"first"`   // earlier slots are uploaded and deleted
	Open    int64     `json:"open"`    // earlier slots are complete in this store
	UntilMs int64     `json:"untilMs"` // the end of those
	// Logs lists the generations that may have uploaded slots, the current one last.
	Logs []journalLog `json:"logs"`
}

// journalLog maps the segments of a generation to slots.
type journalLog struct {
	Generation uint64 `json:"generation"`
	Base       int64  `json:"base"`      // the slot of segment 0
	Recovered  int64  `json:"recovered"` // the number of its segments that hold batches from before a crash
	End        int64  `json:"end"`       // once it has ended: the first slot that it had not completed
}

func entryKey(slot int64, index int) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(entryPrefix), uint64(slot)), uint64(index))
}

func slotOf(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[len(entryPrefix):])) }

func (h *journalHead) writeTo(batch kv.Batch) {
	data, _ := json.Marshal(h) // these types cannot fail
	batch.Set([]byte(headKey), data)
}

func commit(db kv.DB, batch kv.Batch) error {
	pending, err := db.Apply(batch)
	if err != nil {
		return err
	}
	return pending.Wait()
}

// startJournal replaces the journal with an empty one for g. After a failure g runs without one. No batch may be in progress.
func (r *recorder) startJournal(g *generation, untilMs int64, earlier ...journalLog) {
	if r.session == "" {
		return
	}
	head := &journalHead{Version: journalVersion, Session: r.session, Store: r.store, UntilMs: untilMs, Logs: append(earlier, journalLog{Generation: g.id})}
	batch := r.DB.NewBatch()
	batch.DeleteRange([]byte(entryPrefix), []byte(entriesEnd))
	batch.Delete([]byte(brokenKey))
	head.writeTo(batch)
	if _, err := r.DB.Apply(batch); err == nil {
		g.journal = head
	}
}

// encodeEntry returns the encoded operations of a batch, or nil if the journal cannot have them.
func (r *recorder) encodeEntry(b *recordedBatch) []byte {
	if r.session == "" || b.oversized || b.erasesJournal || len(*b.operations) > maxEntryBytes {
		return nil
	}
	data, _ := r.repository.encode(entryName, *b.operations, nil, nil) // the segment reports the same error
	return data
}

// addEntry adds a batch's entry to the batch itself. s is nil if the batch was not recorded.
func (r *recorder) addEntry(batch kv.Batch, encoded []byte, s *openSegment, index int) {
	if r.session == "" {
		return
	}
	if s == nil || s.generation.journal == nil {
		batch.Set([]byte(brokenKey), nil)
		return
	}
	var entry []byte
	if encoded != nil {
		r.mu.Lock()
		timeMs := s.batches[index].timeMs
		r.mu.Unlock()
		entry = append(binary.BigEndian.AppendUint64(make([]byte, 0, 8+len(encoded)), uint64(timeMs)), encoded...)
	}
	batch.Set(entryKey(s.generation.base+s.number, index), entry)
}

// idle reports whether the segment and the journal are empty, and all earlier segments are uploaded. The head then stays behind, so that
// an idle store is not written.
func (s *openSegment) idle() bool {
	g := s.generation
	return len(s.batches) == 0 && g.usedSlots <= g.journal.First && len(g.journal.Logs) == 1 && g.uploaded.Load() == s.number
}

// completeSlot is the barrier after a segment. It also marks the segment's slot as complete, and deletes the uploaded slots.
func (r *recorder) completeSlot(s *openSegment) error {
	g := s.generation
	if g.journal == nil || s.idle() {
		return r.barrier()
	}
	head, batch := *g.journal, r.DB.NewBatch()
	head.Open, head.UntilMs = g.base+s.number+1, s.untilMs
	if len(s.batches) > 0 {
		g.usedSlots = head.Open
	}
	if uploaded := g.base + g.uploaded.Load(); uploaded > head.First {
		if g.usedSlots > head.First { // an idle store must not collect range tombstones
			batch.DeleteRange(entryKey(head.First, 0), entryKey(uploaded, 0))
		}
		head.First, head.Logs = uploaded, head.Logs[len(head.Logs)-1:]
	}
	head.writeTo(batch)
	err := commit(r.DB, batch)
	if err == nil {
		*g.journal = head
	}
	return err
}

// HasJournal reports whether a store has ever had a journal, so that its files may hold entries.
func HasJournal(db kv.Reader) (bool, error) {
	it, err := db.Scan([]byte(headKey), []byte{machinePrefix})
	if err != nil {
		return false, err
	}
	found := it.Next()
	return found, it.Close()
}

// EraseJournal deletes the entries, so that erased data can be purged from the files. If a Shipper runs, db must write through it.
// A crash before the next upload then leaves a gap.
func EraseJournal(db kv.DB) error {
	batch := db.NewBatch()
	batch.DeleteRange([]byte(entryPrefix), []byte(entriesEnd))
	return commit(db, batch)
}

// DiscardJournal must precede any write to a store that bypasses its journal.
func DiscardJournal(db kv.DB) error {
	if _, found, err := db.Get([]byte(headKey)); !found && !errors.Is(err, kv.ErrCorrupt) {
		return err
	}
	batch := db.NewBatch()
	batch.DeleteRange([]byte(JournalPrefix), []byte(brokenKey))
	batch.Set([]byte(brokenKey), nil)
	return commit(db, batch)
}
