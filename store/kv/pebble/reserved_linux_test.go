package pebble

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
)

func TestDiskBytesIncludePreallocatedLogs(t *testing.T) {
	t.Parallel()
	const memtable = 16 << 20
	dir := t.TempDir()
	db, err := Open(dir, Options{MemtableBytes: memtable})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for round := range 3 { // each flush starts a new WAL file
		if err := db.db.Flush(); err != nil {
			t.Fatal(err)
		}
		if err := db.db.Set(fmt.Append(nil, round), nil, nil); err != nil {
			t.Fatal(err)
		}
		names, _ := filepath.Glob(filepath.Join(dir, "*"))
		var allocated int64
		for _, name := range names {
			var info syscall.Stat_t
			if syscall.Stat(name, &info) == nil {
				allocated += info.Blocks * 512
			}
		}
		if got := db.Metrics().DiskBytes; max(got-allocated, allocated-got) > memtable/4 {
			t.Errorf("round %d: the store reports %d bytes, and takes %d", round, got, allocated)
		}
	}
}
