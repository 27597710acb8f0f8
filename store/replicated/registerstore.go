package replicated

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
)

// registerStore has the entries, votes and latest snapshot of a Register. Like guardedLog, it stops the member when the store fails, and
// then pretends to succeed where raft would panic.
type registerStore struct {
	entryStore
	register *Register
}

func (s registerStore) write(change func() error) error {
	if err := s.register.Err(); err != nil {
		return err
	}
	err := change()
	if err != nil {
		s.register.stop(fmt.Errorf("%w: %w", ErrLog, err))
	}
	return err
}

// bootstrap gives a new member the first entry, which is the same at all. raft.BootstrapCluster would write the term first, and take
// that for a finished bootstrap after a crash.
func (s registerStore) bootstrap() error {
	last, err := s.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	if snapshots, err := s.List(); err != nil || len(snapshots) > 0 {
		return err
	}
	var members raft.Configuration
	for _, id := range s.register.cfg.Members {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	if err := s.entryStore.SetUint64([]byte(currentTermKey), 1); err != nil {
		return err
	}
	return s.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(members)})
}

// GetLog implements raft.LogStore.
func (s registerStore) GetLog(index uint64, entry *raft.Log) error {
	err := s.entryStore.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) && s.register.Err() == nil {
		return err
	}
	if err != nil {
		s.register.stop(fmt.Errorf("%w: %w", ErrLog, err))
		*entry = raft.Log{Index: index, Type: raft.LogNoop}
	}
	return nil
}

// StoreLogs implements raft.LogStore.
func (s registerStore) StoreLogs(entries []*raft.Log) error {
	return s.write(func() error { return s.entryStore.StoreLogs(entries) })
}

// DeleteRange implements raft.LogStore.
func (s registerStore) DeleteRange(first, last uint64) error {
	return s.write(func() error { return s.entryStore.DeleteRange(first, last) })
}

// IsMonotonic makes raft delete the whole log when it installs a snapshot, because those entries may never have been committed.
func (registerStore) IsMonotonic() bool { return true }

// Set implements raft.StableStore.
func (s registerStore) Set(key, value []byte) error {
	return s.write(func() error { return s.entryStore.Set(key, value) })
}

// SetUint64 implements raft.StableStore.
func (s registerStore) SetUint64(key []byte, n uint64) error {
	_ = s.write(func() error { return s.entryStore.SetUint64(key, n) })
	return nil
}

// registerSnapshot is the stored form of a snapshot.
type registerSnapshot struct {
	Version int               `json:"version"`
	Meta    raft.SnapshotMeta `json:"meta"`
	Records json.RawMessage   `json:"records"`
}

func (s registerStore) latest() (latest registerSnapshot, err error) {
	data, found, err := s.store.Get(s.key([]byte(snapshotKey)))
	if err != nil || !found {
		return latest, err
	}
	if err := json.Unmarshal(data, &latest); err != nil {
		return latest, fmt.Errorf("%w: snapshot of a register: %w", kv.ErrCorrupt, err)
	}
	if latest.Version > formatVersion {
		return latest, fmt.Errorf("%w: snapshot of version %d in a register; upgrade this location", kv.ErrFormat, latest.Version)
	}
	latest.Meta.Size = int64(len(latest.Records))
	return latest, nil
}

// List implements raft.SnapshotStore.
func (s registerStore) List() ([]*raft.SnapshotMeta, error) {
	latest, err := s.latest()
	if err != nil || latest.Meta.Index == 0 {
		return nil, err
	}
	return []*raft.SnapshotMeta{&latest.Meta}, nil
}

// Open implements raft.SnapshotStore. A later snapshot serves as well as the one that was listed.
func (s registerStore) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	latest, err := s.latest()
	return &latest.Meta, io.NopCloser(bytes.NewReader(latest.Records)), err
}

// Create implements raft.SnapshotStore.
func (s registerStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &registerSink{store: s, meta: snapshotMeta(version, index, term, members, membersIndex)}, nil
}

type registerSink struct {
	bytes.Buffer
	store registerStore
	meta  raft.SnapshotMeta
}

// ID implements raft.SnapshotSink.
func (s *registerSink) ID() string { return s.meta.ID }

// Cancel implements raft.SnapshotSink.
func (s *registerSink) Cancel() error { return nil }

// Close implements raft.SnapshotSink. Raft may install a snapshot while it takes one.
func (s *registerSink) Close() error {
	lock := s.store.register.snapshotLock
	lock.acquire()
	defer lock.release()
	latest, err := s.store.latest()
	if err != nil {
		return err
	}
	if s.meta.Index < latest.Meta.Index {
		return errors.New("this member has a later snapshot")
	}
	data, err := json.Marshal(registerSnapshot{formatVersion, s.meta, s.Bytes()})
	if err != nil {
		return err
	}
	return s.store.write(func() error {
		b := s.store.store.NewBatch()
		b.Set(s.store.key([]byte(snapshotKey)), data)
		return applySynced(s.store.store, b)
	})
}
