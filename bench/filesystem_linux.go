package bench

import (
	"fmt"
	"syscall"
)

// fileSystem names the file system of a folder.
func fileSystem(dir string) string {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return "unknown"
	}
	switch uint32(s.Type) { // the magic numbers of statfs(2)
	case 0xEF53:
		return "ext4"
	case 0x01021994:
		return "tmpfs: not valid for durable figures"
	case 0x58465342:
		return "xfs"
	case 0x9123683E:
		return "btrfs"
	case 0x794c7630:
		return "overlay"
	}
	return fmt.Sprintf("type %#x", s.Type)
}
