package replicated

import (
	"encoding/json"
	"fmt"
	"math"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Log is one machine's copy of the raft log. It implements raft.LogStore and raft.StableStore.
//
// The machines of a location apply the log to their data stores, each of which records its progress as a Position. So a raft snapshot
// holds no data, only the index that a data store must have reached to do without the entries that the snapshot replaces.
type Log struct {
	entryStore
	db           *pebble.DB
	snapshotLock semaphore // held while the snapshot changes
	snapshot     atomic.Pointer[snapshot]
}

// OpenLog uses a store for the log. The caller closes the store.
func OpenLog(db *pebble.DB) (*Log, error) {
	l, latest := &Log{entryStore: entryStore{store: db}, db: db, snapshotLock: newSemaphore()}, new(snapshot)
	data, found, err := db.Get([]byte(snapshotKey))
	if err != nil {
		return nil, err
	}
	if found {
		if err := json.Unmarshal(data, latest); err != nil {
			return nil, fmt.Errorf("%w: snapshot of the shared log: %w", kv.ErrCorrupt, err)
		}
	}
	if latest.Version > formatVersion {
		return nil, fmt.Errorf("%w: snapshot of version %d in the shared log; upgrade this machine", kv.ErrFormat, latest.Version)
	}
	l.snapshot.Store(latest)
	return l, nil
}

// CanReplayFrom reports whether the log can bring a store at this position up to date. If not, the store needs a full copy from another machine.
func (l *Log) CanReplayFrom(p Position) bool {
	// Group is 0 for a store that is not replicated. Partial marks an unfinished copy.
	return p.Group != 0 && !p.Partial && p.Index >= l.snapshot.Load().Position
}

// covers reports whether the log or its snapshot has a committed entry.
func (l *Log) covers(index, term uint64) bool {
	var entry raft.Log
	return l.GetLog(index, &entry) == nil && entry.Term == term || index <= l.snapshot.Load().Meta.Index
}

// Bootstrap creates a raft group of one machine with the store's existing data. It does nothing if the log has entries.
func (l *Log) Bootstrap(store kv.DB, group uint64, self Member) error {
	if last, err := l.LastIndex(); err != nil || last > 0 {
		return err
	}
	if err := checkNotPartial(store); err != nil {
		return err
	}
	if err := applySynced(store, Position{Group: group}.addTo(store.NewBatch())); err != nil {
		return err
	}
	b := l.db.NewBatch()
	b.DeleteRange([]byte(votePrefix), []byte(entryPrefix)) // an interrupted bootstrap leaves a term
	if err := applySynced(l.db, b); err != nil {
		return err
	}
	cfg := raft.DefaultConfig()
	cfg.LocalID = raft.ServerID(self.ID)
	return raft.BootstrapCluster(cfg, l, l, &snapshotStore{guardedLog{Log: l}}, nil, raft.Configuration{Servers: []raft.Server{{ID: cfg.LocalID, Address: self.raftAddress()}}})
}

// truncateBefore deletes the entries before an index, and the files that hold them.
func (l *Log) truncateBefore(index uint64) error {
	first, err := l.FirstIndex()
	if err != nil || first >= index {
		return err
	}
	if err := l.DeleteRange(first, index-1); err != nil {
		return err
	}
	return l.db.Compact(entryKey(0), entryKey(index))
}

// bytesFrom estimates the size of the entries from an index on, without the latest few megabytes.
func (l *Log) bytesFrom(index uint64) int64 {
	size, _ := l.db.Size(entryKey(index), entryKey(math.MaxUint64)) // the next write reports a failed store
	return size
}
