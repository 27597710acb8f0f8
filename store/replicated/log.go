package replicated

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// These are the keys of the log's store. The caller of OpenLog may use keys that begin with other letters.
const (
	snapshotKey = "s"
	votePrefix  = "v" // raft's term and vote
	entryPrefix = "x" // followed by the index; the value is version, type, term (8 bytes), data
)

// The keys under which raft stores its vote.
const (
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

const entryHeaderBytes = 10

// Log is one machine's copy of the raft log. It implements raft.LogStore and raft.StableStore.
//
// The machines of a location apply the log to their data stores, each of which records its progress as a Position. So a raft snapshot
// holds no data, only the index that a data store must have reached to do without the entries that the snapshot replaces.
type Log struct {
	db           *pebble.DB
	snapshotLock semaphore // held while the snapshot changes
	snapshot     atomic.Pointer[snapshot]
}

// OpenLog uses a store for the log. The caller closes the store.
func OpenLog(db *pebble.DB) (*Log, error) {
	l, latest := &Log{db: db, snapshotLock: newSemaphore()}, new(snapshot)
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

func entryKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte(entryPrefix), index) }

// FirstIndex implements raft.LogStore.
func (l *Log) FirstIndex() (uint64, error) { return l.indexAt(kv.Iterator.Next) }

// LastIndex implements raft.LogStore.
func (l *Log) LastIndex() (uint64, error) { return l.indexAt(kv.Iterator.Last) }

func (l *Log) indexAt(move func(kv.Iterator) bool) (index uint64, err error) {
	it, err := l.db.Scan(entryKey(0), entryKey(math.MaxUint64))
	if err != nil {
		return 0, err
	}
	if move(it) {
		index = binary.BigEndian.Uint64(it.Key()[len(entryPrefix):])
	}
	return index, it.Close()
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, entry *raft.Log) error {
	data, found, err := l.db.Get(entryKey(index))
	if err != nil {
		return err
	}
	if !found {
		return raft.ErrLogNotFound
	}
	return decodeEntry(index, data, entry)
}

func decodeEntry(index uint64, data []byte, entry *raft.Log) error {
	if err := checkHeader("entry", data, entryHeaderBytes); err != nil {
		return err
	}
	if raft.LogType(data[1]) > raft.LogConfiguration { // raft would panic
		return fmt.Errorf("%w: entry of type %d in the shared log; upgrade this machine", kv.ErrFormat, data[1])
	}
	*entry = raft.Log{Index: index, Type: raft.LogType(data[1]), Term: binary.BigEndian.Uint64(data[2:]), Data: data[entryHeaderBytes:]}
	return nil
}

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	b := l.db.NewBatch()
	for _, entry := range entries {
		addEntry(b, entry)
	}
	return applySynced(l.db, b)
}

func addEntry(b kv.Batch, entry *raft.Log) {
	header := binary.BigEndian.AppendUint64([]byte{formatVersion, byte(entry.Type)}, entry.Term)
	b.Set(entryKey(entry.Index), slices.Concat(header, entry.Data))
}

// DeleteRange implements raft.LogStore. Both ends are included.
func (l *Log) DeleteRange(first, last uint64) error {
	b := l.db.NewBatch()
	b.DeleteRange(entryKey(first), entryKey(last+1))
	return applySynced(l.db, b)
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

// Set implements raft.StableStore.
func (l *Log) Set(key, value []byte) error {
	b := l.db.NewBatch()
	b.Set(append([]byte(votePrefix), key...), value)
	if string(key) == voteTermKey {
		// Raft writes the candidate next. After a crash in between, the previous one would get this term's vote, however short its log.
		b.Delete([]byte(votePrefix + voteCandidateKey))
	}
	return applySynced(l.db, b)
}

// Get implements raft.StableStore.
func (l *Log) Get(key []byte) ([]byte, error) {
	value, _, err := l.db.Get(append([]byte(votePrefix), key...))
	return value, err
}

// SetUint64 implements raft.StableStore.
func (l *Log) SetUint64(key []byte, n uint64) error {
	return l.Set(key, binary.BigEndian.AppendUint64(nil, n))
}

// GetUint64 implements raft.StableStore.
func (l *Log) GetUint64(key []byte) (uint64, error) {
	value, err := l.Get(key)
	if len(value) < 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
