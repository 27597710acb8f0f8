// Package spill holds what a query cannot keep in memory: an external sort, a hash table on disk, and a queue.
//
// All three store records, each a key and a payload of bytes, in files of package spool. Each such file is encrypted with its own
// key, which exists only in memory. Nothing can read it after Close or a crash, so its format needs no version.
package spill

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/selvedge-db/selvedge/internal/env/spool"
)

// Config says where a query may spill.
type Config struct {
	Folder    *spool.Folder // nil turns spilling off
	Owner     string
	Quota     int64     // bytes of all files of the owner
	Residency Residency // nil allows all rows
}

// Residency keeps rows off a disk that must not store them.
type Residency interface {
	// MaySpill is false from before the query reads such a row. Any goroutine may call it.
	MaySpill() bool
}

// ErrResidency ends a query that needs a disk which Residency forbids.
var ErrResidency = errors.New("the rows of the query must not be stored at this location")

func (c *Config) isForbidden() bool { return c.Residency != nil && !c.Residency.MaySpill() }

// Operator is the kind of work that a file belongs to.
type Operator int

// The operators that spill.
const (
	Sort Operator = iota
	Group
	Distinct
	Join
	Result
	operators
)

// Counts has the bytes that each Operator has written.
type Counts [operators]int64

// Total adds up all operators.
func (c Counts) Total() (bytes int64) {
	for _, n := range c {
		bytes += n
	}
	return bytes
}

// Space owns the files of one query. Its tasks may use it concurrently, except for Close.
type Space struct {
	Config
	written [operators]atomic.Int64
	probe   sync.Once
	refusal atomic.Pointer[error]

	mu    sync.Mutex
	files map[*file]struct{}
}

// Available reports whether the query can begin to spill so many bytes. The first answer stands, so that a query that finds the disk
// full stays in memory, where it may still fit.
func (s *Space) Available(bytes int64) bool {
	if s.Folder == nil || s.Refusal() != nil {
		return false
	}
	if s.isForbidden() {
		s.refusal.Store(&ErrResidency)
		return false
	}
	s.probe.Do(func() {
		lease, err := s.Folder.Lease(s.Owner, s.Quota)
		if err == nil {
			err = lease.Check(bytes)
		}
		if err != nil {
			err = diskError(err)
			s.refusal.Store(&err)
		}
	})
	return s.Refusal() == nil
}

// Refusal returns the error for which Available has failed, or nil.
func (s *Space) Refusal() error {
	if err := s.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

// Written returns the bytes written so far, including those of removed files.
func (s *Space) Written() (c Counts) {
	for i := range c {
		c[i] = s.written[i].Load()
	}
	return c
}

// Close removes the remaining files.
func (s *Space) Close() {
	for f := range s.files {
		f.remove()
	}
}

// file is a temporary file whose size before compression counts towards the quota.
type file struct {
	storage
	space    *Space
	lease    *spool.Lease
	operator Operator
}

func (s *Space) create(operator Operator) (*file, error) {
	lease, err := s.Folder.Lease(s.Owner, s.Quota)
	if err != nil {
		return nil, diskError(err)
	}
	f := &file{space: s, lease: lease, operator: operator}
	if f.storage, err = spool.New(s.Folder.Path); err != nil {
		return nil, diskError(err)
	}
	if operator == Sort {
		f.storage = newCompressed(f.storage)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil {
		s.files = map[*file]struct{}{}
	}
	s.files[f] = struct{}{}
	return f, nil
}

// Write appends in pieces, because the spool keeps a buffer as large as its largest write.
func (f *file) Write(p []byte) (written int, err error) {
	if f.space.isForbidden() {
		return 0, ErrResidency
	}
	for written < len(p) && err == nil {
		n := min(len(p)-written, maxBufferBytes)
		if err = f.lease.Grow(n); err == nil {
			n, err = f.storage.Write(p[written : written+n])
			written += n
		}
	}
	f.space.written[f.operator].Add(int64(written))
	return written, diskError(err)
}

// diskError keeps a full disk from looking like a failure of the store.
func diskError(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return spool.ErrNoSpace
	}
	return err
}

// remove may be called twice.
func (f *file) remove() {
	f.space.mu.Lock()
	_, open := f.space.files[f]
	delete(f.space.files, f)
	f.space.mu.Unlock()
	if open {
		_ = f.Close() // a leftover is unreadable, and the next start removes it
		f.lease.Release()
	}
}
