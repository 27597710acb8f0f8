package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// ErrBehind stops a replica that needs entries which the leader has cut. It can start again once Log.Continues holds.
var ErrBehind = errors.New("the shared log no longer has the entries that this machine lacks")

// Config describes one machine's part in a group.
type Config struct {
	Self  Member
	Store *pebble.DB
	Log   *Log
	Clock env.Clock
	// Listener gives the connections that others have dialled. The replica closes it.
	Listener net.Listener
	// Dial must fail unless the machine at the address has the member's ID.
	Dial func(context.Context, Member) (net.Conn, error)
	// Timeout is how long the leader may be silent before an election.
	Timeout time.Duration
	// OnChange, if set, is called when the leader may have changed. It must not block.
	OnChange func()
}

// Replica applies the log to one store, and takes part in elections.
type Replica struct {
	cfg     Config
	raft    *raft.Raft
	started chan struct{} // closed when raft is set
	ctx     context.Context
	stop    context.CancelCauseFunc
	owner   atomic.Pointer[Owner]
	work    sync.WaitGroup
	lastCut time.Duration // monotonic; only Trim uses it
}

// cachedEntries are kept in memory, so that sending and applying the latest ones reads no disk.
const cachedEntries = 64

// Start starts a replica. The caller closes both stores after it.
func Start(cfg Config) (*Replica, error) {
	position, err := PositionOf(cfg.Store)
	if err == nil && !cfg.Log.Continues(position) {
		err = ErrBehind
	}
	if err != nil {
		return nil, errors.Join(err, cfg.Listener.Close())
	}
	r := &Replica{cfg: cfg, started: make(chan struct{}), lastCut: cfg.Clock.Monotonic()}
	r.ctx, r.stop = context.WithCancelCause(context.Background())
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{Stream: streamLayer{cfg.Listener, r}, MaxPool: 3, MaxRPCsInFlight: 1,
		Timeout: callTimeout, Logger: hclog.NewNullLogger()})
	log := guardedLog{cfg.Log, r}
	cached, err := raft.NewLogCache(cachedEntries, log)
	if err == nil {
		r.raft, err = raft.NewRaft(raftConfig(&cfg), &stateMachine{replica: r, store: cfg.Store, position: position}, cached, log,
			&snapshotStore{cfg.Log, r.stop}, transport{network, r})
	}
	if err != nil {
		r.stop(fmt.Errorf("%w: %w", ErrLog, err))
		return nil, errors.Join(r.Err(), network.Close())
	}
	close(r.started)
	r.work.Go(r.watchLeader)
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

// watchLeader deposes an idle owner; a busy one learns it from its next batch.
func (r *Replica) watchLeader() {
	changes := make(chan raft.Observation, 1)
	r.raft.RegisterObserver(raft.NewObserver(changes, false, func(o *raft.Observation) bool {
		_, ofLeader := o.Data.(raft.LeaderObservation)
		return ofLeader
	}))
	for r.Err() == nil {
		select {
		case <-changes:
		case <-r.raft.LeaderCh():
		case <-r.ctx.Done():
		}
		if o := r.owner.Load(); o != nil && !r.IsLeader() {
			o.end(raft.ErrLeadershipLost)
		}
		if r.cfg.OnChange != nil {
			r.cfg.OnChange()
		}
	}
}

// await waits for a future. Raft never completes some of those that are pending at its shutdown.
func (r *Replica) await(ctx context.Context, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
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
	r.stop(kv.ErrClosed)
	_ = r.raft.Shutdown().Error() // it is always nil
	r.work.Wait()
}
