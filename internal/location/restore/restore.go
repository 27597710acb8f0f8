// Package restore rebuilds a location from a backup. A Restorer fills a data folder while no server runs on it. At the next start,
// Elections decides for each restored fabric whether it continues from the backup or copies the data of other members.
//
// A restored fabric never writes under its old replica id, and a data subject whose erasure the restore knows of does not come back.
package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"path/filepath"
	"slices"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// Restorer rebuilds a location from a backup, for example after the loss of its disk. It fills a data folder, which must be empty
// or absent, and the operator then starts the server on it.
//
// The backup lacks what happened after it was taken, which has two consequences. Other locations may hold later commits of this one,
// so it takes a new replica id in every fabric and cannot reuse their timestamps. And a person may since have had their data erased
// from a region (a geo-partition of a fabric). Unless that region will be copied from other locations, the restore repeats the
// erasures that it learns from Erasures or Newest.
type Restorer struct {
	Backup, Data string // the source and the destination
	// Plan lists the snapshot and the log segments to download from an object store. If it is nil, Backup is a folder.
	Plan *backup.Plan
	// Alone declares all other locations permanently gone, so the location continues
	// from the backup without them. Otherwise it rejoins them, copies their data, and keeps
	// its local (unreplicated) collections and subscriptions.
	Alone bool
	// DiscardDamagedLog accepts the loss of the writes from the first damaged record of the write-ahead log on.
	DiscardDamagedLog bool
	Encryption        datafolder.Encryption
	// Progress, if set, receives the bytes done so far. Each byte of a folder counts twice: it is copied,
	// then verified.
	Progress func(done, total int64)
	// OnMissing, if set, receives each fabric that the location should hold but that is missing or incomplete in the backup.
	OnMissing func(tenant, fabric string)
	// OnRejoin, if set, is called if the location will rejoin others, whose data then replaces that of the backup.
	OnRejoin func()
	// Erasures lists the erased persons of each region, each by the hash (region.RecordKey) of the key prefix of their documents.
	Erasures map[RegionName][]string
	Dropped  []DroppedErasures
	// Newest, if set, returns a later backup state than Plan. Its erasures apply to the regions that have no entry in Erasures.
	Newest func(context.Context) (*backup.Plan, error)
	// OnRegion, if set, receives a report on the erasures in each region of the backup.
	OnRegion func(RestoredRegion)
	// Set selects one replica set of a location that has several. Without it, each set gets the data folder Data/NAME.
	Set string
	// Include names scopes that have moved to Set since the backup, as [TENANT/]NAME. They are taken from the backups of the other sets.
	Include []string
	// OnSet, if set, receives each of those folders when it is complete. plan is nil if Backup is a folder.
	OnSet func(set, data string, plan *backup.Plan)

	histories   map[string]*backup.Repository // by set; see UseRepository
	point       backup.Point
	onOtherSets func([]string) error         // see checkSets
	complete    map[registry.FabricName]bool // the fabrics of all sets so far; nil for a single store
	leastRole   registry.CopyRole            // that the fabric of an IsolatedCopy must have

	filter backup.Filter // selects the keys of Plan to restore
	// isolated is set for a temporary restore of one fabric or region (IsolatedCopy). The filter may have left out parts of the others.
	isolated *registry.FabricName
}

// withoutLostAndFound removes the folder that the file system keeps in every mount point.
func withoutLostAndFound(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return name == "lost+found" })
}

// Run copies the backup and verifies the copy. It returns the unreadable ends of log or manifest files that were discarded.
// If it fails, it removes what it has copied, except for a download, which the next Run resumes.
func (r Restorer) Run(ctx context.Context) (discarded []pebble.Tail, err error) {
	if len(r.Include) > 0 {
		return r.runIncluding(ctx)
	}
	if several, err := r.resolveSet(ctx); err != nil {
		return nil, err
	} else if several {
		return r.runSets(ctx)
	}
	fs := disk.Real()
	present, err := fs.List(r.Data)
	if present = withoutLostAndFound(present); !isUnfinishedRestore(present) {
		return nil, fmt.Errorf("data folder %s is not empty: a restore needs a new one", r.Data)
	} else if err != nil && !errors.Is(err, iofs.ErrNotExist) {
		// A failed restore empties the folder, so it must not start on one whose contents are unknown.
		return nil, fmt.Errorf("checking that data folder %s is empty: %w", r.Data, err)
	}
	if r.Progress == nil {
		r.Progress = func(int64, int64) {}
	}
	if r.Plan != nil {
		return nil, r.download(ctx)
	}
	names, err := fs.List(r.Backup)
	if err != nil {
		return nil, fmt.Errorf("backup %s: %w", r.Backup, err)
	}
	if !slices.Contains(names, pebble.FormatFile) {
		return nil, fmt.Errorf("%s is not a backup: it holds no %s", r.Backup, pebble.FormatFile)
	}
	if err := r.Encryption.CheckKeys(r.Backup); err != nil {
		return nil, fmt.Errorf("backup %s: %w", r.Backup, err)
	}
	staging := filepath.Join(r.Data, datafolder.StagingFolder)
	if err := resetStaging(fs, staging); err != nil {
		return nil, err
	}
	// Skip what a server keeps beside its store, such as caches, temporary files and the Raft log.
	names = slices.DeleteFunc(withoutLostAndFound(names), func(name string) bool {
		return name == datafolder.EngineFolder || name == datafolder.SpoolName || name == datafolder.HandoffFile || name == machine.LogFolder || name == machine.DamagedFolder
	})
	size, err := r.copyFiles(ctx, fs, staging, names)
	if err == nil {
		discarded, err = r.verifyCopy(ctx, staging, size)
	}
	if err == nil {
		err = r.markRestored(ctx, staging)
	}
	if err == nil {
		err = moveStore(fs, staging, r.Data)
	}
	if err != nil {
		return nil, errors.Join(err, fs.RemoveAll(staging), emptyFolder(fs, r.Data))
	}
	return discarded, nil
}

// resetStaging discards what a killed restore has left, because copying a folder again costs little.
func resetStaging(fs disk.FS, staging string) error {
	if err := fs.RemoveAll(staging); err != nil {
		return err
	}
	return fs.MkdirAll(staging, 0o700)
}

func (r Restorer) copyFiles(ctx context.Context, fs disk.FS, staging string, names []string) (total int64, err error) {
	sizes := make([]int64, len(names))
	for i, name := range names {
		info, err := fs.Stat(filepath.Join(r.Backup, name))
		if err != nil {
			return 0, fmt.Errorf("restoring %s: %w", name, err)
		}
		sizes[i], total = info.Size(), total+info.Size()
	}
	var done int64
	for i, name := range names {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if err := copyFile(fs, filepath.Join(r.Backup, name), filepath.Join(staging, name)); err != nil {
			return 0, fmt.Errorf("restoring %s: %w", name, err)
		}
		done += sizes[i]
		r.Progress(done, 2*total)
	}
	return total, disk.SyncDir(fs, staging)
}

func (r Restorer) verifyCopy(ctx context.Context, staging string, size int64) (discarded []pebble.Tail, err error) {
	keys, err := r.Encryption.Keys()
	if err != nil {
		return nil, err
	}
	if r.DiscardDamagedLog {
		tail, err := pebble.DiscardDamagedLog(staging, pebble.Options{Keys: keys})
		if err != nil {
			return nil, err
		}
		if tail.Bytes > 0 {
			discarded = append(discarded, tail)
		}
	}
	report, err := pebble.Verify(ctx, staging, pebble.Options{Keys: keys}, func(done, _ int64) { r.Progress(size+done, 2*size) })
	if err != nil {
		return nil, err
	}
	if err := report.Err(); errors.Is(err, pebble.ErrLogDamaged) {
		return nil, fmt.Errorf("backup %s is damaged: %w; use another backup, or accept the loss of its last writes with --discard-damaged-log", r.Backup, err)
	} else if err != nil {
		return nil, fmt.Errorf("backup %s is damaged: %w; use another backup", r.Backup, err)
	}
	r.Progress(2*size, 2*size)
	return append(discarded, report.Tails...), nil
}

// emptyFolder deletes the contents of a folder. It keeps the folder itself, which may be a mount point.
func emptyFolder(fs disk.FS, folder string) error {
	names, err := fs.List(folder)
	for _, name := range withoutLostAndFound(names) {
		err = errors.Join(err, fs.Remove(filepath.Join(folder, name)))
	}
	return err
}

// markRestored makes the copied store safe to start. It flags every fabric to take a new replica id, removes the position in the
// Raft log that the store has if its location ran on several machines, and repeats erasures. It can be repeated after a kill.
func (r Restorer) markRestored(ctx context.Context, data string) error {
	db, err := r.Encryption.Open(data, pebble.Options{})
	if err != nil {
		return err
	}
	if err := r.detachCopies(registry.New(db)); err != nil {
		return errors.Join(err, db.Close())
	}
	err = disk.Real().RemoveAll(filepath.Join(r.Data, newestFolder)) // a killed attempt has lost its key
	if err = errors.Join(err, backup.DiscardJournal(db), r.markFabrics(registry.New(db)), replicated.Detach(db)); err == nil {
		err = r.applyErasures(ctx, db, data)
	}
	if err == nil {
		err = backup.FinishRestore(db)
	}
	return errors.Join(err, db.Close())
}

// copyFile copies one file and makes the copy durable.
func copyFile(fs disk.FS, from, to string) error {
	in, err := fs.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := fs.Create(to, "selvedge-restore")
	if err != nil {
		return err
	}
	if _, err = io.Copy(out, in); err == nil {
		err = out.Sync()
	}
	return errors.Join(err, out.Close())
}
