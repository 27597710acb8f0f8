package pebble

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Range is the keys in [Lower, Upper).
type Range struct{ Lower, Upper []byte }

const (
	// manifestBytes is the size from which Pebble replaces a manifest that has more edits than live tables. Pebble has no call that forces
	// this, so a purge pads the manifest up to this size.
	manifestBytes = 256 << 10
	// maxPurgeSublevels is the depth of level 0 at which a purge stops flushing, well before writes would stall.
	maxPurgeSublevels = 8
	readerTimeout     = time.Minute
	purgePollInterval = 5 * time.Millisecond
)

// Purge removes deleted data from the files of a store.
type Purge struct {
	Store  *DB
	Ranges []Range
}

// Run returns when no file of the store holds a key or value of the ranges that was deleted or overwritten before the call.
// It rewrites the tables of the ranges, and replaces the write-ahead logs and manifests. Reads and writes continue, but the purge waits
// for all older snapshots and iterators of the store. After readerTimeout it fails, and says what it waited for.
func (p Purge) Run(ctx context.Context) error {
	d := p.Store
	if err := d.enter(); err != nil { // keeps the store open until leave
		return err
	}
	defer d.leave()
	if d.readOnly != nil || len(p.Ranges) == 0 {
		return d.readOnly
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.backoff.ctx, cancel)() // Close ends that context, and then waits for this call
	for _, step := range []func(context.Context) error{p.rewriteTables, p.replaceLogs, p.awaitObsoleteTables} {
		if err := step(ctx); err != nil {
			return mark(err)
		}
	}
	return cmp.Or(disk.SyncDir(d.disk, d.dir), d.guard.fatal())
}

// pollUntil calls done until it returns true or an error. what names the awaited event in error messages.
func (p Purge) pollUntil(ctx context.Context, what string, done func() (bool, error)) error {
	for {
		began := p.Store.guard.clock.Monotonic()
		ok, err := done()
		if err = cmp.Or(p.Store.guard.fatal(), err); ok || err != nil {
			return err
		}
		pause := min(max(purgePollInterval, p.Store.guard.clock.Monotonic()-began), 20*purgePollInterval)
		if err := env.Sleep(ctx, p.Store.guard.clock, pause); err != nil {
			return fmt.Errorf("waiting for %s: %w", what, err)
		}
	}
}

// awaitReaders is pollUntil with readerTimeout, for a condition that older snapshots or iterators can delay.
func (p Purge) awaitReaders(ctx context.Context, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	return p.pollUntil(ctx, "a query, transaction or backup that still reads an older state", done)
}

// markForRewrite unsets a range key over each range. The store has no range keys, so no data changes. But every table below such a
// marker is rewritten on its way down, even one that a compaction would only move, or would skip in the last level.
func (p Purge) markForRewrite(ranges ...Range) (pebble.SeqNum, error) {
	b := p.Store.db.NewBatch()
	for _, r := range ranges {
		if err := b.RangeKeyUnset(r.Lower, r.Upper, nil, nil); err != nil {
			return 0, err
		}
	}
	if err := p.Store.commit(b, pebble.NoSync); err != nil {
		return 0, err
	}
	return b.SeqNum(), b.Close()
}

// tinyRange returns a range without data, whose upper bound is longer than its lower one by padding.
func (p Purge) tinyRange(padding int) Range {
	lower := p.Ranges[0].Lower
	return Range{lower, slices.Concat(lower, make([]byte, padding))}
}

// markAndFlush calls markForRewrite, waits until older snapshots are closed, and flushes. While such a snapshot is open,
// compactions would keep the deleted data and the markers.
func (p Purge) markAndFlush(ctx context.Context, ranges ...Range) error {
	written, err := p.markForRewrite(ranges...)
	if err != nil {
		return err
	}
	err = p.awaitReaders(ctx, func() (bool, error) {
		open := p.Store.db.Metrics().Snapshots
		return open.Count == 0 || open.EarliestSeqNum > written, nil
	})
	if err != nil {
		return err
	}
	return p.Store.flush(ctx)
}

func (d *DB) flush(ctx context.Context) (err error) {
	defer d.recoverPanic(&err)
	flushed, err := d.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("waiting for a flush: %w", ctx.Err())
	}
}

func (p Purge) overlaps(t *pebble.SSTableInfo) bool {
	return slices.ContainsFunc(p.Ranges, func(r Range) bool {
		last := bytes.Compare(t.Largest.UserKey, r.Lower)
		return bytes.Compare(t.Smallest.UserKey, r.Upper) < 0 && (last > 0 || last == 0 && !t.Largest.IsExclusiveSentinel())
	})
}

// rewriteTables compacts until no table that could hold data of the ranges is live. That includes all virtual tables, because their
// files have keys beyond their bounds.
func (p Purge) rewriteTables(ctx context.Context) error {
	if err := p.markAndFlush(ctx, p.tinyRange(1)); err != nil {
		return err
	}
	stale, first := map[uint64]bool{}, true
	return p.pollUntil(ctx, "the compaction", func() (bool, error) {
		levels, err := p.Store.db.SSTables()
		if err != nil {
			return false, err
		}
		var ranges []Range
		hasStaleOverlap := false
		for _, t := range slices.Concat(levels...) {
			file, overlaps := uint64(t.BackingSSTNum), p.overlaps(&t)
			stale[file] = stale[file] || first && (overlaps || t.Virtual)
			if hasStaleOverlap = hasStaleOverlap || stale[file] && overlaps; stale[file] && !overlaps {
				ranges = append(ranges, Range{t.Smallest.UserKey, slices.Concat(t.Largest.UserKey, []byte{0})})
			}
		}
		if first = false; hasStaleOverlap {
			ranges = append(ranges, p.Ranges...)
		}
		if len(ranges) == 0 {
			return true, nil
		}
		err = p.markAndFlush(ctx, ranges...)
		for i := 0; err == nil && i < len(ranges); i++ {
			err = p.Store.db.Compact(ctx, ranges[i].Lower, ranges[i].Upper, false)
		}
		return false, err
	})
}

// listFiles returns the names in the store's directory that wanted accepts.
func (p Purge) listFiles(wanted func(name string) bool) ([]string, error) {
	names, err := p.Store.disk.List(p.Store.dir)
	return slices.DeleteFunc(names, func(name string) bool { return !wanted(name) }), err
}

// replaceLogs flushes until Pebble has deleted the present write-ahead logs, with those that it keeps for reuse, and the
// manifests, which have the first and last keys of former tables.
func (p Purge) replaceLogs(ctx context.Context) error {
	g := p.Store.guard // the store's wrapper of the file system
	g.purges.Add(1)
	defer g.purges.Add(-1)
	if err := p.Store.flush(ctx); err != nil { // lets Pebble finish recycling a log file, if it has begun to
		return err
	}
	old, err := p.listFiles(func(name string) bool {
		return IsDataFile(name) && strings.HasSuffix(name, ".log") || g.isManifest(name)
	})
	if err != nil {
		return err
	}
	return p.pollUntil(ctx, "the replacement of the write-ahead log and the manifest", func() (bool, error) {
		left, err := p.listFiles(func(name string) bool { return slices.Contains(old, name) })
		if err != nil || len(left) == 0 || p.Store.db.Metrics().Levels[0].Sublevels >= maxPurgeSublevels {
			return len(left) == 0, err
		}
		if _, err := p.markForRewrite(p.tinyRange(p.manifestPadding())); err != nil {
			return false, err
		}
		return false, p.Store.flush(ctx)
	})
}

// manifestPadding returns the length of a key that, as the bound of a table, brings the manifest closer to manifestBytes.
func (p Purge) manifestPadding() int {
	if f := p.Store.guard.manifest.Load(); f != nil && f.written.Load() >= manifestBytes {
		return 1
	}
	return manifestBytes / 4
}

// awaitObsoleteTables waits until each table file is live or deleted.
func (p Purge) awaitObsoleteTables(ctx context.Context) error {
	names, err := p.listFiles(isTable)
	if err != nil {
		return err
	}
	awaited := map[string]bool{}
	for _, name := range names {
		awaited[name] = true
	}
	return p.awaitReaders(ctx, func() (bool, error) {
		live, err := tablesOf(p.Store.db)
		if err != nil {
			return false, err
		}
		for _, t := range live {
			delete(awaited, t.name)
		}
		left, err := p.listFiles(func(name string) bool { return awaited[name] })
		return len(left) == 0, err
	})
}
