package pebble

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	reclaimInterval = 30 * time.Second
	// urgentInterval replaces it while the disk is low on space.
	urgentInterval = time.Second
	// maxUrgentSublevels is the depth of level 0 from which a few deletions are not flushed even then, so that writes do not stall.
	maxUrgentSublevels = 16
	// A flush or a compaction must promise this fraction of a memtable's size.
	minGainDivisor = 16
	// A compaction may read this multiple of the bytes that it frees.
	maxReclaimCost = 4
	// More deletions than these are flushed without an estimate of what they free.
	maxUnflushedRanges = 256
	maxUnflushedKeys   = 1000
	// A store that writes less in an interval needs no spare write-ahead logs.
	maxIdleBytes = 256 << 10
)

// reclaimer frees the disk space of deleted data in a store with few writes. Pebble flushes only full memtables, and compacts level 0
// only when it has several tables, so the deletions would never reach the data.
type reclaimer struct {
	store        *DB
	minGain      int64         // bytes
	maxLogs      int           // how many write-ahead logs Pebble keeps, with those for reuse
	idleLogBytes int64         // how much room they may take in an idle store
	maxUnflushed int64         // the size of all memtables
	wake         chan struct{} // signals a deletion; capacity 1

	mu     sync.Mutex
	ranges []Range // deleted since the reclaimer last flushed
	keys   int     // likewise
}

func newReclaimer(d *DB, o Options) *reclaimer {
	return &reclaimer{store: d, minGain: o.MemtableBytes / minGainDivisor, maxLogs: o.Memtables + 2, idleLogBytes: o.MemtableBytes * 3 / 2,
		maxUnflushed: o.MemtableBytes * int64(o.Memtables), wake: make(chan struct{}, 1)}
}

// note records the deletions of a batch.
func (r *reclaimer) note(b *pebble.Batch) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.keys + len(r.ranges)
	for op := range operations(b) {
		if op.Kind == kv.OpDelete {
			r.keys++
		} else if op.Kind == kv.OpDeleteRange && len(r.ranges) < maxUnflushedRanges {
			r.ranges = append(r.ranges, Range{bytes.Clone(op.Key), bytes.Clone(op.Value)})
		}
	}
	if r.keys+len(r.ranges) > before {
		r.signal()
	}
}

// requestFlush has the same effect as a deletion: the next round flushes if the disk is low on space.
func (r *reclaimer) requestFlush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = max(r.keys, 1)
	r.signal()
}

func (r *reclaimer) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run works until ctx ends. It has no timer while nothing is deleted. Its first round is for deletions from before the store was opened.
func (r *reclaimer) run(ctx context.Context) {
	d := r.store
	for {
		flushes, written := d.flushes.Load(), d.bytes.Load()
		if r.pause(ctx) != nil {
			return
		}
		if d.flushes.Load() != flushes || d.guard.full.Load() {
			continue // a busy store compacts by itself, and a full disk has no room for it
		}
		if more, err := r.round(ctx, d.bytes.Load()-written < maxIdleBytes); err != nil && ctx.Err() == nil {
			d.warn(err)
			if d.guard.starvedWithin(starvedMemory) > 0 {
				continue // it may fit once other compactions have freed space
			}
		} else if more {
			continue
		}
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
	}
}

// pause waits for reclaimInterval, or until the disk is low on space.
func (r *reclaimer) pause(ctx context.Context) error {
	g := r.store.guard
	for range reclaimInterval / urgentInterval {
		if err := env.Sleep(ctx, g.clock, urgentInterval); err != nil || g.isLowOnSpace() {
			return err
		}
	}
	return nil
}

// round compacts, and then flushes. A flush needs another round, because Pebble estimates in the background what a new table frees.
func (r *reclaimer) round(ctx context.Context, idle bool) (more bool, err error) {
	if err := r.store.enter(); err != nil {
		return false, err
	}
	defer r.store.leave()
	due, err := r.takeDeletions()
	if err == nil {
		more, err = r.compact(ctx)
	}
	switch before := r.logBytes(); {
	case err != nil:
		return false, err
	case due:
		return true, r.store.flush(ctx)
	case idle && before > r.idleLogBytes:
		err = r.shrinkLogs(ctx)
		return more || r.logBytes() < before, err
	}
	return more, nil
}

func (r *reclaimer) logBytes() int64 {
	logs, g := r.store.db.Metrics().WAL, r.store.guard
	return int64(logs.PhysicalSize+logs.ObsoletePhysicalSize) + g.reserved.unwritten(g.FS)
}

// shrinkLogs replaces the write-ahead logs by empty ones. Each flush replaces one.
func (r *reclaimer) shrinkLogs(ctx context.Context) error {
	r.store.guard.shrinking.Store(true)
	defer r.store.guard.shrinking.Store(false)
	for range r.maxLogs {
		if err := r.store.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

// takeDeletions reports whether the recorded deletions are worth a flush, and forgets them if so.
func (r *reclaimer) takeDeletions() (bool, error) {
	minKeys := maxUnflushedKeys
	if r.store.guard.isLowOnSpace() && r.store.db.Metrics().Levels[0].Sublevels < maxUrgentSublevels {
		minKeys = 1 // one value can be large
	}
	r.mu.Lock()
	ranges, due := r.ranges, r.keys >= minKeys || len(r.ranges) == maxUnflushedRanges
	r.mu.Unlock()
	for i, gain := 0, int64(0); !due && i < len(ranges); i++ {
		size, err := r.store.Size(ranges[i].Lower, ranges[i].Upper)
		if err != nil {
			return false, err
		}
		gain += size
		due = gain >= r.minGain
	}
	if due {
		r.mu.Lock()
		r.ranges, r.keys = nil, 0
		r.mu.Unlock()
	}
	return due, nil
}

// compact moves the tables whose deletions free enough to the last level. If a snapshot keeps the data, Pebble rewrites them there
// once it is closed.
func (r *reclaimer) compact(ctx context.Context) (compacted bool, err error) {
	d := r.store
	levels, err := d.db.SSTables()
	if err != nil {
		return false, err
	}
	for _, t := range slices.Concat(levels[:len(levels)-1]...) {
		gain := int64(t.TableStats.PointDeletionsBytesEstimate + t.TableStats.RangeDeletionsBytesEstimate)
		if gain < r.minGain {
			continue
		}
		lower, upper := t.Smallest.UserKey, slices.Concat(t.Largest.UserKey, []byte{0})
		cost, err := d.Size(lower, upper)
		if err == nil && cost <= maxReclaimCost*gain {
			compacted, err = true, d.db.Compact(ctx, lower, upper, false)
		}
		if err != nil {
			return false, err
		}
	}
	return compacted, nil
}
