package spool

import "time"

// A sync of the store waits behind other requests to its disk. The system would write and discard a large file in bursts that take
// hundreds of milliseconds, so both are done in small steps here.
const (
	maxDirtyBytes   = 16 << 20 // a smaller file need never reach the disk
	writebackBytes  = 512 << 10
	shrinkStepBytes = 4 << 20
)

// limitDirty writes back all but the end of the file, one step at a time.
func (f *File) limitDirty() error {
	for f.size-f.writtenBack >= maxDirtyBytes {
		previous := max(f.writtenBack-writebackBytes, 0)
		f.writtenBack += writebackBytes
		if err := writeBack(f.file, previous, f.writtenBack-previous); err != nil {
			return err
		}
	}
	return nil
}

// shrink frees a large file in steps, and leaves the disk idle for half of the time.
func (f *File) shrink() {
	for size := f.size - shrinkStepBytes; f.writtenBack > 0 && size > 0; size -= shrinkStepBytes {
		began := time.Now()
		if f.file.Truncate(size) != nil {
			return // closing frees the rest
		}
		time.Sleep(time.Since(began))
	}
}
