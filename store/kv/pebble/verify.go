package pebble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Report is the result of Verify.
type Report struct {
	Tables int   // number of tables read
	Bytes  int64 // total size of the tables read
	Clean  bool  // the store was closed cleanly, or is a checkpoint
	Damage []Damage
	Tails  []Tail // the ends of the write-ahead log or manifest that opening the store would discard
}

// Err is nil for a store without damage, and marked kv.ErrCorrupt otherwise.
func (r *Report) Err() error {
	if len(r.Damage) > 1 {
		return fmt.Errorf("%w (and %d more damaged files)", r.Damage[0], len(r.Damage)-1)
	}
	if len(r.Damage) == 1 {
		return r.Damage[0]
	}
	return nil
}

// Verify reads the manifest, the logs and every block of every table of a closed store or a checkpoint, and changes nothing. It calls
// progress, unless that is nil, with the bytes of tables that are done. An error means that the check could not be made.
func Verify(ctx context.Context, dir string, o Options, progress func(done, total int64)) (r Report, err error) {
	o = o.withDefaults()
	d, err := openOffline(dir, o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.lock.Close()) }()
	c, err := d.folder(dir).checkTails() // checks the ends of the newest log and the manifest
	if err != nil {
		return r, mark(err)
	}
	r.Clean, r.Damage, r.Tails = c.clean.Log != "", c.damage, c.tails
	tables, err := d.replay(o)
	if err != nil && !isDamage(err) && !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	if err != nil && len(r.Damage) == 0 {
		damage, found := damageOf(err)
		if !found {
			damage = Damage{c.manifest, fmt.Errorf("the store does not open: %w", err)}
		}
		r.Damage = append(r.Damage, damage)
	}
	var total int64
	for _, t := range tables {
		total += t.bytes
	}
	for _, t := range tables {
		if err := ctx.Err(); err != nil {
			return r, err
		}
		if err := c.checkTable(t.name); isDamage(err) || errors.Is(err, fs.ErrNotExist) {
			r.Damage = append(r.Damage, Damage{t.name, err})
		} else if err != nil {
			return r, err
		}
		if r.Tables, r.Bytes = r.Tables+1, r.Bytes+t.bytes; progress != nil {
			progress(r.Bytes, total)
		}
	}
	return r, nil
}

// openOffline gives access to the files of a closed store without starting Pebble. The caller closes the lock.
func openOffline(dir string, o Options) (*DB, error) {
	version, err := readFormat(o.FS, dir)
	if err != nil {
		return nil, mark(err)
	}
	ring, saved, err := loadRing(o, dir, version) // the data encryption keys
	if err != nil {
		return nil, err
	}
	lock, err := pebble.LockDirectory(dir, optionalLock{o.FS})
	if err != nil {
		return nil, fmt.Errorf("store %s: %w: %w", dir, kv.ErrLocked, err)
	}
	return newDB(dir, lock, o, ring, saved), nil
}

// optionalLock adds no lock file to a checkpoint, and skips locking on a disk that cannot be written.
type optionalLock struct{ disk.FS }

// Lock implements vfs.FS.
func (f optionalLock) Lock(name string) (io.Closer, error) {
	if exists, _ := disk.Exists(f.FS, name); exists {
		if lock, err := f.FS.Lock(name); err == nil || isLockHeld(err) {
			return lock, err
		}
	}
	return io.NopCloser(nil), nil
}

// tableFile is a table that the manifest names.
type tableFile struct {
	name  string
	bytes int64
}

// replay opens Pebble read-only, which reads the manifest and all logs, and lists the tables.
func (d *DB) replay(o Options) ([]tableFile, error) {
	engine := o.engine(d)
	engine.Lock, engine.ReadOnly, engine.DisableConsistencyCheck = d.lock, true, true // checkTable names each file that is missing or short
	db, err := openEngine(d.dir, engine)
	if err != nil {
		return nil, err
	}
	tables, err := tablesOf(db)
	return tables, errors.Join(err, db.Close())
}

func tablesOf(db *pebble.DB) ([]tableFile, error) {
	levels, err := db.SSTables()
	var tables []tableFile
	seen := map[string]bool{}
	for _, t := range slices.Concat(levels...) {
		if name := t.BackingSSTNum.String() + ".sst"; !seen[name] {
			seen[name], tables = true, append(tables, tableFile{name, int64(t.Size)})
		}
	}
	return tables, err
}

// isDamage distinguishes errors caused by a file's content from those of the machine, such as too many open files.
func isDamage(err error) bool {
	var number syscall.Errno
	if errors.As(err, &number) {
		return number == syscall.EIO
	}
	return err != nil && !errors.Is(err, fs.ErrNotExist)
}

// checkTable reads every block of a table from the disk, bypassing the cache.
func (f storeFolder) checkTable(name string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the table cannot be decoded: %v", r)
		}
	}()
	file, err := f.files.Open(f.files.PathJoin(f.dir, name))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(tableReader{file, info.Size()})
	if err != nil {
		return err
	}
	r, err := sstable.NewReader(context.Background(), readable, sstable.ReaderOptions{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := r.ValidateBlockChecksums(); err != nil {
		return err
	}
	return checkValueBlocks(r)
}

// checkValueBlocks reads the values that a table keeps apart from their keys, which ValidateBlockChecksums leaves out.
func checkValueBlocks(r *sstable.Reader) (err error) {
	if !r.Attributes.Has(sstable.AttributeValueBlocks) {
		return nil
	}
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for pair := it.First(); pair != nil; pair = it.Next() {
		if _, _, err := pair.Value(nil); err != nil {
			return err
		}
	}
	return it.Error()
}

// scrubPauseRatio is the ratio of Scrub's pause after a table to the time that reading it took.
const scrubPauseRatio = 9

// Scrub reads all tables of an open store once, at a tenth of the possible speed, and reports those that are damaged: see Damaged.
func (d *DB) Scrub(ctx context.Context) error {
	if err := d.enter(); err != nil { // keeps the store open until leave
		return err
	}
	tables, err := tablesOf(d.db)
	d.leave()
	for i := 0; err == nil && i < len(tables); i++ {
		began := d.guard.clock.Monotonic()
		if err = d.scrubTable(tables[i].name); err == nil {
			err = env.Sleep(ctx, d.guard.clock, scrubPauseRatio*(d.guard.clock.Monotonic()-began))
		}
	}
	return err
}

func (d *DB) scrubTable(name string) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	err := d.folder(d.dir).checkTable(name)
	if !isDamage(err) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// The error is no damage if the table has left the store meanwhile: a compaction may have replaced it, or Forget may have removed it and
	// destroyed its encryption key.
	tables, listErr := tablesOf(d.db)
	if slices.ContainsFunc(tables, func(t tableFile) bool { return t.name == name }) {
		d.reportDamage(Damage{name, err})
	}
	return listErr
}

// Backup writes a checkpoint and verifies it. It leaves no directory behind when either fails.
func (d *DB) Backup(ctx context.Context, dir string) error {
	if exists, err := disk.Exists(d.disk, dir); err != nil || exists {
		return errors.Join(err, fmt.Errorf("backup into %s: %w", dir, fs.ErrExist))
	}
	err := d.Checkpoint(dir)
	if errors.Is(err, fs.ErrExist) {
		return err // another backup has just made the directory
	}
	var r Report
	if err == nil {
		r, err = Verify(ctx, dir, Options{FS: d.disk, Keys: d.keys}, nil)
	}
	for _, damage := range r.Damage {
		if isTable(damage.File) {
			err = errors.Join(err, d.scrubTable(damage.File)) // the fault may be the copy's or the original's
		}
	}
	if err = errors.Join(r.Err(), err); err != nil {
		return errors.Join(err, d.disk.RemoveAll(dir))
	}
	return nil
}

// damagedFiles are the files of an open store in which damage was found.
type damagedFiles struct {
	mu       sync.Mutex
	missing  map[string]bool // has all damaged files by name; the value is true if the file is missing
	onDamage func(Damage)
}

// reportDamage records a damaged file and calls onDamage, once per file. It is safe to call while Pebble holds its locks.
func (d *DB) reportDamage(damage Damage) {
	d.damaged.mu.Lock()
	defer d.damaged.mu.Unlock()
	if _, known := d.damaged.missing[damage.File]; known || d.guard.fatal() != nil {
		return
	}
	d.damaged.missing[damage.File] = errors.Is(damage.Err, fs.ErrNotExist)
	if d.damaged.onDamage != nil {
		go d.damaged.onDamage(damage)
	}
}

// Damaged names the files that a read, a compaction, Scrub or Backup has found damaged, and that the store has not deleted since.
func (d *DB) Damaged() []string {
	d.damaged.mu.Lock()
	missing := maps.Clone(d.damaged.missing)
	d.damaged.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(missing)), func(name string) bool {
		exists, err := disk.Exists(d.disk, d.disk.PathJoin(d.dir, name))
		return !exists && err == nil && !missing[name]
	})
}
