package node

import (
	"os"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/directory"
)

// testDisk is the machine's disk, or the one that a durability test asks for with a hidden setting.
func testDisk() disk.FS {
	kind, sign, _ := strings.Cut(os.Getenv("SELVEDGE_TEST_DISK"), "=")
	switch kind {
	case "full": // while there is a file of that name
		return disk.NewFull(disk.Real(), sign)
	case "limited": // BYTES:FOLDER
		size, folder, _ := strings.Cut(sign, ":")
		bytes, _ := strconv.ParseInt(size, 10, 64) // a wrong size gives a full disk
		return disk.NewLimited(disk.Real(), folder, bytes)
	case "strict":
		return disk.NewStrict(disk.Real())
	case "nosync":
		return disk.NewDeaf(disk.NewStrict(disk.Real()))
	case "slack":
		return disk.NewSlack(disk.NewStrict(disk.Real()), 16)
	}
	return disk.Real()
}

// testDiskKind returns the kind of disk that the hidden setting asks for, or "". It omits the path, because anybody may read the health.
func testDiskKind() string {
	switch kind, _, _ := strings.Cut(os.Getenv("SELVEDGE_TEST_DISK"), "="); kind {
	case "full", "limited", "strict", "nosync", "slack":
		return kind
	}
	return ""
}

func (n *Node) warnOfTestDisk() {
	if kind := testDiskKind(); kind != "" {
		n.log.Warn("SELVEDGE_TEST_DISK simulates disk faults, and can lose acknowledged writes: unset it outside tests", "kind", kind)
	}
}

// pauseIfAsked lets a test kill a process at a step of a move. If the folder of a hidden setting has a file with the name of the step,
// it renames the file to "paused", and waits until the test removes it.
func pauseIfAsked(n *Node, step string) {
	folder, fs := os.Getenv("SELVEDGE_TEST_MOVE"), disk.Real()
	paused := folder != "" && fs.Rename(fs.PathJoin(folder, step), fs.PathJoin(folder, "paused")) == nil
	for paused && env.Sleep(n.ctx, n.env.Clock, directory.CopyPollInterval) == nil {
		paused, _ = disk.Exists(fs, fs.PathJoin(folder, "paused"))
	}
}
