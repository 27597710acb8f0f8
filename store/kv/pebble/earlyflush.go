package pebble

import (
	"context"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const (
	earlyFlushBytes = 3 << 20
	minChunkBytes   = 16 << 10 // the mean size of an operation in a batch of chunks
	minChunkBatch   = 256 << 10
	maxChunkBatch   = 3 << 20
)

// earlyFlusher keeps the memtables of a quiet store small while a file passes through. Large values gain nothing from a large memtable,
// and Pebble doubles the size only of one that was more than half full.
type earlyFlusher struct {
	store   *DB
	maxSize uint64       // of a memtable
	balance atomic.Int64 // bytes of chunks since the last flush, less those of other batches
	wake    chan struct{}
}

func (f *earlyFlusher) note(b *pebble.Batch) {
	size := int64(b.Len())
	if size < max(minChunkBatch, minChunkBytes*int64(b.Count())) || size > maxChunkBatch {
		if f.balance.Load() > 0 {
			f.balance.Add(-min(size, earlyFlushBytes))
		}
	} else if f.balance.Add(size) >= earlyFlushBytes {
		f.balance.Store(0)
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
}

func (f *earlyFlusher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}
		if err := f.flush(ctx); err != nil && ctx.Err() == nil {
			f.store.warn(err)
		}
	}
}

func (f *earlyFlusher) flush(ctx context.Context) error {
	d := f.store
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	if d.db.Metrics().MemTable.Size >= f.maxSize { // the memory is spent already
		return nil
	}
	return d.flush(ctx)
}
