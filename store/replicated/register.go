package replicated

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv"
)

// RegisterConfig configures one member of a Register.
type RegisterConfig struct {
	Self string
	// Members never change, and must be the same at each. A member that has lost its store must not start again.
	Members []string
	Store   kv.DB
	Prefix  []byte // of its keys in Store
	// Timeout is how long the leader may be silent before an election.
	Timeout time.Duration
	// Send passes a message to Register.Receive of another member, and returns the reply.
	Send func(ctx context.Context, to string, m Message) (Message, error)
}

// Versioned is a record of a Register. A key that was never set has version 0.
type Versioned struct {
	Version uint64          `json:"version"`
	Value   json.RawMessage `json:"value"`
}

// Register is one member of a raft group that keeps small records by key, which it only compares and sets.
type Register struct {
	cfg          RegisterConfig
	raft         *raft.Raft
	records      records
	calls        chan raft.RPC
	snapshotLock semaphore // held while the stored snapshot changes
	ctx          context.Context
	stop         context.CancelCauseFunc
}

// entriesPerSnapshot bounds the log of a Register.
const entriesPerSnapshot = 1024

// StartRegister starts a member. The caller closes it before the store.
func StartRegister(cfg RegisterConfig) (*Register, error) {
	r := &Register{cfg: cfg, calls: make(chan raft.RPC), snapshotLock: newSemaphore(), records: records{byKey: map[string]Versioned{}}}
	r.ctx, r.stop = context.WithCancelCause(context.Background())
	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = raft.ServerID(cfg.Self), hclog.NewNullLogger(), true
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.CommitTimeout = cfg.Timeout, cfg.Timeout, cfg.Timeout, cfg.Timeout
	c.SnapshotThreshold, c.TrailingLogs = entriesPerSnapshot, entriesPerSnapshot
	store := registerStore{entryStore{cfg.Store, cfg.Prefix}, r}
	err := store.bootstrap()
	if err == nil {
		r.raft, err = raft.NewRaft(c, &r.records, store, store, store, registerTransport{r})
	}
	if err != nil {
		r.stop(err)
		return nil, fmt.Errorf("%w: %w", ErrLog, err)
	}
	return r, nil
}

// Err returns why the member has stopped, or nil.
func (r *Register) Err() error { return context.Cause(r.ctx) }

// Close stops the member.
func (r *Register) Close() {
	r.stop(kv.ErrClosed)
	_ = r.raft.Shutdown().Error() // it is always nil
}

// swapCommand is an entry of the log.
type swapCommand struct {
	Key string `json:"key"`
	Versioned
}

// Swap sets a key to old.Value, if its record still has old.Version. It works at the leader, and returns a committed record of a later
// version: the caller has succeeded if that is the next version with its value. After an error it may still take effect.
func (r *Register) Swap(ctx context.Context, key string, old Versioned) (Versioned, error) {
	if r.Err() != nil || r.raft.State() != raft.Leader {
		return Versioned{}, raft.ErrNotLeader
	}
	command, err := json.Marshal(swapCommand{key, old})
	if err != nil {
		return Versioned{}, err
	}
	for submitted := false; ; submitted = true {
		applied := r.records.applied.next()
		if now := r.records.get(key); now.Version > old.Version {
			return now, nil
		}
		if !submitted {
			r.raft.Apply(command, r.cfg.Timeout) // raft leaves some futures open at its shutdown, so nothing waits for this one
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return Versioned{}, context.Cause(ctx)
		case <-r.ctx.Done():
			return Versioned{}, r.Err()
		}
	}
}

// records implements raft.FSM.
type records struct {
	mu      sync.Mutex
	byKey   map[string]Versioned
	applied signal
}

func (s *records) get(key string) Versioned {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byKey[key]
}

// Apply implements raft.FSM.
func (s *records) Apply(entry *raft.Log) any {
	var c swapCommand
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		return err
	}
	defer s.applied.broadcast()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey[c.Key].Version == c.Version {
		s.byKey[c.Key] = Versioned{c.Version + 1, c.Value}
	}
	return nil
}

// Snapshot implements raft.FSM.
func (s *records) Snapshot() (raft.FSMSnapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return recordsSnapshot(maps.Clone(s.byKey)), nil
}

// Restore implements raft.FSM.
func (s *records) Restore(from io.ReadCloser) error {
	byKey := map[string]Versioned{}
	if err := json.NewDecoder(from).Decode(&byKey); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byKey = byKey
	return nil
}

type recordsSnapshot map[string]Versioned

// Persist implements raft.FSMSnapshot.
func (s recordsSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return nil
}

// Release implements raft.FSMSnapshot.
func (recordsSnapshot) Release() {}
