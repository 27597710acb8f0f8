package node_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node"
)

// TestDiskFillsWhileJoining checks that a joining location does not hang when its disk fills up. The first start asks for a
// restart (ErrReopen), and the second reports that the copy is incomplete.
func TestDiskFillsWhileJoining(t *testing.T) {
	t.Parallel()
	s := newServed(t, 1, "fra", "syd")
	makeCollection(t, s.at("fra", "_system"), "c")
	var logWrites atomic.Int64
	full := disk.NewFault(disk.Real())
	full.Plan(func(_ int64, op disk.Op) error {
		// The first writes are the identity and the registration; the copy follows.
		if op.Kind == "write" && (!strings.HasSuffix(op.Path, ".log") || logWrites.Load() < 6) {
			if strings.HasSuffix(op.Path, ".log") {
				logWrites.Add(1)
			}
			return nil
		}
		if op.Kind == "write" {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := node.StartOnDisk(within(t), s.config("syd"), full); !errors.Is(err, node.ErrReopen) {
		t.Fatalf("joining on a disk that fills up: %v", err)
	}
	full.Plan(func(_ int64, op disk.Op) error {
		if op.Kind == "write" {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := node.StartOnDisk(within(t), s.config("syd"), full); err == nil || errors.Is(err, node.ErrReopen) || !strings.Contains(err.Error(), "no complete copy") {
		t.Fatalf("joining on a full disk: %v", err)
	}
	s.start("syd") // there is room now
	s.at("syd", "_system")
}
