package lint

import (
	"fmt"
	"strings"
	"testing"
)

func TestStructureLimits(t *testing.T) {
	t.Parallel()
	functions := "type Core struct{}\n" + strings.Repeat("func F(n int, c *Core) {}\n", maxFabricFunctions)
	for _, c := range []struct{ name, path, source, want string }{
		{"goroutine in api", "api/x.go", "func f() { go f() }", "goroutines api/x.go has 1"},
		{"wait group in api", "api/x.go", "func f() { wg.Go(f) }", "goroutines api/x.go has 1"},
		{"goroutine of a bulk request", "api/bulkchunks.go", "func f() { go f() }", ""},
		{"goroutine above api", "api/functions/x.go", "func f() { go f() }", "goroutines api/functions/x.go has 1"},
		{"goroutine below api", "api/audit/x.go", "func f() { go f() }", ""},
		{"functions of fabric", "fabric/x.go", functions + "func f(*Core) {}", ""},
		{"too many functions of fabric", "fabric/x.go", functions + "func G(*Tx) {}", "exported-functions fabric has 11"},
	} {
		tree := treeOf(t, map[string]string{c.path: "package x\n" + c.source + "\n"})
		got := checkSizes(tree)
		if (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: %v, want %q", c.name, got, c.want)
		}
	}
}
