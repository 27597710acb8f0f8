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

// zeroBytes is shared by all logs. Unlike Write, WriteAt does not change its data.
var zeroBytes [maxZeroFillBytes]byte

// zeroFill extends one write-ahead log. An encrypted log has none, because it can only be appended to.
type zeroFill struct {
	syncs atomic.Int64
	size  int64 // the length of the file when it was last checked or extended
	// In the format of a store's first log, a chunk may begin so late in a block that zeros in its place would read as padding.
	// A copy of the open log could then skip a record, so a log in that format is not filled.
	shortHeaders bool
}

// write appends data to a log whose records end at offset. Calls must not be concurrent.
func (z *zeroFill) write(log disk.File, offset int64, data []byte) (int, error) {
	if offset == 0 {
		z.shortHeaders = !hasLongHeader(data) // before the write, which may change data
	}
	n, err := log.Write(data)
	if err != nil {
		return n, err
	}
	return n, z.extend(log, offset+int64(n))
}

func (z *zeroFill) extend(log disk.File, end int64) error {
	if syncs := z.syncs.Load(); z.shortHeaders || end < z.size || syncs < minZeroFillSyncs || end/syncs > maxBytesPerSync {
		return nil
	}
	if info, err := log.Stat(); err == nil && info.Size() > end { // the file is reused
		z.size = info.Size()
		return nil
	}
	zeros := zeroBytes[:min(end/4, maxZeroFillBytes)]
	z.size = end + int64(len(zeros))
	_, err := log.WriteAt(zeros, end)
	if disk.IsFull(err) {
		return nil // the next records may still fit
	}
	return err
}
