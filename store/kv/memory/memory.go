// Package memory is an ordered key-value store in memory with a model of what
// a disk keeps: for tests and for the simulator.
//
// # Guarantees
//
// It keeps the contract of package kv and is deterministic: the same calls in
// the same order give the same answers, there is no goroutine, clock or
// randomness inside. Snapshots, clones and crashes copy no entries.
//
// # Durability
//
// A new store is automatic: every batch counts as durable when Apply returns.
// With Options.Manual a batch stays pending until Sync, which is what a
// simulated disk calls when the time of an fsync has passed; Wait of a pending
// batch then fails at once with ErrNotSynced instead of blocking, since a
// deterministic caller has nobody to wait for. Crash returns the store as a
// power loss would leave it: a prefix of the pending batches survives.
//
// # Faults
//
// FailAt makes a coming operation fail as a full disk or a failed sync would.
// After a failed sync the store is dead, as the contract says; Crash still
// works on it.
//
// # Errors
//
// Marks of package kv, and ErrNotSynced.
package memory

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

// ErrNotSynced is what Wait returns while a batch of a manual store is pending.
var ErrNotSynced = errors.New("batch is not synced yet")

// Options chooses how a store behaves.
type Options struct {
	// Manual leaves batches pending until Sync or SyncFirst.
	Manual bool
	// Records serves Get as it does in a store on disk, so that tests cover the cache; nil for none.
	Records *recordcache.Cache
}

// Fault is a way in which an operation can fail.
type Fault int

const (
	// FullDisk makes Apply refuse the batch with kv.ErrFull.
	FullDisk Fault = iota + 1
	// FailedSync makes the sync fail and kills the store with kv.ErrSync.
	FailedSync
)

// DB is a store in memory. Its zero value is not usable; call New.
type DB struct {
	mu struct {
		sync.Mutex
		now     *version
		durable int64 // bytes
		pending []*pending
		dead    error
		closed  bool
		faults  map[int64]Fault
		// ops counts applies and syncs, the operations that can be told to fail.
		ops       int64
		metrics   kv.Metrics
		snapshots int
	}
	options Options
	records recordcache.Store
}

var (
	_ kv.DB    = (*DB)(nil)
	_ kv.Sizer = (*DB)(nil)
)

// version is a state of the store. Apply changes it in place unless it has readers.
type version struct {
	tree
	readers int // open snapshots and iterators
}

// Size implements kv.Sizer, exactly.
func (db *DB) Size(lower, upper []byte) (size int64, err error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.alive(); err != nil {
		return 0, err
	}
	for e := range db.mu.now.entries.Ascend(from(lower), below(upper)) {
		size += e.size()
	}
	return size, nil
}

// New returns an empty store.
func New(o Options) *DB { return restore(newTree(), o) }

func restore(t tree, o Options) *DB {
	db := &DB{options: o, records: o.Records.NewStore()}
	db.mu.now, db.mu.durable = &version{tree: t}, t.bytes
	return db
}

// pending is one applied batch. Its fields are guarded by the lock of the store.
type pending struct {
	db    *DB
	undo  []op
	bytes int64 // of the store with it applied
	done  bool
	err   error
}

func (p *pending) Wait() error {
	p.db.mu.Lock()
	defer p.db.mu.Unlock()
	if p.done {
		return p.err
	}
	return ErrNotSynced
}

// alive returns why the store cannot be used, nil when it can. The lock is held.
func (db *DB) alive() error {
	if db.mu.dead != nil {
		return db.mu.dead
	}
	if db.mu.closed {
		return kv.ErrClosed
	}
	return nil
}

// present returns the version that reads see. The lock is held.
func (db *DB) present() (*version, error) { return db.mu.now, db.alive() }

// Get implements kv.Reader.
func (db *DB) Get(key []byte) ([]byte, bool, error) {
	return db.get(db.present, db.records.Version(), key)
}

// View implements kv.Reader.
func (db *DB) View(key []byte, read func([]byte) error) (bool, error) {
	value, found, err := db.find(db.present, key)
	if !found {
		return false, err
	}
	return true, read(value)
}

// Scan implements kv.Reader.
func (db *DB) Scan(lower, upper []byte) (kv.Iterator, error) {
	return db.scan(db.present, lower, upper)
}

func (db *DB) find(in func() (*version, error), key []byte) (value []byte, found bool, err error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	v, err := in()
	if err != nil {
		return nil, false, err
	}
	value, found = v.find(key)
	return value, found, nil
}

func (db *DB) get(in func() (*version, error), cached recordcache.Version, key []byte) ([]byte, bool, error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	v, err := in()
	if err != nil {
		return nil, false, err
	}
	return db.records.Get(key, cached, func() ([]byte, bool, error) {
		value, found := v.find(key)
		return slices.Clone(value), found, nil
	})
}

func (db *DB) scan(in func() (*version, error), lower, upper []byte) (kv.Iterator, error) {
	db.mu.Lock()
	defer db.mu.Unlock()
	v, err := in()
	if err != nil {
		return nil, err
	}
	return newIterator(db, v, lower, upper), nil
}

// NewBatch implements kv.DB.
func (db *DB) NewBatch() kv.Batch { return &batch{} }

// Apply implements kv.DB.
func (db *DB) Apply(b kv.Batch) (kv.Pending, error) {
	own, ok := b.(*batch)
	if !ok {
		return nil, fmt.Errorf("apply: batch of type %T was not made by this store", b)
	}
	if own.invalid {
		return nil, fmt.Errorf("apply: %w", kv.ErrInvalidKey)
	}
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.alive(); err != nil {
		return nil, err
	}
	if own.applied {
		return nil, errors.New("apply: batch was applied before; make a new one for each Apply")
	}
	if db.fault() == FullDisk {
		return nil, fmt.Errorf("apply of %d bytes: %w", own.Len(), kv.ErrFull)
	}
	own.applied = true
	if db.records.Enabled() {
		write := db.records.BeginWrite(own.operations)
		defer db.records.EndWrite(write)
	}
	if db.mu.now.readers > 0 {
		db.mu.now = &version{tree: db.mu.now.clone()}
	}
	p := &pending{db: db, undo: make([]op, 0, len(own.ops))}
	for _, o := range own.ops {
		p.undo = db.mu.now.apply(o, p.undo)
	}
	p.bytes = db.mu.now.bytes
	db.mu.metrics.Batches++
	db.mu.metrics.WrittenBytes += int64(own.Len())
	db.mu.pending = append(db.mu.pending, p)
	if !db.options.Manual {
		db.sync(len(db.mu.pending))
	}
	return p, nil
}

// fault counts an operation and returns the fault planned for it.
func (db *DB) fault() Fault {
	f := db.mu.faults[db.mu.ops]
	db.mu.ops++
	return f
}

// FailAt plans a fault for operation n, counted from 0 since New. Applies and
// syncs count; a fault that does not fit the operation has no effect.
func (db *DB) FailAt(n int64, f Fault) {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.mu.faults == nil {
		db.mu.faults = map[int64]Fault{}
	}
	db.mu.faults[n] = f
}

// Operations returns how many operations that can fail were done so far.
func (db *DB) Operations() int64 {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.mu.ops
}

// Sync makes every pending batch durable, or kills the store when a fault says so.
func (db *DB) Sync() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.alive(); err != nil {
		return err
	}
	return db.sync(len(db.mu.pending))
}

// SyncFirst makes the oldest n pending batches durable, fewer when fewer wait.
func (db *DB) SyncFirst(n int) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.alive(); err != nil {
		return err
	}
	return db.sync(min(max(n, 0), len(db.mu.pending)))
}

// Unsynced returns how many batches are pending.
func (db *DB) Unsynced() int {
	db.mu.Lock()
	defer db.mu.Unlock()
	return len(db.mu.pending)
}

func (db *DB) sync(n int) error {
	if n == 0 {
		return nil
	}
	if db.fault() == FailedSync {
		db.mu.dead = fmt.Errorf("sync of %d batches: %w", n, kv.ErrSync)
		for _, p := range db.mu.pending {
			p.done, p.err = true, db.mu.dead
		}
		return db.mu.dead
	}
	for _, p := range db.mu.pending[:n] {
		p.done, p.undo, db.mu.durable = true, nil, p.bytes
	}
	db.mu.pending = slices.Delete(db.mu.pending, 0, n)
	db.mu.metrics.Syncs++
	return nil
}

// Crash returns the store as it is found after a power loss, and leaves db
// dead. keep is told how many batches were pending and answers how many of
// them, the oldest first, reached the disk all the same; nil keeps none.
func (db *DB) Crash(keep func(pending int) int) *DB {
	db.mu.Lock()
	defer db.mu.Unlock()
	n := 0
	if keep != nil {
		n = min(max(keep(len(db.mu.pending)), 0), len(db.mu.pending))
	}
	if db.mu.dead == nil {
		db.mu.dead = fmt.Errorf("store has crashed: %w", kv.ErrSync)
		for _, p := range db.mu.pending {
			p.done, p.err = true, db.mu.dead
		}
	}
	return db.keeping(n)
}

// keeping returns a copy of the store with the oldest n of the pending batches. The lock is held.
func (db *DB) keeping(n int) *DB {
	t := db.mu.now.clone()
	for _, p := range slices.Backward(db.mu.pending[n:]) {
		for _, o := range slices.Backward(p.undo) {
			t.apply(o, nil)
		}
	}
	return restore(t, db.options)
}

// Clone returns an independent store with the durable state: an old copy of
// the disk, as a restored backup would be.
func (db *DB) Clone() *DB {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.keeping(0)
}

// Metrics implements kv.DB.
func (db *DB) Metrics() kv.Metrics {
	db.mu.Lock()
	defer db.mu.Unlock()
	m := db.mu.metrics
	m.MemtableBytes, m.DiskBytes = db.mu.now.bytes, db.mu.durable
	m.SnapshotsOpened = db.mu.snapshots
	return m
}

// Close implements kv.DB. It syncs what is pending.
func (db *DB) Close() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.alive(); err != nil {
		return err
	}
	err := db.sync(len(db.mu.pending))
	db.mu.closed = true
	return err
}

// Reopen returns the store as the next process finds it after Close.
func (db *DB) Reopen() *DB { return db.Clone() }

// Snapshot implements kv.DB.
func (db *DB) Snapshot() kv.Snapshot {
	db.mu.Lock()
	defer db.mu.Unlock()
	db.mu.now.readers++
	db.mu.snapshots++
	return &snapshot{db: db, version: db.mu.now, cached: db.records.Version(), err: db.alive()}
}

// snapshot is guarded by the lock of its store.
type snapshot struct {
	db      *DB
	version *version // nil once closed
	cached  recordcache.Version
	err     error
}

func (s *snapshot) held() (*version, error) {
	if s.err != nil {
		return nil, s.err
	}
	if s.version == nil {
		return nil, kv.ErrClosed
	}
	return s.version, s.db.alive()
}

func (s *snapshot) Get(key []byte) ([]byte, bool, error) { return s.db.get(s.held, s.cached, key) }

func (s *snapshot) View(key []byte, read func([]byte) error) (bool, error) {
	value, found, err := s.db.find(s.held, key)
	if !found {
		return false, err
	}
	return true, read(value)
}

func (s *snapshot) Scan(lower, upper []byte) (kv.Iterator, error) {
	return s.db.scan(s.held, lower, upper)
}

func (s *snapshot) Close() error {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	if s.version != nil {
		s.version.readers--
		s.version = nil
		s.db.mu.snapshots--
	}
	return nil
}

// batch is a list of operations on copied bytes.
type batch struct {
	ops     []op
	bytes   int
	invalid bool
	applied bool
}

// usualOps is how many operations the group of one transaction has, about.
const usualOps = 8

func (b *batch) add(kind byte, key, value []byte) {
	if b.ops == nil {
		b.ops = make([]op, 0, usualOps)
	}
	b.ops = append(b.ops, op{kind, newEntry(key, value)})
	b.bytes += len(key) + len(value) + 4
}

func (b *batch) operations(yield func(kv.Operation) bool) {
	kinds := [...]kv.OperationKind{opSet: kv.OpSet, opDelete: kv.OpDelete, opRange: kv.OpDeleteRange}
	for i := range b.ops {
		if o := &b.ops[i]; !yield(kv.Operation{Kind: kinds[o.kind], Key: o.key(), Value: o.value()}) {
			return
		}
	}
}

func (b *batch) Set(key, value []byte) {
	b.invalid = b.invalid || len(key) == 0
	b.add(opSet, key, value)
}

func (b *batch) Delete(key []byte) {
	b.invalid = b.invalid || len(key) == 0
	b.add(opDelete, key, nil)
}

func (b *batch) DeleteRange(lower, upper []byte) { b.add(opRange, lower, upper) }
func (b *batch) Len() int                        { return b.bytes }
func (b *batch) Count() int                      { return len(b.ops) }
