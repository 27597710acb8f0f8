package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// ErrBehind stops a replica that needs entries which the leader has truncated. It can start again once Log.CanReplayFrom holds.
var ErrBehind = errors.New("the shared log no longer has the entries that this machine lacks")

// Config configures one member of a raft group.
type Config struct {
	Self  Member
	Store *pebble.DB
	Log   *Log
	Clock env.Clock
	// Listener accepts connections from the other machines. The replica closes it.
	Listener net.Listener
	// Dial must fail unless the machine at the address has the member's ID.
	Dial func(context.Context, Member) (net.Conn, error)
	// Timeout is how long the leader may be silent before an election.
	Timeout time.Duration
	// OnChange, if set, is called when the leader may have changed. It must not block.
	OnChange func()
	// Intercept, if set, wraps each batch that reaches the store, one at a time. It calls apply once and returns its error.
	// It must not wait for the replica.
	Intercept func(batch iter.Seq[kv.Operation], apply func() error) error
}

// Replica is one machine's member of the raft group that replicates a Pebble store within a location. It applies the log to the store,
// and takes part in elections.
//
// Winning an election is not enough to write. The leader first calls Claim, which commits a claim record that fences earlier writers, and
// returns the write handle, an Owner.
type Replica struct {
	cfg      Config
	raft     *raft.Raft
	state    *stateMachine
	entries  *raft.LogCache
	started  chan struct{} // closed when raft is set
	ctx      context.Context
	stop     context.CancelCauseFunc
	owner    atomic.Pointer[Owner] // the write handle from the last Claim
	work     sync.WaitGroup
	lastTrim time.Duration // monotonic; only Trim uses it

	lastClaim     atomic.Uint64                 // the index of the latest claim record that was applied since the start
	lastRecord    atomic.Uint64                 // the index of the latest record that was stored since the start
	truncations   atomic.Uint64                 // counts raft's deletions of entries, before it stores others in their place
	progress      signal                        // entries were stored or applied
	writingSince  atomic.Pointer[time.Duration] // monotonic; nil unless entries are being written
	transferEntry atomic.Pointer[awaitedEntry]  // during a leadership transfer, the entry that the successor must store
	workMu        sync.Mutex                    // orders additions to work before Close waits for it
	closeOnce     sync.Once
}

// cachedEntries are kept in memory, so that sending and applying the latest ones reads no disk.
const cachedEntries = 64

// Start starts a replica. The caller closes cfg.Store and the store of cfg.Log after closing the replica.
func Start(cfg Config) (*Replica, error) {
	position, err := PositionOf(cfg.Store)
	if err == nil && !cfg.Log.CanReplayFrom(position) {
		err = ErrBehind
	}
	if err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	r := &Replica{cfg: cfg, started: make(chan struct{}), lastTrim: cfg.Clock.Monotonic()}
	r.ctx, r.stop = context.WithCancelCause(context.Background())
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: streamLayer{cfg.Listener, r}, MaxPool: pooledConns, MaxRPCsInFlight: 1,
		Timeout: callTimeout, Logger: hclog.NewNullLogger()})
	log, in := guardedLog{cfg.Log, r}, inbox{r, make(chan raft.RPC)}
	r.state = resumeStateMachine(r, position, cfg.Log.snapshot.Load().Meta.Index)
	r.entries, err = raft.NewLogCache(cachedEntries, log)
	if err == nil {
		r.raft, err = raft.NewRaft(raftConfig(&cfg), r.state, r.entries, log, &snapshotStore{log}, transport{network, r, in})
	}
	if err != nil {
		r.stop(fmt.Errorf("%w: %w", ErrLog, err))
		return nil, errors.Join(r.Err(), network.Close())
	}
	close(r.started)
	if err := r.Err(); err != nil {
		r.Close()
		return nil, err
	}
	r.work.Go(r.watchLeader)
	r.work.Go(func() { in.run(network.Consumer()) })
	return r, nil
}

func raftConfig(cfg *Config) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = raft.ServerID(cfg.Self.ID), hclog.NewNullLogger()
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = cfg.Timeout, cfg.Timeout, cfg.Timeout
	c.MaxAppendEntries, c.CommitTimeout = cachedEntries/2, 100*time.Millisecond
	c.SnapshotThreshold, c.TrailingLogs = math.MaxUint64, math.MaxUint64 // Trim decides on both, by bytes
	c.NoSnapshotRestoreOnStart, c.NoLegacyTelemetry, c.ShutdownOnRemove = true, true, false
	return c
}

// watchLeader calls Config.OnChange, and invalidates the Owner when this machine loses the leadership. An idle one would not notice
// otherwise.
func (r *Replica) watchLeader() {
	changes := make(chan raft.Observation, 1)
	r.raft.RegisterObserver(raft.NewObserver(changes, false, func(o *raft.Observation) bool {
		_, ofLeader := o.Data.(raft.LeaderObservation)
		return ofLeader
	}))
	for {
		stopped := r.Err() != nil
		if o := r.owner.Load(); o != nil && !r.IsLeader() {
			o.end(raft.ErrLeadershipLost)
		}
		if r.cfg.OnChange != nil {
			r.cfg.OnChange()
		}
		if stopped {
			return
		}
		select {
		case <-changes:
		case <-r.raft.LeaderCh():
		case <-r.ctx.Done():
		}
	}
}

// await submits a request to raft and waits for it. Both can block, so they run on a goroutine that Close waits for.
func (r *Replica) await(ctx context.Context, submit func() raft.Future) error {
	done := make(chan error, 1)
	r.workMu.Lock()
	if r.Err() == nil && ctx.Err() == nil {
		r.work.Go(func() { done <- submit().Error() })
	}
	r.workMu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	case <-r.ctx.Done():
	}
	return cmp.Or(r.Err(), context.Cause(ctx))
}

// Err returns why the replica has stopped, or nil.
func (r *Replica) Err() error { return context.Cause(r.ctx) }

// Index is the last entry that this machine has and knows to be committed.
func (r *Replica) Index() uint64 { return r.raft.AppliedIndex() }

// Close stops the replica.
func (r *Replica) Close() {
	r.closeOnce.Do(func() {
		r.workMu.Lock()
		r.stop(kv.ErrClosed)
		r.workMu.Unlock()
		// Raft never completes some of the requests that are pending at its shutdown, so they end first. The log now refuses
		// the barrier, which makes a leader step down and fail them.
		r.raft.Barrier(0)
		r.work.Wait()
		_ = r.raft.Shutdown().Error() // it is always nil
		r.state.applyLock.acquire()   // a follower read (Replica.Await) may still use the stores
		defer r.state.applyLock.release()
		r.state.fences.endAll(r.Err())
	})
}
