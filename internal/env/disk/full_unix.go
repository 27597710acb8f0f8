//go:build unix

package disk

import "syscall"

// errFull is the system's error for a full disk.
const errFull = syscall.ENOSPC
