package sets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

// Each replica set backs up its own store: to FOLDER/SET on its owner's machine, or under its mesh.Endpoint in an object store. No set
// hands a scope over until all are done, because the scope could be in none of the snapshots.

// callBackup runs one backupStep on a set.
const callBackup = "backup"

type backupStep string

const (
	backupHold    backupStep = "hold"    // begins the lease
	backupRenew   backupStep = "renew"   // fails if the lease has ended
	backupWrite   backupStep = "write"   // takes the snapshot
	backupCommit  backupStep = "commit"  // writes restore.SetsFile
	backupAbort   backupStep = "abort"   // deletes the set's folder
	backupRelease backupStep = "release" // ends the lease
)

type backupOrder struct {
	ID   uint64
	Step backupStep
	To   string
	Sets []string
}

// backupLease is how long handovers wait for a backup whose coordinator has failed.
const backupLease = 30 * time.Second

// handoverHolds has the leases of the running backups. A change of owner ends them, and so fails those backups.
type handoverHolds struct {
	handovers waitlock.RWMutex // read-locked during each handover

	mu      waitlock.Mutex
	until   map[uint64]time.Duration // monotonic, by backupOrder.ID
	folders sync.Map                 // the IDs of the backups whose folder this set has written
}

func (h *handoverHolds) isHeld(now time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.until, func(_ uint64, until time.Duration) bool { return until < now })
	return len(h.until) > 0
}

// extend sets the end of a lease. Unless the lease is new, it is false if a handover may have passed.
func (h *handoverHolds) extend(id uint64, until time.Duration, isNew bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, held := h.until[id]; !held && !isNew {
		return false
	}
	if h.until == nil {
		h.until = map[uint64]time.Duration{}
	}
	h.until[id] = until
	return true
}

// Backup backs up all sets of the location.
type Backup struct {
	*Set
	Snapshots Snapshots
}

// Snapshots backs up the store of this set.
type Snapshots interface {
	// CheckNewFolder fails if a folder exists.
	CheckNewFolder(folder string) error
	// Write takes a new folder, or the URL of an object store.
	Write(to string) error
}

// HandleCalls implements Handler.
func (s Backup) HandleCalls(conn *rpc.Conn) {
	Handle(conn, callBackup, func(_ context.Context, o backupOrder) (any, error) { return nil, s.runBackupStep(o) })
}

// saveSetNames updates registry.Identity.Sets.
func (s *Set) saveSetNames() error {
	if s.IsFurther() {
		return nil
	}
	names := strings.Join(s.catalog().Names(), " ")
	return s.registry.UpdateIdentity(func(id *registry.Identity) { id.Sets = names })
}

// Run coordinates the backup of all sets.
func (s Backup) Run(ctx context.Context, to string) error {
	id, sets := s.env.Rand.Uint64(), s.catalog().Names()
	run := func(step backupStep, on ...string) error {
		return s.orderBackup(ctx, backupOrder{id, step, to, sets}, on)
	}
	defer func() { _ = run(backupRelease, sets...) }() // the leases also end by themselves
	if err := run(backupHold, sets...); err != nil {
		return err
	}
	writing, stop := context.WithCancel(ctx)
	var renewals sync.WaitGroup
	renewals.Go(func() {
		for env.Sleep(writing, s.env.Clock, backupLease/6) == nil {
			_ = run(backupRenew, sets...) // the last renewal decides
		}
	})
	err := run(backupWrite, sets...)
	stop()
	renewals.Wait()
	if err = cmp.Or(err, run(backupRenew, sets...)); err == nil && !slices.Equal(sets, s.catalog().Names()) {
		err = api.Fail(api.Refused, "a set was added or removed during the backup: repeat it")
	}
	for i := 0; err == nil && i < len(sets); i++ { // in turn, because sets can share a file system
		err = run(backupCommit, sets[i])
	}
	if err != nil {
		_ = run(backupAbort, sets...) // a restore refuses what is left
	}
	return err
}

// orderBackup runs a step on several sets at once, and returns the first failure.
func (s Backup) orderBackup(ctx context.Context, o backupOrder, sets []string) error {
	failures := make([]error, len(sets))
	var calls sync.WaitGroup
	for i, set := range sets {
		calls.Go(func() {
			var err error
			if set == s.name {
				err = s.runBackupStep(o)
			} else {
				if o.Step == backupHold {
					s.awaitContact(ctx, set)
				}
				_, err = Call[any](ctx, s.Set, set, callBackup, o)
			}
			if err != nil {
				failures[i] = api.Fail(api.Refused, "set %s cannot be backed up: %s", set, api.AsError(err).Message).WithCause(err).
					WithHelp("A backup needs every set of the location. Correct the cause, and repeat it.")
			}
		})
	}
	calls.Wait()
	return cmp.Or(failures...)
}

// awaitContact gives this owner a moment to find that of another set.
func (s *Set) awaitContact(ctx context.Context, set string) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, _ = s.Await(ctx, set, "") // the next call reports the failure
}

func (s Backup) runBackupStep(o backupOrder) error {
	fs, holds := s.cfg.FS, &s.holds
	isFolder, own := !s3.IsURL(o.To), filepath.Join(o.To, s.name)
	_, written := holds.folders.Load(o.ID)
	switch {
	case o.Step == backupHold:
		holds.handovers.Lock()
		defer holds.handovers.Unlock()
		if holds.extend(o.ID, s.env.Clock.Monotonic()+backupLease, true); isFolder {
			return s.Snapshots.CheckNewFolder(o.To)
		}
	case o.Step == backupRenew && !holds.extend(o.ID, s.env.Clock.Monotonic()+backupLease, false):
		return api.Fail(api.Refused, "it has changed its owner, or was cut off")
	case o.Step == backupWrite && !isFolder:
		return errors.Join(s.saveSetNames(), s.Snapshots.Write(o.To))
	case o.Step == backupWrite:
		if err := fs.MkdirAll(o.To, 0o700); err != nil {
			return api.Fail(api.Refused, "%v", err)
		}
		if err := s.Snapshots.Write(own); err != nil {
			_ = fs.Remove(o.To) // fails while it has the folder of another set
			return err
		}
		holds.folders.Store(o.ID, nil)
	case o.Step == backupCommit && isFolder:
		data, _ := json.Marshal(restore.SetsManifest{Version: restore.SetsVersion, Sets: o.Sets}) // numbers and strings always encode
		return disk.WriteAtomic(fs, filepath.Join(o.To, restore.SetsFile), data)
	case o.Step == backupAbort && written:
		return errors.Join(fs.RemoveAll(own), fs.RemoveAll(filepath.Join(o.To, restore.SetsFile)), fs.Remove(o.To))
	case o.Step == backupRelease:
		holds.extend(o.ID, 0, false)
		holds.folders.Delete(o.ID)
	}
	return nil
}
