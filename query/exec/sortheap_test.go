package exec_test

import (
	"os"
	osexec "os/exec"
	"runtime"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/query/exec"
)

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool survives one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Parallel tests share the heap, so the test runs itself as a child.
func TestSortCountsItsHeap(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it measures memory on large inputs")
	const isChild = "SORT_HEAP_CHILD"
	if os.Getenv(isChild) == "" {
		child := osexec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), isChild+"=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	s := people{snapshot(t, documents(t, 1)), 15_000}
	const largePart = "FOR i IN 1..40 LET x = NOOPT([SUBSTRING(CONCAT(i, REPEAT('x', 500000)), 0, 70000)]) SORT i LIMIT 50 RETURN x"
	for _, text := range []string{
		"FOR p IN c SORT p.team, p.email RETURN p",
		"FOR p IN c SORT p.email RETURN p._key",
		"FOR p IN c LET x = NOOPT({e: NOOPT(p).email, t: [p.team]}) SORT p.email RETURN x",
		"FOR p IN c SORT p.email LIMIT 5000 RETURN p",
		"FOR p IN c SORT p.email LIMIT 10000 RETURN p._key",
		"FOR p IN c LET x = NOOPT({e: NOOPT(p).email, t: [p.team]}) SORT p.email LIMIT 10000 RETURN x",
		largePart,
	} {
		p, before := compiled(t, s, text, false), liveHeap()
		r := p.Start(exec.Config{Snapshot: s, Memory: 256 << 20})
		if _, _, err := r.Values(t.Context(), 1); err != nil { // the sort now holds all rows
			t.Fatal(err)
		}
		const buffers = 1 << 20 // of the other operators
		heap, counted := liveHeap()-before, r.Stats().PeakMemory
		if t.Logf("%s: %d bytes are counted, and %d in use", text, counted, heap); heap > counted*5/4+buffers || heap < counted/2 {
			t.Error("they differ too much")
		}
		r.Close()
	}
}
