package pebble

import "github.com/selvedge-db/selvedge/internal/env/disk"

// upgradeFile marks a store whose data still has to be converted from format version 1. It exists in the store's directory
// until FinishUpgrade is called. The format file cannot record this, because its version is raised before any data is
// converted.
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
