package lint

import (
	"fmt"
	"strings"
	"testing"
)

func TestStructureLimits(t *testing.T) {
	t.Parallel()
	typeAtLimit := "type t struct{ a, b int }\n" + strings.Repeat("func (*t) m() {}\n", maxMethods)
	functions := "type Core struct{}\n" + strings.Repeat("func F(n int, c *Core) {}\n", maxFabricFunctions)
	for _, c := range []struct{ name, path, source, ratchet, want string }{
		{"at the limit", "store/x.go", typeAtLimit, "", ""},
		{"unexported type", "store/x.go", typeAtLimit + "func (t) n() {}", "", "type store:t has 41"},
		{"function", "store/x.go", typeAtLimit + "func f(x *t) {}", "", "type store:t has 41"},
		{"function after a context", "store/x.go", typeAtLimit + "func f(ctx context.Context, x *t) {}", "", "type store:t has 41"},
		{"second parameter", "store/x.go", typeAtLimit + "func f(n int, x *t) {}", "", ""},
		{"wrapper", "store/x.go", typeAtLimit + "type w struct{ x *t }\nfunc (w) n() {}", "", "type store:t has 41"},
		{"defined type", "store/x.go", typeAtLimit + "type w t\nfunc (w) n() {}", "", "type store:t has 41"},
		{"type with state of its own", "store/x.go", typeAtLimit + "type w struct{ x *t; n int }\nfunc (w) m() {}", "", ""},
		{"cycle of wrappers", "store/x.go", "type a struct{ *b }\ntype b struct{ *a }\nfunc (a) m() {}", "", ""},
		{"ratchet", "store/x.go", typeAtLimit + "func f(*t) {}\nfunc g(*t) {}", "type store:t 41", "grew from 41 to 42"},
		{"count below its ratchet", "store/x.go", typeAtLimit, "type store:t 50", ""},
		{"goroutine in api", "api/x.go", "func f() { go f() }", "", "goroutines api/x.go has 1"},
		{"wait group in api", "api/x.go", "func f() { wg.Go(f) }", "", "goroutines api/x.go has 1"},
		{"goroutine of a bulk request", "api/bulkchunks.go", "func f() { go f() }", "", ""},
		{"goroutine above api", "api/functions/x.go", "func f() { go f() }", "", "goroutines api/functions/x.go has 1"},
		{"goroutine below api", "api/audit/x.go", "func f() { go f() }", "", ""},
		{"lines of api", "api/x.go", strings.Repeat("//\n", maxAPILines), "", "package api has"},
		{"functions of fabric", "fabric/x.go", functions + "func f(*Core) {}", "", ""},
		{"too many functions of fabric", "fabric/x.go", functions + "func G(*Tx) {}", "", "exported-functions fabric has 11"},
	} {
		tree := treeOf(t, map[string]string{c.path: "package x\n" + c.source + "\n"})
		tree.Ratchet = c.ratchet
		got := checkSizes(tree)
		if (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%s: %v, want %q", c.name, got, c.want)
		}
	}
}
