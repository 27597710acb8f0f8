package pebble

import "github.com/selvedge-db/selvedge/internal/env/disk"

// upgradeFile is in the directory of a store that had format 1, until its user has called FinishUpgrade. The format file cannot
// say that, as it is raised before anything else is written.
const upgradeFile = "SELVEDGE-UPGRADE"

// beginUpgrade must be durable before the format of a store is raised from a version.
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

// FinishUpgrade records that the user of the store has converted what format 1 held.
func (d *DB) FinishUpgrade() error {
	if err := d.disk.Remove(d.disk.PathJoin(d.dir, upgradeFile)); err != nil {
		return mark(err)
	}
	return mark(disk.SyncDir(d.disk, d.dir))
}
