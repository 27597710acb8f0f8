package exec_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/query/exec"
	"github.com/selvedge-db/selvedge/query/querytest/memory"
	"github.com/selvedge-db/selvedge/rows"
)

func TestFulltextInLoopReleasesMemory(t *testing.T) {
	t.Parallel()
	s := snapshot(t, documents(t, 100, &rows.Index{Name: "x", Type: rows.Fulltext, Fields: memory.Fields("b"), MinLength: 2}))
	p := compiled(t, s, `FOR i IN 1..500 RETURN (FOR d IN FULLTEXT(c, "b", "prefix:b") FILTER d.n + i == i RETURN d.n)`, false)
	if got := all(t, p, exec.Config{Snapshot: s, Memory: 512 << 10}); len(got) != 500 {
		t.Errorf("%d rows, want 500", len(got))
	}
}
