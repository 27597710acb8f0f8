package node

import (
	"errors"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// store is the Pebble database that holds a location's fabrics. A location is one machine, or several that replicate the store with Raft.
// Their leader, the owner, does the writing, but can delegate a fabric to a follower. Reads also go through writer, which fails them when
// another machine has taken over.
type store struct {
	*pebble.DB
	writer kv.DB // takes the batches: DB itself, or a wrapper around it
	// delegated maps fabric numbers to the *replicated.Delegate of each fabric that this follower runs on behalf of the leader.
	delegated sync.Map
	handoff   *backup.Handoff // where the continuous backup stopped; nil if the store may have changed since
	sessions  storeSessions
	folder    *handoffFolder // keeps handoff across restarts; nil in a location of several machines
}

// of returns the store that a fabric writes to.
func (s *store) of(number uint32) kv.DB {
	if db, ok := s.delegated.Load(number); ok {
		return db.(kv.DB)
	}
	return s
}

// writable returns a store that takes writes outside of all fabrics. A follower has one only while it runs a fabric.
func (s *store) writable() (db kv.DB) {
	for _, delegate := range s.delegated.Range {
		return delegate.(kv.DB)
	}
	return s
}

// followerStore is the read-only store of a Raft follower. Only the Raft log changes it.
type followerStore struct{ *pebble.DB }

// Apply implements kv.DB.
func (followerStore) Apply(kv.Batch) (kv.Pending, error) {
	return nil, errors.New("only the owner of the location can write this")
}

// Close implements kv.DB. The machine closes the store.
func (followerStore) Close() error { return nil }

// Get implements kv.DB.
func (s *store) Get(key []byte) ([]byte, bool, error) { return s.writer.Get(key) }

// View implements kv.DB.
func (s *store) View(key []byte, read func([]byte) error) (bool, error) {
	return s.writer.View(key, read)
}

// Scan implements kv.DB.
func (s *store) Scan(lower, upper []byte) (kv.Iterator, error) { return s.writer.Scan(lower, upper) }

// Snapshot implements kv.DB.
func (s *store) Snapshot() kv.Snapshot { return s.writer.Snapshot() }

// NewBatch implements kv.DB.
func (s *store) NewBatch() kv.Batch { return s.writer.NewBatch() }

// Apply implements kv.DB.
func (s *store) Apply(b kv.Batch) (kv.Pending, error) { return s.writer.Apply(b) }

// Close implements kv.DB.
func (s *store) Close() error { return s.writer.Close() }

// openOwnStore opens the store of a location that has one machine.
func openOwnStore(n *Node) (*store, error) {
	folder := &handoffFolder{n.shared.fs, n.cfg.Data}
	// The backup may resume from the saved handoff only if the store's files have not changed since. Opening changes them, so look first.
	fingerprintBeforeOpen, previousSession := folder.fingerprint(), folder.session()
	db, err := n.cfg.Encryption.Open(n.cfg.Data, pebble.Options{FS: n.shared.fs, Shared: n.shared.cache, MemtableBytes: n.cfg.Limits.Memtable, Memtables: n.shared.memtables,
		Records: n.shared.records, ReserveBytes: n.cfg.Limits.DiskReserve, OnFatal: n.storeFailed, OnDamage: damageWatch{n}.report, OnWarning: func(err error) { n.log.Warn("store", "error", err) }})
	if errors.Is(err, kv.ErrLocked) {
		return nil, fmt.Errorf("data folder %s is in use by another process: %w", n.cfg.Data, err)
	}
	if err != nil {
		return nil, err
	}
	if isReplica(db, n.shared.fs, n.cfg.Data) {
		return nil, errors.Join(fmt.Errorf("%w: machine.name: missing: data folder %s belongs to a location of several machines; "+
			"to continue without them, use `selvedge restore %[2]s --data NEW`", ErrConfiguration, n.cfg.Data), db.Close())
	}
	return &store{DB: db, writer: db, handoff: folder.take(fingerprintBeforeOpen), folder: folder,
		sessions: storeSessions{previousSession, folder.session()}}, nil
}

// isReplica reports whether a store belongs to a location of several machines. If its raft position is unreadable, the presence of a
// raft log decides, because a damaged table must not keep a single machine from serving the other tables.
func isReplica(db kv.Reader, fs disk.FS, data string) bool {
	if position, err := replicated.PositionOf(db); err == nil {
		return position.Group != 0
	}
	hasLog, err := disk.Exists(fs, fs.PathJoin(data, machine.LogFolder))
	return hasLog || err != nil
}
