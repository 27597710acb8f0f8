// Package pebble keeps a store of package kv on disk in a Pebble database. It
// is the only package that talks to the library.
//
// # Guarantees
//
// The contract of package kv. Apply writes to the log without waiting, and one
// fsync serves every batch that was applied while the one before ran. A
// directory belongs to one open store at a time; a second Open fails with
// kv.ErrLocked. A directory written by a newer format is refused with
// kv.ErrFormat before anything in it is touched.
//
// # When the disk fails
//
// The library's own answer to a failed log or manifest write is to end the
// process, or to panic while it holds or has released its locks. Here a file
// system wrapper stands below it (guard.go): after the first such failure the
// disk is never written again, every call returns an error marked kv.ErrSync,
// and OnFatal is told once. The library itself is left in the belief that its
// writes work, on files in memory, so that it neither panics nor hangs and can
// be closed in order. A full disk met by a flush or a compaction is not fatal:
// Apply refuses with kv.ErrFull until one of them succeeds again.
//
// A store that is there opens on a full disk too, see open.go: read-only, as
// ReadOnly tells, until it is closed and opened again. On a disk that cannot be
// written for another reason Open fails.
//
// # Damage
//
// Close and Checkpoint leave CleanFile. With it, Open refuses a log or a manifest
// that is shorter than it was, or has an invalid record. It also refuses a
// checkpoint that has lost CleanFile. After a crash it refuses
// an invalid record that later ones show to have been synced, and reports any
// other end that it cannot read through Discarded. Tables are checked when they
// are read, and by Scrub, Backup and Verify.
//
// # What it does not give
//
// After a crash, damage in the last records of the log cannot be told from a
// write that was interrupted. Wait on a batch that was durable may still
// report kv.ErrSync when the store died before Wait was called.
//
// # Memory
//
// A store takes about its memtable size, which grows on demand up to
// Options.MemtableBytes and twice that while flushing, plus the cache and at most
// a quarter of a memtable for key filters. Stores in one process should share the
// cache and the open files through NewShared.
package pebble

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/keyfilter"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

// DB is an open store.
type DB struct {
	db         *pebble.DB
	lock       *pebble.Lock
	guard      *guard
	dir        string
	disk       disk.FS // without the guard and without encryption
	encryption encryption
	keys       *encrypted.Keys // of the location, nil without any
	// Groups keep the tables of an encrypted store apart, nil when there are none. They do not change after Open.
	Groups Groups
	// onWarning is told of failures in the background.
	onWarning func(error)
	discarded []Tail
	damaged   damagedFiles
	backoff   backoff
	records   recordcache.Store
	shared    *Shared     // nil if the store has its own cache
	rotated   atomic.Bool // it has begun a memtable that the cache has not been charged for

	closed atomic.Bool
	// active counts calls inside the library; idle is signalled when it falls
	// to zero while closing.
	active atomic.Int64
	idle   chan struct{}
	// poisoned is set when the library panicked: its locks may be held for
	// ever, so it must not even be closed.
	poisoned atomic.Bool

	batches, bytes, stalls, flushes atomic.Int64

	spaces  *busySpaces
	filters *keyfilter.Set
	reclaim *reclaimer
	flusher *earlyFlusher
	sorters sync.Pool // of *sorter

	// readOnly is why the store takes no batches since it was opened, nil when
	// it does.
	readOnly error
}

var _ kv.DB = (*DB)(nil)

// mark adds the marks of package kv to an error of the library.
func mark(err error) error {
	if err == nil || errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrSync) {
		return err
	}
	switch damage, found := damageOf(err); {
	case found:
		return damage
	case pebble.IsCorruptionError(err):
		return fmt.Errorf("%w: %w", kv.ErrCorrupt, err)
	case disk.IsFull(err):
		return fmt.Errorf("%w: %w", kv.ErrFull, err)
	default:
		return err
	}
}

// warn tells of a failure in the background, elsewhere: the library holds its locks while it calls.
func (d *DB) warn(err error) {
	if d.onWarning != nil && d.guard.fatal() == nil {
		go d.onWarning(mark(err))
	}
}

// enter begins a call into the library; leave must follow when it returns nil.
func (d *DB) enter() error {
	d.active.Add(1)
	err := d.guard.fatal()
	if err == nil && d.closed.Load() {
		err = kv.ErrClosed
	}
	if err != nil {
		d.leave()
	}
	return err
}

func (d *DB) leave() {
	if d.active.Add(-1) == 0 && d.closed.Load() {
		select {
		case d.idle <- struct{}{}:
		default:
		}
	}
}

// Get implements kv.Reader.
func (d *DB) Get(key []byte) ([]byte, bool, error) {
	return get(d, d.db, d.records.Version(), d.filters.Epoch(), key)
}

// View implements kv.Reader.
func (d *DB) View(key []byte, read func([]byte) error) (bool, error) {
	return view(d, d.db, key, read)
}

// Scan implements kv.Reader.
func (d *DB) Scan(lower, upper []byte) (kv.Iterator, error) {
	return scan(d, d.db, lower, upper)
}

// NewBatch implements kv.DB.
func (d *DB) NewBatch() kv.Batch { return &batch{db: d, most: maxBatchBytes} }

// Apply implements kv.DB.
func (d *DB) Apply(b kv.Batch) (kv.Pending, error) {
	applied, err := d.apply(b, pebble.Sync)
	if err != nil {
		return nil, err
	}
	return &pending{db: d, b: applied}, nil
}

func (d *DB) apply(b kv.Batch, o *pebble.WriteOptions) (*pebble.Batch, error) {
	own, ok := b.(*batch)
	if !ok || own.db != d {
		return nil, fmt.Errorf("apply: batch of type %T was not made by this store", b)
	}
	if own.err != nil {
		return nil, fmt.Errorf("apply: %w", own.err)
	}
	if err := d.enter(); err != nil {
		return nil, err
	}
	defer d.leave()
	if d.readOnly != nil {
		return nil, fmt.Errorf("apply of %d bytes: %w", own.Len(), d.readOnly)
	}
	if d.guard.full.Load() {
		return nil, fmt.Errorf("apply of %d bytes: %w: make room on the disk of %s", own.Len(), kv.ErrFull, d.dir)
	}
	own.err = errApplied
	d.batches.Add(1)
	written := d.bytes.Add(int64(own.made().Len()))
	d.spaces.sample(own.b, written)
	d.reclaim.note(own.b)
	d.flusher.note(own.b)
	if own.b.Empty() {
		// Without a record there would be no sync to wait for.
		if err := own.b.LogData(nil, nil); err != nil {
			return nil, err
		}
	}
	if err := own.sort(); err != nil {
		return nil, err
	}
	if err := d.commit(own.b, o); err != nil {
		return nil, err
	}
	if d.shared != nil && d.rotated.CompareAndSwap(true, false) { // only a new memtable raises their size
		m := d.db.Metrics().MemTable
		d.shared.floor.charge(d, int64(m.Size+m.ZombieSize))
	}
	return own.b, nil
}

var errApplied = errors.New("batch was applied before; make a new one for each Apply")

// recoverPanic is deferred by calls that may begin a write-ahead log, because Pebble panics if that fails.
func (d *DB) recoverPanic(err *error) {
	if r := recover(); r != nil {
		d.poisoned.Store(true)
		*err = d.guard.die(fmt.Errorf("storage engine panicked: %v\n%s", r, debug.Stack()))
	}
}

// commit hands a batch to the library. Whatever goes wrong inside leaves its
// commit pipeline blocked, so every failure is fatal.
func (d *DB) commit(b *pebble.Batch, o *pebble.WriteOptions) (err error) {
	d.filters.BeginWrite(operations(b))
	defer d.filters.EndWrite()
	if d.records.Enabled() {
		write := d.records.BeginWrite(operations(b))
		defer d.records.EndWrite(write)
	}
	defer d.recoverPanic(&err)
	if o.Sync {
		err = d.db.ApplyNoSyncWait(b, o)
	} else {
		err = d.db.Apply(b, o)
	}
	if err != nil {
		return d.guard.die(err)
	}
	// A write that failed meanwhile was reported to the guard only.
	return d.guard.fatal()
}

// pending waits once for the library and remembers the answer, because the
// library allows a single wait and recycles the batch.
type pending struct {
	once sync.Once
	db   *DB
	b    *pebble.Batch
	err  error
}

func (p *pending) Wait() error {
	p.once.Do(func() {
		err := p.b.SyncWait()
		if err != nil {
			p.err = p.db.guard.die(err)
		} else if p.err = p.db.guard.fatal(); p.err == nil {
			p.err = p.b.Close()
		}
		p.b = nil
	})
	return p.err
}

// Checkpoint writes a copy of the store into dir, which must not exist and must
// not lie in the store's own directory. The copy holds everything applied before the call; where it can it shares files
// with the store through hard links.
func (d *DB) Checkpoint(dir string) (err error) {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	if d.readOnly != nil {
		return fmt.Errorf("checkpoint of %s: %w", d.dir, d.readOnly) // it ends with a write to the log
	}
	if d.encryption.ring != nil {
		release := d.encryption.ring.Hold()
		defer func() { err = errors.Join(err, release()) }()
	}
	version := FormatVersion
	log, logBytes := d.guard.logLength()
	if err = d.db.Checkpoint(dir, pebble.WithFlushedWAL()); err == nil {
		err = d.markCheckpoint(dir, log, logBytes)
	}
	if err == nil {
		version, err = d.encryption.copyKeysTo(dir)
	}
	if err != nil {
		return fmt.Errorf("checkpoint of %s into %s: %w", d.dir, dir, mark(err))
	}
	return writeCheckpointFormat(d.disk, dir, version)
}

// Compact rewrites the store so that deleted data gives its room back.
func (d *DB) Compact(lower, upper []byte) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	return mark(d.db.Compact(context.Background(), lower, upper, false))
}

// Size implements kv.Sizer. What is still in memory is not in it.
func (d *DB) Size(lower, upper []byte) (int64, error) {
	if err := d.enter(); err != nil {
		return 0, err
	}
	defer d.leave()
	if bytes.Compare(lower, upper) >= 0 {
		return 0, nil
	}
	n, err := d.db.EstimateDiskUsage(lower, upper)
	if err != nil {
		return 0, d.readError(err)
	}
	return int64(n), nil
}

// Metrics implements kv.DB. After Close only the counts are filled.
func (d *DB) Metrics() kv.Metrics {
	m := kv.Metrics{
		WrittenBytes: d.bytes.Load(),
		Batches:      d.batches.Load(),
		Stalls:       d.stalls.Load(),
		Syncs:        d.guard.syncs.Load(),
		SyncNanos:    d.guard.syncTime.Load(),
	}
	if d.enter() != nil {
		return m
	}
	defer d.leave()
	e := d.db.Metrics()
	m.DiskBytes = int64(e.DiskSpaceUsage()) + d.guard.reserved.unwritten(d.guard.FS)
	m.MemtableBytes = int64(e.MemTable.Size)
	m.CacheBytes = e.BlockCache.Size
	m.CacheHits, m.CacheMisses = e.BlockCache.Hits, e.BlockCache.Misses
	m.LogBytes = int64(e.WAL.PhysicalSize)
	m.DebtBytes = int64(e.Compact.EstimatedDebt)
	m.Compactions, m.Flushes = e.Compact.Count, e.Flush.Count
	m.ReadSlowdown = e.ReadAmp()
	for i := range e.Levels {
		m.Tables += e.Levels[i].TablesCount
	}
	m.SnapshotsOpened = e.Snapshots.Count
	return m
}

// SinceDiskWrite returns how long ago a write or a sync of any file last succeeded. Unlike Metrics, it answers while the disk hangs.
func (d *DB) SinceDiskWrite() time.Duration {
	return d.guard.clock.Monotonic() - time.Duration(d.guard.lastWrite.Load())
}

// Close implements kv.DB. A dead store can be closed too; it returns what
// killed it.
func (d *DB) Close() error {
	if d.closed.Swap(true) {
		return kv.ErrClosed
	}
	d.encryption.stopRewriter()
	d.backoff.stop()
	if d.poisoned.Load() {
		return errors.Join(d.guard.fatal(), d.lock.Close())
	}
	for d.active.Load() > 0 {
		<-d.idle
	}
	d.filters.Close()
	d.records.Close()
	if d.shared != nil {
		d.shared.floor.charge(d, 0)
	}
	err := mark(d.db.Close())
	if fatal := d.guard.fatal(); fatal != nil {
		err = fatal
	}
	if err == nil && d.readOnly == nil {
		err = d.markClean()
	}
	return errors.Join(err, d.lock.Close())
}
