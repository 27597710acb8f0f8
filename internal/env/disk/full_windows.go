package disk

import "golang.org/x/sys/windows"

// errFull is the system's error for a full disk.
const errFull = windows.ERROR_DISK_FULL
