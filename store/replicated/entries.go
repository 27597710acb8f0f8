package replicated

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
)

// These are the keys of the log's store. The caller of OpenLog may use keys that begin with other letters.
const (
	snapshotKey = "s"
	votePrefix  = "v" // raft's term and vote
	entryPrefix = "x" // followed by the index; the value is version, type, term (8 bytes), data
)

// The keys under which raft stores its term and its vote.
const (
	currentTermKey   = "CurrentTerm"
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

const entryHeaderBytes = 10

// entryStore keeps raft's entries and votes below a prefix of a store. It implements raft.LogStore and raft.StableStore.
type entryStore struct {
	store  kv.DB
	prefix []byte
}

func (l entryStore) key(key []byte, suffix ...byte) []byte {
	return slices.Concat(l.prefix, key, suffix)
}

func entryKey(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte(entryPrefix), index) }

// FirstIndex implements raft.LogStore.
func (l entryStore) FirstIndex() (uint64, error) { return l.indexAt(kv.Iterator.Next) }

// LastIndex implements raft.LogStore.
func (l entryStore) LastIndex() (uint64, error) { return l.indexAt(kv.Iterator.Last) }

func (l entryStore) indexAt(move func(kv.Iterator) bool) (index uint64, err error) {
	it, err := l.store.Scan(l.key(entryKey(0)), l.key(entryKey(math.MaxUint64)))
	if err != nil {
		return 0, err
	}
	if move(it) {
		index = binary.BigEndian.Uint64(it.Key()[len(l.prefix)+len(entryPrefix):])
	}
	return index, it.Close()
}

// GetLog implements raft.LogStore.
func (l entryStore) GetLog(index uint64, entry *raft.Log) error {
	data, found, err := l.store.Get(l.key(entryKey(index)))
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
func (l entryStore) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l entryStore) StoreLogs(entries []*raft.Log) error {
	b := l.store.NewBatch()
	for _, entry := range entries {
		l.addEntry(b, entry)
	}
	return applySynced(l.store, b)
}

func (l entryStore) addEntry(b kv.Batch, entry *raft.Log) {
	header := binary.BigEndian.AppendUint64([]byte{formatVersion, byte(entry.Type)}, entry.Term)
	b.Set(l.key(entryKey(entry.Index)), slices.Concat(header, entry.Data))
}

// DeleteRange implements raft.LogStore. Both ends are included.
func (l entryStore) DeleteRange(first, last uint64) error {
	b := l.store.NewBatch()
	b.DeleteRange(l.key(entryKey(first)), l.key(entryKey(last+1)))
	return applySynced(l.store, b)
}

// Set implements raft.StableStore.
func (l entryStore) Set(key, value []byte) error {
	b := l.store.NewBatch()
	b.Set(l.key([]byte(votePrefix), key...), value)
	if string(key) == voteTermKey {
		// Raft writes the candidate next. After a crash in between, the previous one would get this term's vote, however short its log.
		b.Delete(l.key([]byte(votePrefix + voteCandidateKey)))
	}
	return applySynced(l.store, b)
}

// Get implements raft.StableStore.
func (l entryStore) Get(key []byte) ([]byte, error) {
	value, _, err := l.store.Get(l.key([]byte(votePrefix), key...))
	return value, err
}

// SetUint64 implements raft.StableStore.
func (l entryStore) SetUint64(key []byte, n uint64) error {
	return l.Set(key, binary.BigEndian.AppendUint64(nil, n))
}

// GetUint64 implements raft.StableStore.
func (l entryStore) GetUint64(key []byte) (uint64, error) {
	value, err := l.Get(key)
	if len(value) < 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
