package spool

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// Errors of Lease.Grow.
var (
	ErrQuota   = errors.New("the owner's temporary files have reached their limit")
	ErrNoSpace = errors.New("the disk has too little free space")
)

// spaceCheckBytes is how much all leases of a folder grow between two checks of the free space.
const spaceCheckBytes = 8 << 20

// Folder shares the space for temporary files between owners, such as tenants. It is safe for concurrent use.
type Folder struct {
	Path    string // empty for the temporary folder of the system
	Reserve int64  // bytes of the disk that stay free
	// LeaveHalf limits the files to half of the space above Reserve, so that the store can grow while they exist.
	LeaveHalf bool

	freeBytes func() int64 // replaces the disk in tests

	mu      sync.Mutex
	used    map[string]int64 // bytes by owner
	checked int64            // bytes that may be written before the next check of the free space
}

// Clear removes the temporary files that a crash has left, and no others. No process may be using the folder.
func (f *Folder) Clear() error {
	entries, err := os.ReadDir(f.Path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), namePrefix) {
			err = errors.Join(err, os.Remove(filepath.Join(f.Path, entry.Name())))
		}
	}
	return err
}

// Lease is the space that one job uses in a Folder.
type Lease struct {
	folder *Folder
	owner  string
	quota  int64
	size   int64
}

// Lease creates the folder if it is missing, and gives an empty lease. All leases of an owner together hold at most quota bytes.
func (f *Folder) Lease(owner string, quota int64) (*Lease, error) {
	if f.Path != "" {
		if err := os.MkdirAll(f.Path, 0o700); err != nil {
			return nil, err
		}
	}
	return &Lease{folder: f, owner: owner, quota: quota}, nil
}

// hasSpace reports whether the disk can take so many more bytes. The caller holds mu.
func (f *Folder) hasSpace(bytes int64) bool {
	if f.LeaveHalf {
		bytes *= 2
		for _, used := range f.used {
			bytes += used
		}
	}
	if f.freeBytes != nil {
		return f.freeBytes() >= f.Reserve+bytes
	}
	usage, err := disk.Real().GetDiskUsage(cmp.Or(f.Path, os.TempDir()))
	return err != nil || usage.AvailBytes >= uint64(f.Reserve+bytes)
}

// Check returns the error that Grow would, and reserves nothing.
func (l *Lease) Check(bytes int64) error {
	l.folder.mu.Lock()
	defer l.folder.mu.Unlock()
	return l.check(bytes)
}

func (l *Lease) check(bytes int64) error {
	f := l.folder
	if l.size == 0 || bytes > f.checked {
		if f.checked = 0; !f.hasSpace(bytes + spaceCheckBytes) {
			return ErrNoSpace
		}
		f.checked = spaceCheckBytes
	}
	if f.used[l.owner]+bytes > l.quota {
		return ErrQuota
	}
	return nil
}

// Grow reserves more space. Call it before writing.
func (l *Lease) Grow(bytes int) error {
	f := l.folder
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := l.check(int64(bytes)); err != nil {
		return err
	}
	f.checked -= int64(bytes)
	if f.used == nil {
		f.used = map[string]int64{}
	}
	f.used[l.owner] += int64(bytes)
	l.size += int64(bytes)
	return nil
}

// Release gives the space back.
func (l *Lease) Release() {
	f := l.folder
	f.mu.Lock()
	defer f.mu.Unlock()
	if left := f.used[l.owner] - l.size; left > 0 {
		f.used[l.owner] = left
	} else {
		delete(f.used, l.owner)
	}
	l.size = 0
}
