package pebble

import (
	"runtime"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// reservations tracks the space that is preallocated for write-ahead logs. It takes room on the disk, but is not part of their sizes.
type reservations struct {
	mu   sync.Mutex
	ends map[string]int64 // by the name of the log
}

// add records a preallocation that has succeeded.
func (r *reservations) add(fs disk.FS, name string, end int64) {
	if runtime.GOOS != "linux" { // elsewhere the library's call does nothing
		return
	}
	r.unwritten(fs) // forgets removed logs, in case the metrics are never read
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ends == nil {
		r.ends = map[string]int64{}
	}
	r.ends[name] = max(r.ends[name], end)
}

// rename moves the reservation of a recycled log to its new name, since the file keeps its space.
func (r *reservations) rename(from, to string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if end, found := r.ends[from]; found {
		r.ends[to] = end
		delete(r.ends, from)
	}
}

// unwritten returns the bytes that are reserved beyond the ends of the logs.
func (r *reservations) unwritten(fs disk.FS) (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, end := range r.ends {
		if info, err := fs.Stat(name); err == nil {
			bytes += max(0, end-info.Size())
		} else {
			delete(r.ends, name)
		}
	}
	return bytes
}
