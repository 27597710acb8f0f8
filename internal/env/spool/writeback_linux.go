package spool

import (
	"os"

	"golang.org/x/sys/unix"
)

// writeBack waits for the earlier writeback of a range, and starts that of its dirty pages.
func writeBack(file *os.File, offset, length int64) error {
	err := unix.SyncFileRange(int(file.Fd()), offset, length, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	if err == unix.EIO || err == unix.ENOSPC {
		return err
	}
	return nil // some file systems and sandboxes lack the call
}
