package pebble

import (
	"fmt"
	"math"
	"runtime"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

// Options configure a store; the zero value is usable.
type Options struct {
	// FS is the disk; the machine's when nil.
	FS disk.FS
	// Keys are those of the location, with which the store's files are encrypted. Without them they are in plain text,
	// and an encrypted store is refused with kv.ErrKey.
	Keys *encrypted.Keys
	// Groups keeps the tables of an encrypted store apart; nil is for a store without groups.
	Groups Groups
	// Beside tells which other files of the directory are to be encrypted as the store is.
	Beside func(name string) bool
	// Shared is the cache of several stores. When nil the store makes its own
	// of CacheBytes.
	Shared *Shared
	// CacheBytes is the size of the own block cache; 32 MiB when 0.
	CacheBytes int64
	// Records serves Get for the keys that it selects; nil for none. Stores can share it.
	Records *recordcache.Cache
	// OpenFiles bounds the tables held open when Shared is nil; 256 when 0.
	OpenFiles int
	// MemtableBytes is how much a memtable may grow; 16 MiB when 0. Larger
	// ones compact less, smaller ones leave more memory to others.
	MemtableBytes int64
	// Memtables is at how many full memtables writes wait for a flush: at least 2, DefaultMemtables when 0.
	Memtables int
	// ReserveBytes is the free disk space below which the caller writes little but deletions. Compactions leave a part of it free,
	// and near it the space of deleted data is freed without delay. With 0 the store ignores how much is free.
	ReserveBytes int64
	// OnFatal is called once, on its own goroutine, when the store dies.
	OnFatal func(error)
	// OnWarning is called on its own goroutine for failures in the background
	// that the store will try again.
	OnWarning func(error)
	// OnDamage is called on its own goroutine, once for each file of the open store that is found damaged.
	OnDamage func(Damage)
	// OnRoom is called on its own goroutine when a flush or a compaction
	// succeeds after a full disk: Apply accepts batches again.
	OnRoom func()
}

// DefaultMemtables lets a burst of writes go on while a flush runs.
const DefaultMemtables = 4

func (o Options) withDefaults() Options {
	if o.Memtables <= 0 {
		o.Memtables = DefaultMemtables
	}
	o.Memtables = max(o.Memtables, 2)
	if o.FS == nil {
		o.FS = disk.Real()
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = 32 << 20
	}
	if o.OpenFiles <= 0 {
		o.OpenFiles = 256
	}
	if o.MemtableBytes <= 0 {
		o.MemtableBytes = 16 << 20
	}
	// The library refuses 4 GiB and more.
	o.MemtableBytes = min(o.MemtableBytes, math.MaxUint32)
	return o
}

// Shared is a block cache and a set of open tables that several stores of one
// process use together.
type Shared struct {
	floor *cacheFloor
	files *pebble.FileCache
}

// NewShared makes a cache for many stores. Close it after the last of them.
func NewShared(cacheBytes int64, openFiles int) *Shared {
	return &Shared{
		floor: newCacheFloor(max(cacheBytes, 1<<20)),
		files: pebble.NewFileCache(4, max(openFiles, 16)),
	}
}

// Close gives the memory back.
func (s *Shared) Close() {
	s.files.Unref()
	s.floor.cache.Unref()
}

// logger keeps the library from ending the process.
type logger struct{ d *DB }

func (logger) Infof(string, ...any)  {}
func (logger) Errorf(string, ...any) {}

// Fatalf must return: the callers in the library go on with an error, and the
// guard has already taken the disk away from them.
func (l logger) Fatalf(format string, args ...any) {
	l.d.guard.die(fmt.Errorf(format, args...))
}

// tableBytes is about how large a file of the top level becomes. Each is synced when it is done, and syncs of the log
// wait meanwhile: few large ones hold commits up less than many small ones.
const tableBytes = 8 << 20

func (o Options) engine(d *DB) *pebble.Options {
	e := &pebble.Options{
		FS:                          d.guard,
		Logger:                      logger{d},
		FormatMajorVersion:          pebble.FormatNewest,
		MemTableSize:                uint64(o.MemtableBytes),
		MemTableStopWritesThreshold: o.Memtables,
		L0CompactionThreshold:       4,
		L0CompactionFileThreshold:   500,
		L0StopWritesThreshold:       24,
		MaxManifestFileSize:         manifestBytes,
		LBaseMaxBytes:               64 << 20,
		CompactionConcurrencyRange:  func() (int, int) { return 1, max(min(runtime.GOMAXPROCS(0), runtime.NumCPU())/2, 1) },
		CacheSize:                   o.CacheBytes,
		MaxOpenFiles:                o.OpenFiles + 10, // the library keeps ten for itself
		EventListener:               o.listener(d),
	}
	if o.Shared != nil {
		e.Cache, e.FileCache = o.Shared.floor.cache, o.Shared.files
	}
	e.Experimental.SpanPolicyFunc = d.spaces.spans(d.Groups)
	for i := range e.Levels {
		e.TargetFileSizes[i] = tableBytes << (i / 2)
		e.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		e.Levels[i].FilterType = pebble.TableFilter
		// Blocks of the index so large that a table seldom has two levels of them, each of which costs a reader.
		e.Levels[i].BlockSize, e.Levels[i].IndexBlockSize = 8<<10, 512<<10
		if i < len(e.Levels)-2 {
			e.Levels[i].Compression = d.spaces.upperCompression
		} else {
			e.Levels[i].Compression = func() *sstable.CompressionProfile { return sstable.SnappyCompression }
		}
	}
	return e
}

// listener turns events of the library into warnings and counts. The library
// holds its locks while it calls, so the hooks run elsewhere.
func (o Options) listener(d *DB) *pebble.EventListener {
	room := func(err error) {
		if err == nil && d.guard.full.Swap(false) && o.OnRoom != nil {
			go o.OnRoom()
		}
	}
	return &pebble.EventListener{
		BackgroundError: func(err error) {
			d.warn(err)
			d.backoff.pauseIn(tableStatsFrame, d.guard.clock)
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			d.reportDamage(Damage{o.FS.PathBase(i.Path), i.Details})
			d.backoff.pauseIn(compactionFrame, d.guard.clock)
		},
		WriteStallBegin: func(pebble.WriteStallBeginInfo) {
			d.stalls.Add(1)
			d.guard.load.beginStall()
		},
		WriteStallEnd: func() { d.guard.load.endStall() },
		WALCreated:    func(pebble.WALCreateInfo) { d.rotated.Store(true) },
		FlushEnd: func(i pebble.FlushInfo) {
			d.guard.load.flushBacklog.Add(1)
			d.flushes.Add(1)
			room(i.Err)
		},
		CompactionEnd: func(i pebble.CompactionInfo) {
			if room(i.Err); i.Err == nil {
				d.backoff.reset()
			}
			if i.Err == nil && len(i.Input) > 0 && i.Input[0].Level == 0 && i.Output.Level > 0 {
				d.guard.load.flushBacklog.Store(0)
			}
		},
	}
}
