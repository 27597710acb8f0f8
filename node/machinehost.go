package node

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/fabric/state"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/machine/rpc"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// machineHost implements machine.Host: it opens the stores of one machine, and starts a Node there as leader or follower.
type machineHost struct {
	cfg    Config
	shared shared
	log    *slog.Logger
	url    string
	// keyDeletionMu is held while this machine leads, so that Maintain does not destroy the encryption keys of dropped fabrics. The
	// Node then does that itself, between backups.
	keyDeletionMu sync.Mutex
	handoff       handoffWatch
	salvageMu     sync.Mutex // held while salvage files (salvage.go) are rewritten
}

// ownership holds the resources of a Node on the leading machine (the owner) of a location that has several.
type ownership struct {
	machine.Ownership
	url     string
	level   uint32          // the location's feature level; see machinelevel.go
	handoff *backup.Handoff // where the previous owner's continuous backup stopped, or nil
}

func (h *machineHost) storeOptions(onFailure func(error)) pebble.Options {
	return pebble.Options{FS: h.shared.fs, Shared: h.shared.cache, MemtableBytes: h.cfg.Limits.Memtable, Memtables: h.shared.memtables, OnFatal: onFailure,
		Records:   h.shared.records,
		OnDamage:  func(d pebble.Damage) { onFailure(fmt.Errorf("%w: file %s: %v", kv.ErrCorrupt, d.File, d.Err)) },
		OnWarning: func(err error) { h.log.Warn("store", "error", err) }}
}

// OpenStore implements machine.Host.
func (h *machineHost) OpenStore(failed func(error)) (*pebble.DB, error) {
	h.handoff.current.Store(nil) // the store may be replaced by another machine's copy, which bypasses Intercept
	db, err := h.cfg.Encryption.openKeyed(h.cfg.Data, h.storeOptions(failed))
	if err != nil {
		return nil, err
	}
	id, found, err := newRegistry(db).identity()
	if found && id.Location != h.cfg.Location.Name {
		err = fmt.Errorf("data folder %s belongs to location %q, not %q", h.cfg.Data, id.Location, h.cfg.Location.Name)
	}
	if upgrading, _ := db.Upgrading(); upgrading { // the upgrade is marked by a file, which is not replicated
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

// OpenLog implements machine.Host.
func (h *machineHost) OpenLog(folder string, failed func(error)) (db *pebble.DB, err error) {
	o := h.storeOptions(failed)
	o.MemtableBytes = max(o.MemtableBytes/4, minMemtableBytes)
	o.Records = nil
	if o.Keys, err = h.cfg.Encryption.keys(); err != nil {
		return nil, err
	}
	if db, err = pebble.Open(folder, o); err != nil {
		return nil, adviseOnKey(err)
	}
	return db, nil
}

// IsStoreFile implements machine.Host.
func (h *machineHost) IsStoreFile(name string) bool {
	return pebble.IsFile(name) || isSalvage(name) || strings.HasPrefix(name, "SELVEDGE-") || strings.HasPrefix(name, "marker.")
}

// dropCheckInterval is how soon a follower destroys the data key of a dropped fabric.
const dropCheckInterval = 5 * time.Second

// Maintain implements machine.Host.
func (h *machineHost) Maintain(ctx context.Context, db *pebble.DB) {
	clock := h.shared.env.Clock
	var scrubbing sync.WaitGroup
	defer scrubbing.Wait()
	scrubbing.Go(func() { scrub(ctx, db, clock, h.log) })
	var checked []uint32
	for encrypted, _ := db.Encryption(); encrypted && env.Sleep(ctx, clock, dropCheckInterval) == nil; {
		if numbers, err := newRegistry(db).numbers(); err == nil && !slices.Equal(numbers, checked) && h.keyDeletionMu.TryLock() {
			checked = numbers
			forgetDropped(db, h.log) // destroys the keys of dropped fabrics
			h.keyDeletionMu.Unlock()
		}
	}
}

// StartLocation implements machine.Host.
func (h *machineHost) StartLocation(ctx context.Context, o machine.Ownership) (machine.Location, error) {
	owned := &ownership{Ownership: o, url: h.url, handoff: h.handoff.current.Swap(nil)}
	if err := owned.chooseLevel(h.cfg.Machine.featureLevel()); err != nil {
		return nil, err
	}
	s := h.newShared()
	s.owned = owned
	h.keyDeletionMu.Lock()
	n, err := startServing(ctx, h.cfg, s, func() {
		closeFunctions(s.functions)
		h.keyDeletionMu.Unlock()
	})
	if err != nil {
		return nil, err
	}
	return ownedLocation{n, n.web.server, n.guard, n.delegator}, nil
}

// StartFollower implements machine.Host.
func (h *machineHost) StartFollower(ctx context.Context, following machine.FollowerConfig) (machine.Follower, error) {
	f := newFollower(h.cfg, h.newShared(), following, h.url)
	if err := f.start(ctx); err != nil {
		return nil, errors.Join(err, f.Close(context.WithoutCancel(ctx)))
	}
	return f, nil
}

// newShared returns h.shared with a new state cache and sandbox process, which last only as long as one Node.
func (h *machineHost) newShared() shared {
	s, cfg := h.shared, &h.cfg
	s.stateCache = state.NewCache(cfg.Limits.StateCache) // other machines have written since the last one was filled
	s.functions = functionProcess(cfg.FunctionCommand, cfg.Data, s.env.Clock, cfg.Logger)
	return s
}

// Intercept implements machine.Host.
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

// ownedLocation adapts the Node on the leading machine to machine.Location.
type ownedLocation struct {
	stoppable
	gateway   *web_.Server
	guard     *guard
	delegator *delegator
}

// ServeFollower implements machine.Location.
func (l ownedLocation) ServeFollower(conn *rpc.Conn) { l.delegator.serve(conn) }

// Gateway implements machine.Location.
func (l ownedLocation) Gateway() *web_.Server { return l.gateway }

// ClockTrusted implements machine.Location. The guard returns its reason for distrusting the clock, if any.
func (l ownedLocation) ClockTrusted() bool { return l.guard.trust() == "" }
