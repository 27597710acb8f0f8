package disk

import (
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Limited is a file system on which one folder is a small disk, so that a test can fill it.
type Limited struct {
	*Fault
	folder string
	bytes  int64

	mu         sync.Mutex
	used       int64
	measuredAt time.Time
}

// measureInterval is for how long writes can exceed the limit.
const measureInterval = 50 * time.Millisecond

// NewLimited returns a view of underlying that is full while the files in a folder have that many bytes.
func NewLimited(underlying FS, folder string, bytes int64) *Limited {
	l := &Limited{Fault: NewFault(underlying), folder: folder, bytes: bytes}
	l.Plan(func(_ int64, op Op) error {
		if op.needsRoom() && l.free(measureInterval) == 0 {
			return syscall.ENOSPC
		}
		return nil
	})
	return l
}

// free measures the folder, unless the last measurement is younger than maxAge.
func (l *Limited) free(maxAge time.Duration) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.measuredAt) >= maxAge {
		l.used = FolderBytes(l.folder)
		l.measuredAt = time.Now()
	}
	return max(0, l.bytes-l.used)
}

// FolderBytes adds up the sizes of the files below a folder. It skips those that vanish.
func FolderBytes(folder string) (bytes int64) {
	_ = filepath.Walk(folder, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}

// GetDiskUsage implements FS. Like a real disk, it reports the space that is free now.
func (l *Limited) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free := l.free(0)
	return vfs.DiskUsage{AvailBytes: uint64(free), TotalBytes: uint64(l.bytes), UsedBytes: uint64(l.bytes - free)}, nil
}
