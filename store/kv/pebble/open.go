package pebble

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Open opens the store in a directory and creates it when there is none. Where the disk has no room for what opening
// writes, a store that is there is opened read-only: see DB.ReadOnly.
func Open(dir string, o Options) (*DB, error) {
	o = o.withDefaults()
	lock, err := lockFolder(o.FS, dir)
	if err != nil {
		return nil, err
	}
	db, err := openLocked(dir, lock, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open store %s: %w", dir, err), lock.Close())
	}
	return db, nil
}

// lockFolder makes the directory where there is none, and takes its lock.
func lockFolder(f disk.FS, dir string) (*pebble.Lock, error) {
	if err := f.MkdirAll(dir, 0o700); err != nil {
		return nil, unusable(dir, err)
	}
	lock, err := pebble.LockDirectory(dir, f)
	if err != nil && isHeld(err) {
		return nil, fmt.Errorf("open store %s: %w: %w", dir, kv.ErrLocked, err)
	}
	if err != nil {
		return nil, unusable(dir, err)
	}
	return lock, nil
}

// isHeld tells a lock that is held from a lock file that cannot be made or locked. The library returns the bare error of
// fcntl for a lock of another process, and one without a number for a lock of this process.
func isHeld(err error) bool {
	var opening *fs.PathError
	if errors.As(err, &opening) {
		return false
	}
	var number syscall.Errno
	return !errors.As(err, &number) || number == syscall.EAGAIN || number == syscall.EWOULDBLOCK || number == syscall.EACCES
}

// unusable says why nothing can be written to the directory, and what to do.
func unusable(dir string, err error) error {
	if cause, next := disk.Explain(err); cause != "" {
		err = fmt.Errorf("%s; %s: %w", cause, next, err)
	}
	return mark(fmt.Errorf("folder %s cannot be used: %w", dir, err))
}

func openLocked(dir string, lock *pebble.Lock, o Options) (*DB, error) {
	version, err := readFormat(o.FS, dir)
	if err != nil {
		return nil, mark(err)
	}
	ring, saved, err := unlock(o, dir, version)
	if err != nil {
		return nil, err
	}
	tails, err := newDB(dir, lock, o, ring, saved).folder(dir).checkTails()
	if err != nil {
		return nil, mark(err)
	}
	if len(tails.damage) > 0 {
		return nil, (&Report{Damage: tails.damage}).Err()
	}
	refused := checkRoom(o.FS, dir, roomLeast)
	if refused == nil {
		var db *DB
		if db, refused = openWritable(newDB(dir, lock, o, ring, saved), o, version); refused == nil {
			db.discarded = tails.tails
			return db, nil
		}
	}
	if version == 0 || !errors.Is(refused, kv.ErrFull) {
		return nil, refused
	}
	d := newDB(dir, lock, o, ring, saved)
	d.readOnly, d.discarded = refused, tails.tails
	engine := o.engine(d)
	engine.Lock, engine.ReadOnly = lock, true
	if d.db, err = openEngine(dir, engine); errors.Is(err, pebble.ErrDBDoesNotExist) {
		return nil, refused // it was never finished
	} else if err != nil {
		return nil, mark(err)
	}
	d.guard.arm()
	return d, nil
}

func newDB(dir string, lock *pebble.Lock, o Options, ring *encrypted.Ring, saved bool) *DB {
	d := &DB{lock: lock, dir: dir, idle: make(chan struct{}, 1), disk: o.FS, keys: o.Keys, onWarning: o.OnWarning}
	d.damaged.missing, d.damaged.onDamage = map[string]bool{}, o.OnDamage
	d.vault.ring, d.vault.saved, d.vault.done = ring, saved, make(chan struct{})
	if ring != nil {
		d.vault.files = encrypted.New(o.FS, ring)
		if o.Groups != nil && !o.Keys.Plain() {
			d.groups = o.Groups
			d.vault.files.Group(isTable, d.groups.ofTable)
		}
		d.vault.mine = func(name string) bool { return IsFile(name) || o.Beside != nil && o.Beside(name) }
	}
	d.guard = newGuard(d.Files(), dir, env.RealClock(), o.OnFatal)
	return d
}

func openWritable(d *DB, o Options, version int) (*DB, error) {
	if err := d.vault.settle(o.FS, d.dir, version); err != nil {
		return nil, mark(err)
	}
	if err := restart(o.FS, d.dir); err != nil {
		return nil, mark(err)
	}
	if err := removeClean(o.FS, d.dir); err != nil {
		return nil, mark(err)
	}
	engine := o.engine(d)
	engine.Lock = d.lock
	db, err := openEngine(d.dir, engine)
	d.guard.arm()
	if d.guard.fatal() != nil {
		if err = d.guard.cause; db != nil {
			_ = db.Close() // of what it did in memory nothing counts
		}
	}
	if err != nil {
		return nil, mark(err)
	}
	d.db = db
	d.keep()
	return d, nil
}

// openEngine turns a panic of the library on damaged files into an error.
func openEngine(dir string, o *pebble.Options) (db *pebble.DB, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", kv.ErrCorrupt, r)
		}
	}()
	return pebble.Open(dir, o)
}

// ReadOnly is why the store takes no batches since it was opened, nil when it does. The error is marked kv.ErrFull. The
// store stays so until it is closed and opened again, for which there is room when Room returns nil.
func (d *DB) ReadOnly() error { return d.readOnly }

// Room tells whether a store that is read-only can be opened again for writing: nil, or an error that is marked
// kv.ErrFull when room is what is missing.
func (d *DB) Room() error { return checkRoom(d.guard.FS, d.dir, d.RoomNeeded()) }

// RoomNeeded is about how many bytes must be free to open a store for writing that is read-only: opening makes tables of
// what is in the logs alone.
func (d *DB) RoomNeeded() int64 {
	var logs int64 // also those that are kept to be used again
	names, _ := d.guard.FS.List(d.dir)
	for _, name := range names {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if info, err := d.guard.FS.Stat(d.guard.FS.PathJoin(d.dir, name)); err == nil {
			logs += info.Size()
		}
	}
	return roomLeast + min(logs, d.Metrics().MemtableBytes)
}

const (
	// roomFile takes the room that is needed, for a moment.
	roomFile = "SELVEDGE-ROOM"
	// roomLeast is for what opening writes besides tables: a manifest, the options, the beginning of a new log.
	roomLeast = 4 << 20
)

// checkRoom tries whether so many bytes find room. A file is made because the size of the disk does not tell of quotas,
// nor whether anything can be written at all.
func checkRoom(f disk.FS, dir string, need int64) error {
	_ = f.Remove(f.PathJoin(dir, roomFile)) // of a process that was killed while it tried
	if usage, err := f.GetDiskUsage(dir); err == nil && usage.AvailBytes < uint64(need) {
		return fmt.Errorf("%w: %d KiB are free, and opening the store needs %d KiB: free room", kv.ErrFull, usage.AvailBytes>>10, need>>10)
	}
	if err := disk.TryRoom(f, f.PathJoin(dir, roomFile), need); err != nil {
		return unusable(dir, err)
	}
	return nil
}
