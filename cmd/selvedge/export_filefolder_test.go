package main

import (
	"fmt"
	"runtime"
	"testing"
)

// It measures the heap, so it is not parallel.
func TestExportKeepsNoMemoryForEachFile(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // for the spool
	e, err := (&app{}).newFileExport(&exportFlags{files: fileFolderFlags{folder: t.TempDir()}}, false)
	if err != nil {
		t.Fatal(err)
	}
	defer e.close()
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	const count = 20_000
	before := heap()
	for i := range count {
		e.add(fmt.Appendf(nil, `{"_key":"%d","_files":{"a":{"id":"file-%032x","size":1,"type":"a/b","sha256":"%064x"}}}`, i, i, i))
	}
	if grown := heap() - before; grown > 1<<20 || e.count != count {
		t.Errorf("%d files take %d bytes", e.count, grown)
	}
}
