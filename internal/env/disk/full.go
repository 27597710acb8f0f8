package disk

import (
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Full is a file system that reports "no space" while a marker file exists, so that a test can fill and free the disk of
// another process.
type Full struct {
	*Fault
	marker string
}

// NewFull returns a view of underlying that is full while the file named marker exists.
func NewFull(underlying FS, marker string) Full {
	f := Full{NewFault(underlying), marker}
	f.Plan(func(_ int64, op Op) error {
		if op.needsRoom() && f.isFull() {
			return syscall.ENOSPC
		}
		return nil
	})
	return f
}

func (op Op) needsRoom() bool {
	return op.Kind == "create" || op.Kind == "write" || op.Kind == "preallocate"
}

func (f Full) isFull() bool {
	_, err := os.Stat(f.marker)
	return err == nil
}

// GetDiskUsage implements FS.
func (f Full) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := f.Fault.GetDiskUsage(path)
	if err == nil && f.isFull() {
		usage.AvailBytes = 0
	}
	return usage, err
}
