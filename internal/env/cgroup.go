package env

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// ContainerMemory returns the memory limit of the process's control group in bytes, or 0 if there is none. Container engines and
// systemd set such limits, on Linux only.
func ContainerMemory() int64 { return cgroupMemory(os.DirFS("/")) }

// unlimitedMemory is below the huge number that cgroup v1 shows in place of no limit.
const unlimitedMemory = 1 << 60

// cgroupMemory returns the lowest limit of the process's group and its visible ancestors, in cgroup v1 or v2.
func cgroupMemory(root fs.FS) (lowest int64) {
	read := func(name string) string {
		text, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // a missing file sets no limit
		return strings.TrimSpace(string(text))
	}
	groups := read("/proc/self/cgroup")
	for mount := range strings.Lines(read("/proc/self/mountinfo")) {
		for _, name := range limitFiles(mount, groups) {
			limit, err := strconv.ParseInt(read(name), 10, 64) // cgroup v2 shows "max" without a limit
			if err == nil && limit > 0 && limit < unlimitedMemory && (lowest == 0 || limit < lowest) {
				lowest = limit
			}
		}
	}
	return lowest
}

// limitFiles returns the files with memory limits of the process below one mount, which is a line of proc_pid_mountinfo(5).
func limitFiles(mount, groups string) (names []string) {
	before, after, _ := strings.Cut(mount, " - ")
	mountFields := strings.Fields(before) // ID, parent ID, device, root, mount point, ...
	fsFields := strings.Fields(after)     // type, source, options
	if len(mountFields) < 5 || len(fsFields) < 3 {
		return nil
	}
	controller, file := "", "memory.max"
	if fsFields[0] == "cgroup" && slices.Contains(strings.Split(fsFields[2], ","), "memory") {
		controller, file = "memory", "memory.limit_in_bytes"
	} else if fsFields[0] != "cgroup2" {
		return nil
	}
	// A container often has only its own group mounted. The limit at the mount point applies even if its path differs from the process's group.
	mounted, mountPoint := strings.TrimSuffix(mountFields[3], "/"), mountFields[4]
	below, inside := strings.CutPrefix(groupOf(groups, controller), mounted+"/")
	if !inside || !fs.ValidPath(below) {
		below = "."
	}
	for ; below != "."; below = path.Dir(below) {
		names = append(names, path.Join(mountPoint, below, file))
	}
	return append(names, path.Join(mountPoint, file))
}

// groupOf returns the process's group for a controller, from the lines ID:CONTROLLERS:PATH. cgroup v2 has the controller "".
func groupOf(groups, controller string) string {
	for line := range strings.SplitSeq(groups, "\n") {
		if parts := strings.SplitN(line, ":", 3); len(parts) == 3 && slices.Contains(strings.Split(parts[1], ","), controller) {
			return parts[2]
		}
	}
	return ""
}
