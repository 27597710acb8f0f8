package pebble

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Pebble takes an unreadable end of its newest write-ahead log ("log" below) or of its manifest for a write that a crash interrupted,
// and silently drops it. If the cause is disk corruption, that loses acknowledged writes. This file reads both before Pebble does, and
// tries to tell an interrupted write (Tail) from corruption (Damage).

// CleanFile exists in a store after a clean stop, and in checkpoints. It records the lengths of the newest log and the manifest, so that an
// invalid record in them is known to be damage and not a write that a crash interrupted.
const CleanFile = "SELVEDGE-CLEAN"

// cleanState is the content of CleanFile. LogBytes and ManifestBytes are lengths before encryption.
type cleanState struct {
	Log           string `json:"log"`
	LogBytes      int64  `json:"logBytes"`
	Manifest      string `json:"manifest"`
	ManifestBytes int64  `json:"manifestBytes"`
	// EarlierLogs has the sizes on disk of a checkpoint's other logs. They exist if the checkpoint was made during a
	// flush.
	EarlierLogs map[string]int64 `json:"earlierLogs,omitempty"`
}

// Tail is the end of a log or a manifest that cannot be read after a crash, and that opening the store discards.
type Tail struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
	// Records counts the valid records in it. A crash of the process leaves none, so they suggest damage.
	Records int `json:"records"`
}

func (t Tail) String() string {
	text := fmt.Sprintf("the last %d bytes of %s, from offset %d", t.Bytes, t.File, t.Offset)
	if t.Records > 0 {
		text += fmt.Sprintf(", with %d valid records after an invalid one", t.Records)
	}
	return text
}

// ErrLogDamaged marks the damage that DiscardDamagedLog removes. Such errors also match kv.ErrCorrupt.
var ErrLogDamaged = errors.New("the write-ahead log is damaged")

// Damage describes a corrupt or missing file of a store.
type Damage struct {
	File string
	Err  error
}

// Error implements error.
func (d Damage) Error() string { return d.File + ": " + d.Err.Error() }

// Unwrap marks all damage as kv.ErrCorrupt.
func (d Damage) Unwrap() []error { return []error{kv.ErrCorrupt, d.Err} }

// storeFolder reads the files of a store or of its checkpoint directly, without opening Pebble.
type storeFolder struct {
	disk       disk.FS // raw bytes, possibly encrypted
	files      disk.FS // decrypted
	dir        string
	reusesLogs bool // a log may end in old records or in zeros
}

func (d *DB) folder(dir string) storeFolder {
	return storeFolder{d.disk, d.Files(), dir, d.encryption.ring == nil || d.encryption.files.Plaintext() || !d.encryption.saved}
}

// tailCheck is the result of checking the two files that a store appends to: the newest log and the manifest.
type tailCheck struct {
	storeFolder
	names         []string   // the files in dir
	log, manifest string     // empty when there is none
	clean         cleanState // zero after a crash
	checkpoint    bool       // the folder is a backup; see checkpointSign
	tails         []Tail
	damage        []Damage
}

func logNumber(name string) (uint32, bool) {
	digits, isLog := strings.CutSuffix(name, ".log")
	number, err := strconv.ParseUint(digits, 10, 64)
	return uint32(number), isLog && err == nil // Pebble's record headers hold only the low 32 bits
}

func isNewerLog(a, b string) bool { return len(a) > len(b) || len(a) == len(b) && a > b }

// findTails finds the newest log and the manifest, and reads CleanFile.
func (f storeFolder) findTails() (*tailCheck, error) {
	c := &tailCheck{storeFolder: f}
	names, err := f.disk.List(f.dir)
	if err != nil {
		return nil, err
	}
	c.names = names
	for _, name := range names {
		if _, isLog := logNumber(name); isLog && isNewerLog(name, c.log) {
			c.log = name
		}
	}
	described, err := pebble.Peek(f.dir, f.disk)
	if err != nil {
		return nil, err
	}
	if described.Exists {
		c.manifest = f.disk.PathBase(described.ManifestFilename)
	} else if slices.ContainsFunc(names, isTable) {
		c.damage = append(c.damage, Damage{"marker.manifest", errors.New("the file that names the manifest is missing")})
	}
	if c.checkpoint, err = isCheckpoint(f.disk, f.dir); err != nil {
		return nil, err
	}
	if !slices.Contains(names, CleanFile) {
		if c.checkpoint {
			c.damage = append(c.damage, Damage{CleanFile, fmt.Errorf("this backup has lost the file, and without it nothing shows whether %w", ErrLogDamaged)})
		}
		return c, nil
	}
	text, err := disk.ReadFile(f.disk, f.disk.PathJoin(f.dir, CleanFile), 64<<10)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &c.clean); err != nil || c.clean.Log == "" || c.clean.Manifest == "" {
		c.damage, c.clean = append(c.damage, Damage{CleanFile, fmt.Errorf("%w, or the record of its length is", ErrLogDamaged)}), cleanState{}
	}
	if isNewerLog(c.log, c.clean.Log) {
		c.clean, c.checkpoint = cleanState{}, false // a version that does not know CleanFile has opened the store since
	}
	return c, nil
}

// checkTails checks the logs and the manifest. It must run before Pebble opens the store.
func (f storeFolder) checkTails() (*tailCheck, error) {
	c, err := f.findTails()
	if err != nil {
		return nil, err
	}
	if err := c.checkEarlierLogs(); err != nil {
		return nil, err
	}
	if c.clean.Log != "" && c.clean.Log != c.log && c.clean.LogBytes > 0 {
		c.damage = append(c.damage, Damage{c.clean.Log, fmt.Errorf("%w: the file is missing", ErrLogDamaged)})
	} else if err := c.checkLog(); err != nil {
		return nil, err
	}
	if c.clean.Manifest != "" && c.clean.Manifest != c.manifest {
		c.damage = append(c.damage, Damage{c.clean.Manifest, errors.New("no marker file names this manifest")})
		return c, nil
	}
	return c, c.checkManifest()
}

// scan reads the newest log or the manifest. A file that cannot be decrypted is damage, and gives no result.
func (c *tailCheck) scan(name string) (s recordScan, read bool, err error) {
	number, _ := logNumber(name)
	s, err = scanRecords(c.files, c.files.PathJoin(c.dir, name), number)
	if isDamage(err) {
		c.damage = append(c.damage, Damage{name, err})
		return s, false, nil
	}
	return s, err == nil, err
}

func (c *tailCheck) checkLog() error {
	if c.log == "" {
		return nil
	}
	s, read, err := c.scan(c.log)
	switch {
	case !read:
	case s.intactBytes < c.clean.LogBytes:
		c.damage = append(c.damage, Damage{c.log, fmt.Errorf("%w: it was closed with %d bytes, of which %d can be read", ErrLogDamaged, c.clean.LogBytes, s.intactBytes)})
	case s.invalidWasSynced:
		c.damage = append(c.damage, Damage{c.log, fmt.Errorf("%w: the record at offset %d was synced and cannot be read", ErrLogDamaged, s.intactBytes)})
	case c.checkpoint && s.size > s.intactBytes:
		c.damage = append(c.damage, Damage{c.log, fmt.Errorf("%w: the record at offset %d cannot be read, and a backup has only whole records", ErrLogDamaged, s.intactBytes)})
	case c.reusesLogs:
		c.recordTail(c.log, s, s.usedBytes)
	default:
		c.recordTail(c.log, s, s.size)
	}
	return err
}

// earlierLogs returns the size on disk of each log but the newest.
func (c *tailCheck) earlierLogs() (map[string]int64, error) {
	sizes := map[string]int64{}
	for _, name := range c.names {
		if _, isLog := logNumber(name); isLog && name != c.log {
			info, err := c.disk.Stat(c.disk.PathJoin(c.dir, name))
			if err != nil {
				return nil, err
			}
			sizes[name] = info.Size()
		}
	}
	return sizes, nil
}

// checkEarlierLogs finds earlier logs that are missing or truncated. Pebble detects only invalid records in them.
func (c *tailCheck) checkEarlierLogs() error {
	for _, name := range slices.Sorted(maps.Keys(c.clean.EarlierLogs)) {
		switch info, err := c.disk.Stat(c.disk.PathJoin(c.dir, name)); {
		case errors.Is(err, fs.ErrNotExist):
			c.damage = append(c.damage, Damage{name, missingError{}})
		case err != nil:
			return err
		case info.Size() < c.clean.EarlierLogs[name]:
			c.damage = append(c.damage, Damage{name, fmt.Errorf("the file was written with %d bytes, and has %d", c.clean.EarlierLogs[name], info.Size())})
		}
	}
	return nil
}

func (c *tailCheck) checkManifest() error {
	if c.manifest == "" {
		return nil
	}
	s, read, err := c.scan(c.manifest)
	switch {
	case errors.Is(err, fs.ErrNotExist) && c.log != "":
		c.damage = append(c.damage, Damage{c.manifest, missingError{}})
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return nil // Pebble refuses this, unless the store's creation was interrupted: see removeOrphanedMarkers
	case !read:
	case s.intactBytes < c.clean.ManifestBytes || s.laterRecords > 0 || s.size > s.intactBytes && c.isLogMissing(s.minUnflushedLog):
		// A crash cannot explain this: each record is synced before the next is written and before the logs that it covers are deleted.
		c.damage = append(c.damage, Damage{c.manifest, fmt.Errorf("the manifest is damaged: the record at offset %d cannot be read", s.intactBytes)})
	default:
		c.recordTail(c.manifest, s, s.size)
	}
	return err
}

// firstLog is the number of a new store's log.
const firstLog = 2

// isLogMissing reports whether the log with a number has been deleted or reused.
func (c *tailCheck) isLogMissing(number uint64) bool {
	name := fmt.Sprintf("%06d.log", max(number, firstLog))
	return isNewerLog(c.log, name) && !slices.Contains(c.names, name)
}

// recordTail records the unreadable bytes before end as a Tail. It does not change the file.
func (c *tailCheck) recordTail(name string, s recordScan, end int64) {
	if end > s.intactBytes {
		c.tails = append(c.tails, Tail{File: name, Offset: s.intactBytes, Bytes: end - s.intactBytes, Records: s.laterRecords})
	}
}

// Discarded lists the ends of the log and the manifest that were dropped when the store was opened.
func (d *DB) Discarded() []Tail { return d.discarded }

// markClean writes CleanFile after a clean stop. It records how many bytes were written to the log, not the size that the disk reports.
func (d *DB) markClean() error {
	log, logBytes := d.guard.logLength()
	described, err := pebble.Peek(d.dir, d.disk)
	if err != nil {
		return err
	}
	info, err := d.Files().Stat(described.ManifestFilename)
	if err != nil {
		return err
	}
	err = writeCleanFile(d.disk, d.dir, cleanState{log, logBytes, d.disk.PathBase(described.ManifestFilename), info.Size(), nil})
	if disk.IsFull(err) {
		return nil // the next start treats the stop as a crash
	}
	return err
}

// markCheckpoint writes CleanFile for a checkpoint that began when the store's log had the given name and length.
func (d *DB) markCheckpoint(dir, log string, logBytes int64) error {
	c, err := d.folder(dir).findTails()
	if err != nil {
		return err
	}
	copied, err := c.trimLog() // the store was appending to the log while it was copied
	if err != nil {
		return err
	}
	if c.log == log && copied.intactBytes < logBytes {
		damage := Damage{log, fmt.Errorf("%w: %d bytes were written, of which %d can be read", ErrLogDamaged, logBytes, copied.intactBytes)}
		d.reportDamage(damage)
		return damage
	}
	info, err := c.files.Stat(c.files.PathJoin(dir, c.manifest))
	if err != nil {
		return err
	}
	earlier, err := c.earlierLogs()
	if err != nil {
		return err
	}
	return writeCleanFile(d.disk, dir, cleanState{c.log, copied.intactBytes, c.manifest, info.Size(), earlier})
}

func writeCleanFile(f disk.FS, dir string, state cleanState) error {
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return disk.WriteAtomic(f, f.PathJoin(dir, CleanFile), append(text, '\n'))
}

func removeCleanFile(f disk.FS, dir string) error {
	if err := removeCheckpointSign(f, dir); err != nil {
		return err
	}
	if err := f.Remove(f.PathJoin(dir, CleanFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// trimLog truncates the newest log after its last readable record.
func (c *tailCheck) trimLog() (recordScan, error) {
	if c.log == "" {
		return recordScan{}, nil
	}
	name := c.files.PathJoin(c.dir, c.log)
	number, _ := logNumber(c.log)
	s, err := scanRecords(c.files, name, number)
	if err != nil || s.size == s.intactBytes {
		return s, err
	}
	in, err := c.files.Open(name)
	if err != nil {
		return s, err
	}
	out, err := c.files.Create(name+".new", vfs.WriteCategoryUnspecified)
	if err != nil {
		return s, errors.Join(err, in.Close())
	}
	if _, err = io.CopyN(out, in, s.intactBytes); err == nil {
		err = out.Sync()
	}
	if err = errors.Join(err, in.Close(), out.Close()); err != nil {
		return s, err
	}
	if err := c.files.Rename(name+".new", name); err != nil {
		return s, err
	}
	return s, disk.SyncDir(c.files, c.dir)
}

// DiscardDamagedLog truncates the newest log of the closed store in dir at its first damaged record, so that the store opens with the earlier
// writes. It returns the discarded tail, whose Bytes is 0 if nothing was discarded.
func DiscardDamagedLog(dir string, o Options) (_ Tail, err error) {
	d, err := openOffline(dir, o.withDefaults())
	if err != nil {
		return Tail{}, err
	}
	defer func() { err = errors.Join(mark(err), d.lock.Close()) }()
	version, err := readFormat(d.disk, d.dir)
	if err == nil {
		err = d.encryption.saveKeysAndFormat(d.disk, d.dir, version) // the trimmed log is a new file, whose key must be on disk
	}
	if err != nil {
		return Tail{}, err
	}
	c, err := d.folder(d.dir).findTails()
	if err != nil {
		return Tail{}, err
	}
	s, err := c.trimLog()
	if err != nil {
		return Tail{}, err
	}
	if c.clean.Log == "" {
		return Tail{c.log, s.intactBytes, s.usedBytes - s.intactBytes, s.laterRecords}, removeCleanFile(d.disk, d.dir)
	}
	if c.clean.Log != c.log {
		s = recordScan{} // the file is missing
	}
	tail := Tail{c.clean.Log, s.intactBytes, max(s.usedBytes, c.clean.LogBytes) - s.intactBytes, s.laterRecords}
	c.clean.LogBytes = s.intactBytes
	return tail, writeCleanFile(d.disk, d.dir, c.clean) // CleanFile still protects the manifest
}
