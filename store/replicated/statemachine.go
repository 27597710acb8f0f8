package replicated

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// The machines of a location keep identical Pebble stores by sending write batches through Raft. Each command in the log is a record. Before
// the leader writes, it commits a claim record, which makes it the Owner for an epoch, numbered by that record's index. Its later records
// carry the epoch, so that those of a deposed Owner are rejected.
//
// The store saves its Position, the log index and epoch, with each batch. A Raft snapshot therefore holds no data, only the index up to which
// the store was synced.

// stateMachine applies committed records to the store. Raft calls it from one goroutine. Replica.Await calls it too, for
// entries that are known to be committed before raft announces them.
type stateMachine struct {
	replica      *Replica
	store        *pebble.DB
	applied      atomic.Uint64              // the index up to which the store needs no entry
	latest       atomic.Pointer[Commit]     // the last change of the store, set before it is visible
	currentWrite atomic.Pointer[storeWrite] // nil between batches

	applyLock semaphore // guards the fields below
	fences    fences
	position  Position
	parts     [][]byte // the parts of an incomplete batch
	batchSeq  uint64   // sequence number of that batch
}

func resumeStateMachine(r *Replica, position Position, snapshotIndex uint64) *stateMachine {
	m := &stateMachine{replica: r, store: r.cfg.Store, position: position, applyLock: newSemaphore()}
	m.skipTo(max(position.Index, snapshotIndex))
	return m
}

// skipTo passes over entries whose batches the store already has.
func (m *stateMachine) skipTo(index uint64) {
	if index > m.applied.Load() {
		m.parts = nil
		m.fences.skipTo(index)
		m.applied.Store(index)
		m.replica.progress.broadcast()
	}
}

// applyResult is the result of applying a record. Raft returns it to the Owner that appended the record.
type applyResult struct {
	err           error
	previousEpoch uint64
}

var (
	errStaleRecord = errors.New("the record was written by an earlier owner")
	errOutcomeLost = errors.New("the record was applied earlier, and may not have taken effect")
)

// Apply implements raft.FSM.
func (m *stateMachine) Apply(entry *raft.Log) any {
	m.applyLock.acquire()
	defer m.applyLock.release()
	return m.applyOnce(entry)
}

func (m *stateMachine) applyOnce(entry *raft.Log) applyResult {
	out := applyResult{m.replica.Err(), m.position.Epoch}
	switch {
	case out.err != nil:
		return out
	case entry.Index <= m.applied.Load(): // a restart replays from the snapshot, and a copied store or Replica.Await may be ahead of raft
		return applyResult{err: errOutcomeLost}
	case entry.Type == raft.LogCommand:
		if out.err = m.apply(entry); out.err != nil && !errors.Is(out.err, errStaleRecord) {
			m.replica.stop(out.err)
			return out
		}
	}
	m.applied.Store(entry.Index)
	m.replica.progress.broadcast()
	return out
}

// apply executes one record. A lease record renews the Owner's lease, and a release record ends its epoch. The Owner can permit a follower to
// write too; a lease record with data is a fence, which revokes such a permission. A large batch spans several records, which are buffered
// until the last one arrives.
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
		return m.advance(entry, entry.Index, nil)
	case r.epoch != m.position.Epoch:
		return errStaleRecord
	case r.kind == releaseRecord:
		m.fences.apply(r.data)
		return m.advance(entry, 0, nil)
	case r.kind == leaseRecord:
		m.fences.apply(r.data)
		return nil
	}
	if r.part == 0 {
		m.parts, m.batchSeq = nil, r.batchSeq
	}
	if r.batchSeq != m.batchSeq || int(r.part) != len(m.parts) { // an earlier part was lost with the leadership
		m.parts = nil
		return errStaleRecord
	}
	if m.parts = append(m.parts, r.data); r.kind == partRecord {
		return nil
	}
	if len(m.parts) > 1 {
		r.data = slices.Concat(m.parts...)
	}
	return m.advance(entry, r.epoch, r.data)
}

// advance writes the new position together with an encoded batch, if there is one.
func (m *stateMachine) advance(entry *raft.Log, epoch uint64, batch []byte) (err error) {
	m.currentWrite.Store(&storeWrite{m.replica.cfg.Clock.Monotonic(), len(batch)})
	defer m.currentWrite.Store(nil)
	m.parts = nil
	b := m.store.NewBatch()
	if batch != nil {
		if b, err = decodeBatch(m.store, batch); err != nil {
			return err
		}
	}
	if epoch != m.position.Epoch {
		m.fences.endEpoch()
	}
	m.position.Index, m.position.Epoch = entry.Index, epoch
	write := func() error {
		m.latest.Store(&Commit{entry.Index, entry.Term})
		return m.store.ApplyUnsynced(m.position.addTo(b))
	}
	if intercept := m.replica.cfg.Intercept; intercept != nil && batch != nil {
		return intercept(operationsOf(batch), write)
	}
	return write()
}

// StoreConfiguration implements raft.ConfigurationStore. Without it, raft takes no snapshot between a change of members and the next record.
func (m *stateMachine) StoreConfiguration(index uint64, _ raft.Configuration) {
	m.Apply(&raft.Log{Index: index, Type: raft.LogConfiguration})
}

// Snapshot implements raft.FSM. The position may be ahead of raft's index, which is safe: Restore then requires a more recent store.
func (m *stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	m.applyLock.acquire()
	defer m.applyLock.release()
	if err := m.replica.Err(); err != nil {
		return nil, err
	}
	if len(m.parts) > 0 {
		return nil, errors.New("a batch has arrived only in part")
	}
	return storeSync{m.replica, m.position.Index}, nil
}

// Restore implements raft.FSM. A snapshot has no data, so a store that is behind it stops the replica with ErrBehind.
func (m *stateMachine) Restore(from io.ReadCloser) error {
	var needed uint64
	if err := binary.Read(from, binary.BigEndian, &needed); err != nil {
		return err
	}
	m.applyLock.acquire()
	defer m.applyLock.release()
	if m.position.Index < needed {
		m.replica.stop(ErrBehind)
	} else if m.replica.Err() == nil {
		m.skipTo(m.replica.cfg.Log.snapshot.Load().Meta.Index)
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
