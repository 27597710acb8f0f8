package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// OpenRepository opens the backups at s3://BUCKET/PATH for reading. The location may be empty if only one has backups there.
func (o ObjectStoreConfig) OpenRepository(ctx context.Context, address, location string, dataKeys EncryptionConfig) (_ *backup.Repository, release func(), err error) {
	r, bucket, err := o.open(address, location, dataKeys, env.Real().Net)
	if err != nil {
		return nil, nil, err
	}
	names, err := backup.Locations(ctx, bucket)
	switch {
	case err != nil:
	case len(names) == 0:
		err = fmt.Errorf("%s holds no complete backup: check the path", address)
	case location == "" && len(names) == 1, slices.Contains(names, location):
		r.Location = cmp.Or(location, names[0])
		return r, bucket.Close, nil
	default:
		err = fmt.Errorf("%s holds the backups of %s: choose one with --location", address, strings.Join(names, ", "))
	}
	bucket.Close()
	return nil, nil, err
}

// stagingFolder holds the store until it is complete, so that no location can start on the remains of a killed restore.
const stagingFolder = "unfinished-restore"

// download builds the data folder from the snapshot and the log segments that r.Plan lists.
func (r Restorer) download(ctx context.Context) error {
	if r.Plan.Store.Format > pebble.FormatVersion {
		return fmt.Errorf("the backup has store format %d, and this version reads up to %d: use a newer selvedge", r.Plan.Store.Format, pebble.FormatVersion)
	}
	if r.Plan.Store.Encrypted && r.Encryption == (EncryptionConfig{}) {
		return errors.New("the location was encrypted, and its data would be restored in plain text: give its key, or a new one, as --encryption-key-file")
	}
	fs, staging := disk.Real(), filepath.Join(r.Data, stagingFolder)
	db, err := r.Encryption.openKeyed(staging, pebble.Options{})
	if err == nil {
		err = errors.Join(r.Plan.Restore(ctx, db, r.filter, r.Progress), db.Close())
	}
	if err == nil {
		err = r.markRestored(ctx, staging) // makes the copy safe to start; see Restorer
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
