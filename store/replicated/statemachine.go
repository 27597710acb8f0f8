package replicated

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// stateMachine applies committed records to the store. Raft calls it from one goroutine.
type stateMachine struct {
	replica  *Replica
	store    *pebble.DB
	position Position
	parts    [][]byte // of the batch that is arriving
	ordinal  uint64   // of that batch
}

// outcome is what the machine that appended a record learns of it.
type outcome struct {
	err           error
	previousEpoch uint64
}

var errStaleRecord = errors.New("the record is of an earlier owner")

// Apply implements raft.FSM.
func (m *stateMachine) Apply(entry *raft.Log) any {
	out := outcome{m.replica.Err(), m.position.Epoch}
	if out.err != nil || entry.Index <= m.position.Index { // a restart replays from the snapshot, and a copy may be ahead of the log
		return out
	}
	if out.err = m.apply(entry); out.err != nil && !errors.Is(out.err, errStaleRecord) {
		m.replica.stop(out.err)
	}
	return out
}

func (m *stateMachine) apply(entry *raft.Log) error {
	r, err := decodeRecord(entry.Data)
	switch {
	case err != nil:
		return err
	case r.kind == claimRecord:
		m.replica.lastClaim.Store(entry.Index)
		if o := m.replica.owner.Load(); o != nil {
			o.endIfSuperseded()
		}
		return m.advance(entry.Index, entry.Index, nil)
	case r.epoch != m.position.Epoch:
		return errStaleRecord
	case r.kind == releaseRecord:
		return m.advance(entry.Index, 0, nil)
	case r.kind == leaseRecord:
		return nil
	}
	if r.part == 0 {
		m.parts, m.ordinal = nil, r.ordinal
	}
	if r.ordinal != m.ordinal || int(r.part) != len(m.parts) { // an earlier part was lost with the leadership
		m.parts = nil
		return errStaleRecord
	}
	if m.parts = append(m.parts, r.data); r.kind == partRecord {
		return nil
	}
	if len(m.parts) > 1 {
		r.data = slices.Concat(m.parts...)
	}
	return m.advance(entry.Index, r.epoch, r.data)
}

// advance writes the new position together with an encoded batch, if there is one.
func (m *stateMachine) advance(index, epoch uint64, batch []byte) (err error) {
	m.parts = nil
	b := m.store.NewBatch()
	if batch != nil {
		if b, err = decodeBatch(m.store, batch); err != nil {
			return err
		}
	}
	m.position.Index, m.position.Epoch = index, epoch
	return m.store.ApplyUnsynced(m.position.addTo(b))
}

// StoreConfiguration implements raft.ConfigurationStore. Without it, raft takes no snapshot between a change of members and the next record.
func (m *stateMachine) StoreConfiguration(uint64, raft.Configuration) {}

// Snapshot implements raft.FSM.
func (m *stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.replica.Err(); err != nil {
		return nil, err
	}
	if len(m.parts) > 0 {
		return nil, errors.New("a batch has arrived only in part")
	}
	return storeSync{m.replica, m.position.Index}, nil
}

// Restore implements raft.FSM.
func (m *stateMachine) Restore(from io.ReadCloser) error {
	var needed uint64
	if err := binary.Read(from, binary.BigEndian, &needed); err != nil {
		return err
	}
	if m.parts = nil; m.position.Index < needed {
		m.replica.stop(ErrBehind)
	}
	return m.replica.Err()
}

// storeSync makes a snapshot by syncing the store.
type storeSync struct {
	replica *Replica
	index   uint64
}

// Persist implements raft.FSMSnapshot.
func (s storeSync) Persist(sink raft.SnapshotSink) error {
	store := s.replica.cfg.Store
	if err := applySynced(store, store.NewBatch()); err != nil {
		s.replica.stop(err)
		return err
	}
	return binary.Write(sink, binary.BigEndian, s.index)
}

// Release implements raft.FSMSnapshot.
func (storeSync) Release() {}
