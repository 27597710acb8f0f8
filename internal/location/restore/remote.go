package restore

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// newestFolder holds a temporary store, from which a restore reads later erasures.
const newestFolder = datafolder.StagingFolder + "-newest"

// isUnfinishedRestore reports whether a data folder with these entries holds only the remains of a restore.
func isUnfinishedRestore(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return name != datafolder.StagingFolder && name != newestFolder })
}

// download builds the data folder from the snapshot and the log segments that r.Plan lists.
func (r Restorer) download(ctx context.Context) error {
	if r.Plan.Store.Format > pebble.FormatVersion {
		return fmt.Errorf("the backup has store format %d, and this version reads up to %d: use a newer selvedge", r.Plan.Store.Format, pebble.FormatVersion)
	}
	if r.Plan.Store.Encrypted && r.Encryption == (datafolder.Encryption{}) {
		return errors.New("the location was encrypted, and its data would be restored in plain text: give its key, or a new one, as --encryption-key-file")
	}
	fs, staging := disk.Real(), filepath.Join(r.Data, datafolder.StagingFolder)
	keep, err := r.fillStaging(ctx, staging)
	if errors.Is(err, backup.ErrOtherRestore) {
		if err = fs.RemoveAll(staging); err == nil {
			keep, err = r.fillStaging(ctx, staging)
		}
	}
	if keep {
		return err
	}
	if err == nil {
		if err = r.markRestored(ctx, staging); err != nil && r.isolated == nil {
			return fmt.Errorf("%w; repeat the command to resume the restore, or delete %s", err, staging)
		}
	}
	if err == nil {
		err = moveStore(fs, staging, r.Data)
	}
	if err != nil {
		_ = fs.RemoveAll(staging) // if files remain, the next restore reports them
		_ = emptyFolder(fs, r.Data)
	}
	return err
}

// fillStaging downloads what the staging store lacks. keep is set with an error after which the folder must stay: another attempt can
// resume it, or another process may be using it.
func (r Restorer) fillStaging(ctx context.Context, staging string) (keep bool, err error) {
	keys, err := r.Encryption.Keys()
	if err != nil {
		return true, err
	}
	existed, err := disk.Exists(disk.Real(), staging)
	if err != nil {
		return true, err
	}
	db, err := r.Encryption.Open(staging, pebble.Options{})
	switch {
	case err != nil && existed:
		return true, fmt.Errorf("cannot resume: %w; to start over, delete %s", err, staging)
	case err != nil:
		return false, err
	case r.isolated != nil: // its key is never saved, so it cannot be resumed
		return false, errors.Join(r.Plan.Restore(ctx, db, r.filter, r.Progress), db.Close())
	}
	var keyName string // a resumed store must have no files in plain text or under another key
	if keys != nil && !keys.Plain() {
		keyName = keys.Names()[0]
	}
	switch err := errors.Join(r.Plan.Resume(ctx, db, keyName, fmt.Sprint("alone=", r.Alone), r.Progress), db.Close()); {
	case err == nil, errors.Is(err, backup.ErrOtherRestore), errors.Is(err, backup.ErrDamaged):
		return false, err
	case errors.Is(err, backup.ErrNotResumable):
		return true, fmt.Errorf("%w: delete %s, and repeat the command", err, staging)
	default:
		return true, fmt.Errorf("%w; repeat the command to resume the download, or delete %s", err, staging)
	}
}

// moveStore moves a store's files to another folder. The format file goes last, because a store without it does not open.
func moveStore(fs disk.FS, from, to string) error {
	names, err := fs.List(from)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == pebble.FormatFile })
	for _, group := range [][]string{names, {pebble.FormatFile}} {
		for _, name := range group {
			if err := fs.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
				return err
			}
		}
		if err := disk.SyncDir(fs, to); err != nil {
			return err
		}
	}
	return fs.Remove(from)
}
