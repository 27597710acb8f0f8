package pebble

import "github.com/selvedge-db/selvedge/internal/env/disk"

// upgradeFile exists in the directory of a store that had format 1, until FinishUpgrade is called. The format file cannot
// record this, because its version is raised before anything else is written.
const upgradeFile = "SELVEDGE-UPGRADE"

// beginUpgrade durably writes upgradeFile. It must be called before the store's format version is raised.
func beginUpgrade(f disk.FS, dir string, version int) error {
	if version != 1 {
		return nil
	}
	return disk.WriteAtomic(f, f.PathJoin(dir, upgradeFile), []byte("1\n"))
}

// Upgrading reports whether the store had format 1 and FinishUpgrade was not called since. The answer survives crashes.
func (d *DB) Upgrading() (bool, error) {
	exists, err := disk.Exists(d.disk, d.disk.PathJoin(d.dir, upgradeFile))
	return exists, mark(err)
}

// FinishUpgrade records that the caller has converted the data of format 1.
func (d *DB) FinishUpgrade() error {
	if err := d.disk.Remove(d.disk.PathJoin(d.dir, upgradeFile)); err != nil {
		return mark(err)
	}
	return mark(disk.SyncDir(d.disk, d.dir))
}
