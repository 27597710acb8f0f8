package replicated

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/hashicorp/raft"
)

// snapshot is a raft snapshot without data. Each machine applies the log to a data store on its own disk, so a snapshot only
// records that a store whose applied index is at least Position needs no entry up to Meta.Index. A machine whose store is further
// behind must copy the store of another (ReceiveCopy).
type snapshot struct {
	Version  int               `json:"version"`
	Meta     raft.SnapshotMeta `json:"meta"`
	Position uint64            `json:"position"`
}

// snapshotBytes is the size of the snapshot data that raft sees, which is only the Position.
const snapshotBytes = 8

// snapshotStore keeps the latest snapshot in the key-value store of the raft log, which is separate from the data store.
type snapshotStore struct {
	log guardedLog
}

// List implements raft.SnapshotStore.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	if meta := s.log.snapshot.Load().Meta; meta.Index > 0 {
		return []*raft.SnapshotMeta{&meta}, nil
	}
	return nil, nil
}

// Open implements raft.SnapshotStore. A later snapshot serves as well as the one that was listed.
func (s *snapshotStore) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	latest := *s.log.snapshot.Load()
	return &latest.Meta, io.NopCloser(bytes.NewReader(binary.BigEndian.AppendUint64(nil, latest.Position))), nil
}

// Create implements raft.SnapshotStore.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := snapshotMeta(version, index, term, members, membersIndex)
	meta.Size = snapshotBytes
	return &snapshotSink{store: s, meta: meta}, nil
}

func snapshotMeta(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64) raft.SnapshotMeta {
	return raft.SnapshotMeta{Version: version, ID: fmt.Sprintf("%d-%d", term, index), Index: index, Term: term, Configuration: members, ConfigurationIndex: membersIndex}
}

// save stores a snapshot. If the log lacks its last entry, a placeholder of that entry replaces the whole log. Raft
// remembers the end of the old log, so the replica must then restart; it accepts the snapshot when the leader sends it again.
func (s *snapshotStore) save(next *snapshot) error {
	l := s.log
	l.snapshotLock.acquire()
	defer l.snapshotLock.release()
	if next.Meta.Index < l.snapshot.Load().Meta.Index {
		return errors.New("this machine has a later snapshot")
	}
	return l.write(func() error { return s.replace(next) })
}

func (s *snapshotStore) replace(next *snapshot) error {
	l := s.log.Log
	var last raft.Log
	if err := l.GetLog(next.Meta.Index, &last); err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	b := l.db.NewBatch()
	b.Set([]byte(snapshotKey), data)
	if last.Term != next.Meta.Term {
		s.log.replica.stop(ErrBehind)
		b.DeleteRange(entryKey(0), entryKey(math.MaxUint64))
		l.addEntry(b, &raft.Log{Index: next.Meta.Index, Term: next.Meta.Term, Type: raft.LogNoop})
	}
	if err := applySynced(l.db, b); err != nil {
		return err
	}
	l.snapshot.Store(next)
	return nil
}

type snapshotSink struct {
	bytes.Buffer
	store *snapshotStore
	meta  raft.SnapshotMeta
}

// ID implements raft.SnapshotSink.
func (s *snapshotSink) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *snapshotSink) Cancel() error { return nil }

// Close implements raft.SnapshotSink.
func (s *snapshotSink) Close() error {
	if s.Len() != snapshotBytes {
		return fmt.Errorf("snapshot of %d bytes, want %d", s.Len(), snapshotBytes)
	}
	return s.store.save(&snapshot{formatVersion, s.meta, binary.BigEndian.Uint64(s.Bytes())})
}
