package disk

import (
	"errors"
	"io/fs"
	"syscall"
)

// Explain returns the cause of an error from writing to a folder, and the action that repairs it. Both are empty for an
// uncommon error.
func Explain(err error) (cause, next string) {
	is := func(numbers ...syscall.Errno) bool {
		for _, n := range numbers {
			if errors.Is(err, n) {
				return true
			}
		}
		return false
	}
	switch {
	case is(syscall.EDQUOT):
		return "the disk quota is used up", "free disk space or raise the quota"
	case is(syscall.ENOSPC):
		return "the disk is full", "free room"
	case is(syscall.EROFS):
		return "the file system is read-only", "mount it writable (if it used to be writable, see dmesg for the cause)"
	case errors.Is(err, fs.ErrPermission):
		return "this user may not write there", "make the user that runs the location its owner"
	case is(syscall.ENOTDIR):
		return "a part of the path is a file", "name a folder"
	case errors.Is(err, fs.ErrExist), errors.Is(err, fs.ErrNotExist):
		return "the path ends in a dangling symlink, or the folder was removed", "make the folder, or mount the missing volume"
	case is(syscall.ENOLCK, syscall.EOPNOTSUPP, syscall.ENOTSUP, syscall.ENOSYS, syscall.EINVAL):
		return "the file system has no locks", "turn locks on if it is a network file system, or use a local disk"
	}
	return "", ""
}

// CheckSpace checks that a file of the given size fits, by creating and removing it.
func CheckSpace(f FS, name string, size int64) error {
	file, err := f.Create(name, category)
	if err != nil {
		return err
	}
	if err = file.Preallocate(0, size); !IsFull(err) {
		// Not every file system can preallocate, so a small write checks that there is at least some space.
		_, err = file.Write(make([]byte, 4<<10))
	}
	return errors.Join(err, file.Close(), f.Remove(name))
}
