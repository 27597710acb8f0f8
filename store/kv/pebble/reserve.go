package pebble

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv"
)

// A compaction writes its whole output before it deletes its input, so it can fill a disk to which nobody writes. The write-ahead log
// would then fail, and the store could not even take the deletions that free space. So compactions must leave a part of
// Options.ReserveBytes to the log and to flushes.

const (
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

	// Compactions leave this fraction of the reserve free.
	floorDivisor = 4
	// HasRoom leaves this many eighths of it, which is more than the half at which a location stops applying the writes of others.
	keptEighths = 5
	// Compactions look at the disk each time that they have written this much.
	floorCheckBytes = 1 << 20
	// starvedPause delays the next compaction after one was stopped, because Pebble would repeat it at once.
	starvedPause = 5 * time.Second
	// starvedMemory is for how long a stopped compaction counts as recent.
	starvedMemory = time.Minute
	// starvedSublevels is the depth of level 0 from which a store without room for compactions must not grow, well before writes would stall.
	starvedSublevels = 8
)

// diskReserve keeps compactions from filling the disk. With zero bytes it does nothing.
type diskReserve struct {
	bytes     int64
	ctx       context.Context // ends a pause when the store closes
	compacted atomic.Int64    // bytes that compactions have written
	starvedAt atomic.Int64    // the monotonic time at which one was last stopped, plus 1; 0 for never
}

// hasFree reports whether the disk has that many bytes free, or does not tell.
func (g *guard) hasFree(bytes int64) bool {
	usage, err := g.FS.GetDiskUsage(g.dir)
	return err != nil || int64(usage.AvailBytes) >= bytes
}

// starvedWithin returns how much is left of a period that began when a compaction was last stopped.
func (g *guard) starvedWithin(period time.Duration) time.Duration {
	at := g.reserve.starvedAt.Load()
	if at == 0 {
		return 0
	}
	return max(0, time.Duration(at)+period-g.clock.Monotonic())
}

// awaitCompactionTurn runs before a compaction creates a table. The stopped one has released its space by then.
func (g *guard) awaitCompactionTurn() {
	if left := g.starvedWithin(starvedPause); left > 0 {
		_ = env.Sleep(g.reserve.ctx, g.clock, left)
	}
}

// admitCompaction fails if a compaction must not write that many bytes more.
func (g *guard) admitCompaction(bytes int) error {
	r := &g.reserve
	total := r.compacted.Add(int64(bytes))
	if r.bytes == 0 || total/floorCheckBytes == (total-int64(bytes))/floorCheckBytes || g.hasFree(r.bytes/floorDivisor+int64(bytes)) {
		return nil
	}
	r.starvedAt.Store(int64(g.clock.Monotonic()) + 1)
	return fmt.Errorf("%w: a compaction was stopped to keep %d MiB free, and will be repeated: free room, or remove data", kv.ErrFull, r.bytes/floorDivisor>>20)
}

// isLowOnSpace reports whether writes are refused for lack of space, or soon will be.
func (g *guard) isLowOnSpace() bool {
	return g.reserve.bytes > 0 && (g.starvedWithin(starvedMemory) > 0 || !g.hasFree(g.reserve.bytes*3/2))
}

// IsLowOnSpace reports whether the disk is at its reserve or near it.
func (d *DB) IsLowOnSpace() bool { return d.guard.isLowOnSpace() }

// HasRoom reports whether work that may use a part of the reserve can write that many bytes. They count twice, for the log and for the
// flush. Earlier writes that await their flush count too.
func (d *DB) HasRoom(bytes int64) bool {
	reserve := d.guard.reserve.bytes
	needed := reserve/8*keptEighths + 2*bytes
	if reserve == 0 || d.guard.hasFree(needed+d.reclaim.maxUnflushed) || d.enter() != nil { // a closed store refuses the write itself
		return true
	}
	defer d.leave()
	unflushed := int64(d.db.Metrics().WAL.Size)
	if d.guard.hasFree(needed + unflushed) {
		return true
	}
	if unflushed >= d.reclaim.minGain { // an idle store would keep them, and they may shrink to nothing
		d.reclaim.requestFlush()
	}
	return false
}

// CompactionsLackRoom reports whether the disk has too little room for compactions that are overdue. More data would then stall all
// writes, including deletions, even if Options.ReserveBytes are free.
func (d *DB) CompactionsLackRoom() bool {
	if d.guard.starvedWithin(starvedMemory) == 0 || d.enter() != nil {
		return false
	}
	defer d.leave()
	return d.db.Metrics().Levels[0].Sublevels >= starvedSublevels
}

// WrittenBytes is Metrics().WrittenBytes without its cost.
func (d *DB) WrittenBytes() int64 { return d.bytes.Load() }
