package pebble

import (
	"sync/atomic"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// A sync of a file that has grown must also write its length and its extents. So a log that is synced often is extended with zeros
// ahead of its records. Readers see the zeros as they see the old content of a reused log.
const (
	minZeroFillSyncs = 256
	maxBytesPerSync  = 64 << 10 // with larger commits, writing each byte twice costs more than it saves
	maxZeroFillBytes = 256 << 10
)

// zeroFill extends one write-ahead log. An encrypted log has none, because it can only be appended to.
type zeroFill struct {
	syncs atomic.Int64
	size  int64 // the length of the file when it was last checked or extended
}

// extend runs after each write, which has ended at the offset end. No other write may run meanwhile.
func (z *zeroFill) extend(log disk.File, end int64) error {
	if syncs := z.syncs.Load(); end < z.size || syncs < minZeroFillSyncs || end/syncs > maxBytesPerSync {
		return nil
	}
	info, err := log.Stat()
	if err != nil {
		return err
	}
	if z.size = info.Size(); z.size > end {
		return nil // the file is reused
	}
	zeros := make([]byte, min(end/4, maxZeroFillBytes))
	z.size = end + int64(len(zeros))
	if _, err = log.WriteAt(zeros, end); disk.IsFull(err) {
		return nil // the next records may still fit
	}
	return err
}
