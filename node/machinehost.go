package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// To survive the loss of a server, a location can consist of several machines that replicate one Pebble store with Raft. The leader,
// called the owner, runs the location's database server, a Node. The others run followers, which answer reads. Package machine does the
// replication and decides the roles. It calls back into this file to open the stores, and to start the server for each new role.

// machineHost implements machine.Host for one machine. It outlives changes of leadership.
type machineHost struct {
	cfg    Config
	shared shared // the process's clock, file system and caches
	log    *slog.Logger
	url    string
	// keyDeletionMu is held while this machine leads, so that Maintain does not destroy the encryption keys of dropped fabrics. The
	// Node then does that itself, between backups.
	keyDeletionMu waitlock.Mutex
	// handoff remembers where a departing leader stopped its continuous backup, so that this machine can resume it.
	handoff handoffWatch
	// starting is set during StartLocation.
	starting atomic.Pointer[Node]
	// salvageMu is held while salvage files are rewritten. They hold the unreplicated data of fabrics that this location was removed from.
	salvageMu waitlock.Mutex
}

// ownership holds what a Node gets when its machine becomes the leader.
type ownership struct {
	machine.Ownership
	url     string
	level   uint32          // gates features during a rolling upgrade, like etcd's cluster version
	handoff *backup.Handoff // where the previous owner's continuous backup stopped, or nil
}

func (h *machineHost) storeOptions(onFailure func(error)) pebble.Options {
	return pebble.Options{FS: h.shared.fs, Shared: h.shared.cache, MemtableBytes: h.cfg.Limits.Memtable, Memtables: h.shared.memtables, OnFatal: onFailure,
		Records:      h.shared.records,
		ReserveBytes: h.cfg.Limits.DiskReserve,
		OnDamage:     func(d pebble.Damage) { onFailure(fmt.Errorf("%w: file %s: %v", kv.ErrCorrupt, d.File, d.Err)) },
		OnWarning:    func(err error) { h.log.Warn("store", "error", err) }}
}

// OpenStore implements machine.Host.
func (h *machineHost) OpenStore(failed func(error)) (*pebble.DB, error) {
	// A handoff is valid only until the store changes. The store may be replaced by another machine's copy, which Intercept does not see.
	h.handoff.current.Store(nil)
	db, err := h.cfg.Encryption.Open(h.cfg.Data, h.storeOptions(failed))
	if err != nil {
		return nil, err
	}
	id, found, err := registry.New(db).Identity()
	if found && id.Location != h.cfg.endpoint() {
		err = h.cfg.wrongFolder(id.Location)
	} else if found {
		err = id.CheckFloor(h.cfg.Machine.featureLevel())
	}
	// A store cannot upgrade its format under Raft: the upgrade is marked by a file, which is not replicated.
	if upgrading, _ := db.Upgrading(); upgrading {
		err = fmt.Errorf("%w: data folder %s was written by an earlier version: start it once without machine.name", ErrConfiguration, h.cfg.Data)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	if err := disk.MakePrivate(h.cfg.Data); err != nil {
		h.log.Warn("other users of this machine can look into the data folder", "folder", h.cfg.Data, "error", err)
	}
	return db, nil
}

// OpenLog implements machine.Host. It opens a second Pebble store, for the Raft log.
func (h *machineHost) OpenLog(folder string, failed func(error)) (db *pebble.DB, err error) {
	o := h.storeOptions(failed)
	o.MemtableBytes = max(o.MemtableBytes/4, minMemtableBytes)
	o.Records = nil // no record cache
	if o.Keys, err = h.cfg.Encryption.Keys(); err != nil {
		return nil, err
	}
	if db, err = pebble.Open(folder, o); err != nil {
		return nil, datafolder.AdviseOnKey(err)
	}
	return db, nil
}

// IsStoreFile implements machine.Host.
func (h *machineHost) IsStoreFile(name string) bool {
	return pebble.IsDataFile(name) || datafolder.IsSalvage(name) || strings.HasPrefix(name, "SELVEDGE-") || strings.HasPrefix(name, "marker.")
}

// dropCheckInterval is how soon a follower destroys the data key of a dropped fabric.
const dropCheckInterval = 5 * time.Second

// Maintain implements machine.Host. Until ctx ends, it scans the store for corruption and, unless this machine leads, destroys the
// encryption keys of dropped fabrics.
func (h *machineHost) Maintain(ctx context.Context, db *pebble.DB) {
	clock := h.shared.env.Clock
	var scrubbing sync.WaitGroup
	defer scrubbing.Wait()
	scrubbing.Go(func() { scrub(ctx, db, clock, h.log) })
	var checked []uint32 // the fabric numbers at the last pass; every drop changes the list
	for encrypted, _ := db.Encryption(); encrypted && env.Sleep(ctx, clock, dropCheckInterval) == nil; {
		if numbers, err := registry.New(db).Numbers(); err == nil && !slices.Equal(numbers, checked) && h.keyDeletionMu.TryLock() {
			checked = numbers
			forgetDropped(db, h.log) // destroys the keys of dropped fabrics
			h.keyDeletionMu.Unlock()
		}
	}
}

// StartLocation implements machine.Host. It starts the Node after this machine has become the leader.
func (h *machineHost) StartLocation(ctx context.Context, o machine.Ownership) (machine.Location, error) {
	owned := &ownership{Ownership: o, url: h.url, handoff: h.handoff.current.Swap(nil)}
	if err := owned.chooseLevel(h.cfg.Machine.featureLevel()); err != nil {
		return nil, err
	}
	s := h.newShared()
	tellDev := s.starting
	s.owned, s.starting = owned, func(n *Node) {
		if h.starting.Store(n); tellDev != nil {
			tellDev(n)
		}
	}
	defer h.starting.Store(nil)
	h.keyDeletionMu.Lock()
	onStopped := func() { // also runs if the start fails
		closeFunctions(s.functions)
		h.keyDeletionMu.Unlock()
	}
	n, err := startServing(ctx, h.cfg, s, onStopped)
	if err != nil {
		return nil, err
	}
	if f := h.cfg.Fixture; f != nil {
		f.owners.Store(h.cfg.endpoint(), n)
	}
	_, auditLog := n.web.service.Accounting()
	auditLog.Adopt(s.auditBacklog)
	return leaderNode{n, n.web.backend, n.guard, n.delegator, n.registry}, nil
}

// StartDelay implements machine.Host.
func (h *machineHost) StartDelay() string {
	if n := h.starting.Load(); n != nil {
		return cmp.Or(n.elections.WaitReason(), n.sets.StartDelay())
	}
	return ""
}

// StartFollower implements machine.Host.
func (h *machineHost) StartFollower(ctx context.Context, following machine.FollowerConfig) (machine.Follower, error) {
	f := newFollower(h.cfg, h.newShared(), following, h.url)
	if err := f.start(ctx); err != nil {
		return nil, errors.Join(err, f.Close(context.WithoutCancel(ctx)))
	}
	return f, nil
}

// newShared copies h.shared and renews the parts that must not outlive a role: the cache of stream processing state, and the sandbox
// process that runs users' functions.
func (h *machineHost) newShared() shared {
	s, cfg := h.shared, &h.cfg
	s.stateCache = state.NewCache(cfg.Limits.StateCache) // other machines have written since the last one was filled
	s.functions = functionProcess(cfg.FunctionCommand, cfg.Data, s.env.Clock, cfg.Logger)
	return s
}

// Intercept implements machine.Host. It sees each batch on its way into the store; apply writes it.
func (h *machineHost) Intercept(batch iter.Seq[kv.Operation], apply func() error) error {
	if h.cfg.Backup.To != "" {
		h.handoff.observe(batch)
	}
	return h.shared.followed.Apply(batch, apply) // also updates the fabrics that are open read-only on this machine
}

// Restartable implements machine.Host.
func (h *machineHost) Restartable(err error) bool { return errors.Is(err, ErrReopen) }

// stoppable is a started Node or Machine.
type stoppable interface {
	Failed() <-chan error
	Close(context.Context) error
}

// leaderNode adapts the Node on the leading machine to machine.Location.
type leaderNode struct {
	stoppable
	backend   *dispatch.Backend
	guard     *guard     // monitors the clock and the disk
	delegator *delegator // lets followers run the writes of some fabrics
	registry  registry.Registry
}

// ServeFollower implements machine.Location.
func (l leaderNode) ServeFollower(conn *rpc.Conn) { l.delegator.serve(conn) }

// ServeSet implements machine.Location.
func (l leaderNode) ServeSet(conn *rpc.Conn) { l.delegator.node.serveSet(conn) }

// Backend implements machine.Location.
func (l leaderNode) Backend() *dispatch.Backend { return l.backend }

// ClockTrusted implements machine.Location.
func (l leaderNode) ClockTrusted() bool {
	clockProblem := l.guard.trust()
	return clockProblem == ""
}
