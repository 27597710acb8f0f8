package policy

import (
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestIntersect(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ a, b, member, want string }{
		{`{"fabric":["admin"]}`, `{"collections":{"o":["read"]}}`, "collections", `{"*":[],"o":["read"]}`},
		{`{"fabric":["read"],"collections":{"o":[]}}`, `{"fabric":["read","write"]}`, "collections", `{"*":["read"],"o":[]}`},
		{`{"rows":{"o":"d.a == 1"}}`, `{}`, "collections", `{"*":[],"o":[]}`},
		{`{"fabric":["read"]}`, `{"collections":{"_graphs":["read"]}}`, "collections", `{"*":[],"_graphs":[]}`},
		{`{"fabric":["read"]}`, `{"workers":{"w":["run","write"]}}`, "workers", `{"*":[],"w":["run"]}`},
		{`{"rows":{"*":"d.a == 1 // x"}}`, `{"rows":{"o":"d.b == 2"}}`, "rows", `{"*":"(d.a == 1 // x\n)","o":"(d.a == 1 // x\n) AND (d.b == 2)"}`},
		{`{"fields":{"o":{"hide":["a"],"change":["b","c"]}}}`, `{"fields":{"o":{"hide":["c"],"change":["a","b.x"]}}}`, "fields", `{"o":{"change":["b.x"],"hide":["a","c"]}}`},
		{`{"fields":{"o":{"change":["a"]}}}`, `{"fields":{"o":{"change":["b"]}}}`, "fields", `{"o":{"change":[]}}`},
		{`{"rows":{"*":"d.a"},"collections":{"s":["read"]}}`, `{"rows":{"*":"d.b"}}`, "rows", `{"*":"(d.a) AND (d.b)"}`},
		{`{"fields":{"*":{"hide":["a"]}}}`, `{"collections":{"s":["read"]}}`, "fields", `{"*":{"hide":["a"]}}`},
		{`{"collections":{"*":["read"],"o":[]}}`, `{"collections":{"*":["read"],"c8globals.o":["read"]}}`, "collections", `{"*":["read"],"c8globals.o":[],"o":[]}`},
		{`{"rows":{"o":"d.a"}}`, `{"collections":{"c8globals.o":["read"]}}`, "rows", `{"c8globals.o":"(d.a)","o":"(d.a)"}`},
		{`{"topics":{"a":["publish","subscribe"],"b":["publish"]}}`, `{"topics":{"a":["publish"]}}`, "topics", `{"a":["publish"]}`},
		{`{"operations":{"deny":["x"]}}`, `{"operations":{"deny":["y"]}}`, "operations", `{"deny":["x","y"]}`},
		{`{"fabric":["read"],"memberships":{"t":{"collection":"m","where":{"user":"@user"},"select":"t"}}}`, `{"fabric":["read"]}`, "fabric", `null`},
	} {
		a, errA := ParseRole(value.Lazy(c.a))
		b, errB := ParseRole(value.Lazy(c.b))
		if errA != nil || errB != nil {
			t.Fatal(errA, errB)
		}
		for _, versions := range [][]Role{{a, b}, {b, a}} {
			if got, _ := Intersect(versions).Get(c.member); got.String() != c.want {
				t.Errorf("%s and %s: %s is %s, want %s", c.a, c.b, c.member, got, c.want)
			}
		}
	}
}
