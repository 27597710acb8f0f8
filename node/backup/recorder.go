package backup

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Continuous backup works like WAL archiving: it uploads snapshots of the key-value store, and a log of its write batches, cut into
// numbered segments. A restore replays the log on top of a snapshot, so the log must have no gaps. If a batch cannot be recorded, for
// example because uploads lag and the buffer is full, the write still proceeds and the log ends. Each unbroken log is called a
// generation, and starts from a snapshot of its own or, after a restart, from the end of the previous one (links.go, recovery.go).

const (
	// segmentBytes is the size at which a segment is uploaded before its interval ends.
	segmentBytes = 2 << 20
	// maxBatchBytes keeps a segment within the size limits of the compressor and of a single upload.
	maxBatchBytes = 1 << 30
	// clockToleranceMs is how far the clock may go back within a generation.
	clockToleranceMs = 250
)

// generation identifies one unbroken log, and tracks how much of it is uploaded.
type generation struct {
	id         uint64
	snapshotMs atomic.Int64 // the time of its last complete snapshot, or 0
	shippedMs  atomic.Int64 // the time up to which its segments are uploaded
	uploaded   atomic.Int64 // the number of those segments

	journal   *journalHead // nil without one; its content is guarded by recorder.cutting
	base      int64        // the journal's slot for segment 0
	usedSlots int64        // later complete slots have no entries; guarded by recorder.cutting
}

// openSegment collects batches.
type openSegment struct {
	generation *generation
	number     int64
	data       []byte
	batches    []appliedBatch
	untilMs    int64
	endReason  error // why the generation ends with this segment, nil if it goes on
}

type appliedBatch struct {
	pending    kv.Pending // nil if the store has refused the batch
	start, end int        // in the segment's data
	timeMs     int64
}

// recorder wraps the store, and copies each write batch into the open segment of the backup's log. Batches that may write the
// same key must be logged in the order in which the store applies them. So keys are hashed by prefix to stripes, and Apply
// holds the locks of all stripes that a batch writes.
type recorder struct {
	kv.DB
	env         env.Env
	maxBuffered int64         // in bytes
	buffered    atomic.Int64  // bytes that are recorded and not uploaded
	cutDue      chan struct{} // the open segment should be cut now
	buffers     sync.Pool     // of *[]byte, for the operations of batches

	session    string // empty without a journal
	store      StoreInfo
	repository *Repository

	// The locks are taken in this order. Apply may wait for other machines, so it runs without mu.
	cutting  waitlock.Mutex   // keeps the last cut of a generation from writing to the journal of the next
	applying waitlock.RWMutex // shared during Apply; exclusive while the store and the segment must agree
	stripes  stripeLocks
	mu       sync.Mutex
	open     *openSegment // nil between generations

	// latest holds the last applied batch of each stripe, guarded by that stripe's lock. A batch is filed under the lowest stripe
	// that it writes. When these batches are durable, all applied batches are.
	latest [len(stripeLocks{})]kv.Pending
	// bypassed means that writers use the store directly, so latest is empty.
	bypassed bool
	// closed makes Apply refuse writes, because they would be missing from the log. It is guarded by applying.
	closed bool
}

type recordedBatch struct {
	kv.Batch
	recorder      *recorder
	operations    *[]byte // nil while there are none
	oversized     bool
	stripes       uint64 // a bit for each stripe that it writes
	erasesJournal bool
}

func (b *recordedBatch) record(kind byte, key, operand []byte) {
	// Keys under machinePrefix describe this machine's copy of the store, and are not backed up.
	if b.oversized || len(key) > 0 && key[0] == machinePrefix {
		return
	}
	if b.operations == nil {
		b.operations = b.recorder.buffers.Get().(*[]byte)
	}
	if kind == opDeleteRange {
		b.stripes |= stripesOfRange(key, operand)
	} else {
		b.stripes |= stripeOf(key)
	}
	*b.operations = appendOperation(*b.operations, kind, key, operand)
	b.oversized = int64(len(*b.operations)) > min(b.recorder.maxBuffered, maxBatchBytes)
}

func (b *recordedBatch) Set(key, value []byte) {
	b.Batch.Set(key, value)
	b.record(opSet, key, value)
}

func (b *recordedBatch) Delete(key []byte) {
	b.Batch.Delete(key)
	b.record(opDelete, key, nil)
}

func (b *recordedBatch) DeleteRange(lower, upper []byte) {
	b.Batch.DeleteRange(lower, upper)
	b.erasesJournal = b.erasesJournal || string(lower) == entryPrefix
	b.record(opDeleteRange, lower, upper)
}

// NewBatch implements kv.DB.
func (r *recorder) NewBatch() kv.Batch { return &recordedBatch{Batch: r.DB.NewBatch(), recorder: r} }

// Apply implements kv.DB.
func (r *recorder) Apply(batch kv.Batch) (kv.Pending, error) {
	b, ok := batch.(*recordedBatch)
	if !ok || b.recorder != r {
		return nil, fmt.Errorf("apply: batch of type %T was not made by this store", batch)
	}
	if b.operations == nil {
		return r.DB.Apply(b.Batch)
	}
	entry := r.encodeEntry(b)
	r.applying.RLock()
	defer r.applying.RUnlock()
	if r.closed {
		return nil, kv.ErrClosed
	}
	r.stripes.forEach(b.stripes, (*waitlock.Mutex).Lock)
	defer r.stripes.forEach(b.stripes, (*waitlock.Mutex).Unlock)
	// The batch is recorded before it is visible, so that it precedes every batch that depends on it.
	s, index := r.append(b)
	r.addEntry(b.Batch, entry, s, index)
	pending, err := r.DB.Apply(b.Batch)
	if err == nil {
		r.latest[bits.TrailingZeros64(b.stripes)] = pending
	}
	if s != nil {
		r.mu.Lock()
		if applied := &s.batches[index]; err == nil {
			applied.pending = pending
		} else {
			voidBatch(s.data[applied.start:applied.end])
		}
		r.mu.Unlock()
	}
	if *b.operations = (*b.operations)[:0]; cap(*b.operations) <= 2*segmentBytes {
		r.buffers.Put(b.operations)
	}
	b.operations = nil
	return pending, err
}

var (
	errBufferFull = errors.New("the writes that wait for the object store exceed backup.buffer")
	errClockBack  = errors.New("the clock was set back")
)

// advance extends the open segment to the current time, and reports whether it still accepts batches. The caller holds mu.
func (r *recorder) advance() bool {
	s := r.open
	if s == nil || s.endReason != nil {
		return false
	}
	now := r.env.Clock.WallMs()
	if now < s.untilMs-clockToleranceMs {
		s.endReason = errClockBack
		signal(r.cutDue)
	}
	s.untilMs = max(s.untilMs, now)
	return s.endReason == nil
}

// append records a batch and returns its segment and index. The segment is nil if the batch was not recorded.
func (r *recorder) append(b *recordedBatch) (_ *openSegment, index int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.advance() {
		return nil, 0
	}
	s, start, size := r.open, len(r.open.data), len(*b.operations)
	if b.oversized || r.buffered.Load()+int64(size) > r.maxBuffered || start+size > maxBatchBytes {
		s.endReason = errBufferFull
		signal(r.cutDue)
		return nil, 0
	}
	s.data = appendBatch(s.data, s.untilMs, *b.operations)
	s.batches = append(s.batches, appliedBatch{start: start, end: len(s.data), timeMs: s.untilMs})
	r.buffered.Add(int64(len(s.data) - start))
	if full := int(min(segmentBytes, r.maxBuffered/4)); start < full && len(s.data) >= full {
		signal(r.cutDue)
	}
	return s, len(s.batches) - 1
}

// beginGeneration starts a generation unless one is running. One goroutine at a time may call it.
func (r *recorder) beginGeneration() (begun bool) {
	r.mu.Lock()
	running := r.open != nil
	r.mu.Unlock()
	if running {
		return false
	}
	r.cutting.Lock()
	defer r.cutting.Unlock()
	r.applying.Lock()
	defer r.applying.Unlock()
	s := &openSegment{generation: &generation{id: r.env.Rand.Uint64()}, untilMs: r.env.Clock.WallMs()}
	r.startJournal(s.generation, s.untilMs)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open = s
	return true
}

// barrier returns nil when all earlier batches are durable and this process is still the store's writer. The store may be replicated
// over several machines. Without the barrier, a deposed leader would declare the log complete for a time in which its successor wrote.
func (r *recorder) barrier() error { return commit(r.DB, r.DB.NewBatch()) }

// isFullWithoutLoss reports whether err means that a full disk refused a batch without losing any earlier one.
func isFullWithoutLoss(err error) bool {
	return errors.Is(err, kv.ErrFull) && !errors.Is(err, kv.ErrSync)
}

func waitForAll(batches []kv.Pending) error {
	for _, pending := range batches {
		if pending == nil {
			continue
		}
		if err := pending.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// cut returns the durable part of the open segment, or nil between generations. The next segment reuses the memory of spare.
// One goroutine at a time may call it.
func (r *recorder) cut(spare []byte) *openSegment {
	r.cutting.Lock()
	defer r.cutting.Unlock()
	r.applying.Lock()
	r.mu.Lock()
	s := r.open
	if r.advance() && r.buffered.Load() > r.maxBuffered { // even empty segments add up
		s.endReason = errBufferFull
	}
	if r.open = nil; s != nil && s.endReason == nil {
		r.open = &openSegment{generation: s.generation, number: s.number + 1, untilMs: s.untilMs, data: spare[:0]}
	}
	r.mu.Unlock()
	r.applying.Unlock()
	if s == nil {
		return nil
	}
	var durable appliedBatch
	var err error
	for _, b := range s.batches {
		if b.pending == nil {
			continue
		}
		if err = b.pending.Wait(); err != nil {
			break
		}
		durable = b
	}
	if err == nil {
		if err = r.completeSlot(s); isFullWithoutLoss(err) {
			err = nil
		}
	}
	if err != nil {
		r.buffered.Add(int64(durable.end - len(s.data)))
		s.data, s.untilMs, s.endReason = s.data[:durable.end], durable.timeMs, err
		r.abandonGeneration()
	}
	return s
}

// abandonGeneration ends the generation without its open segment.
func (r *recorder) abandonGeneration() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open != nil {
		r.buffered.Add(-int64(len(r.open.data)))
		r.open = nil
	}
}

// position is a snapshot of the store, with the point in the backup's log from which replay continues.
type position struct {
	state      kv.Snapshot
	generation *generation
	next       segmentID // the segment that gets the first batch after the state
	offset     int       // of that batch in the segment
	timeMs     int64
}

// capturePosition takes a snapshot of the store, and waits until it is durable. Between generations the snapshot gets a new generation without a log.
func (r *recorder) capturePosition() (*position, error) {
	r.applying.Lock()
	r.mu.Lock()
	p := &position{state: r.Snapshot(), generation: &generation{id: r.env.Rand.Uint64()}, timeMs: r.env.Clock.WallMs()}
	if r.advance() {
		p.generation, p.next.number, p.offset, p.timeMs = r.open.generation, r.open.number, len(r.open.data), r.open.untilMs
	}
	r.mu.Unlock()
	latest := r.latest
	r.applying.Unlock()
	p.next.generation = p.generation.id
	err := r.barrier()
	if isFullWithoutLoss(err) && !r.bypassed {
		err = waitForAll(latest[:])
	}
	if err != nil {
		return nil, errors.Join(err, p.state.Close())
	}
	return p, nil
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
