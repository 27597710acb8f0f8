package value

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// Extract can find fields by scanning backwards from the end of an object. The results must match the parsed object, even if
// strings contain text that looks like fields.
func TestExtractFromTheEnd(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	names := []string{"", "b", "s", "t", "t:", `u"`, `u","v`, `u\`, "v", "w\n", "z", "é"}
	values := []Value{
		Null(), Bool(true), Int(-12), Float(1e30), String(""), String(`","v":1`), String(`\`), String(":,}"), Array(Int(1)), Object(),
		Object(Member{"v", Int(7)}), Lazy(strings.Repeat("9", tailBytes)),
	}
	for range 10_000 {
		members := []Member{{"a", String(strings.Repeat("x", 2*tailBytes))}}
		var paths []Path
		for _, name := range names {
			switch r.IntN(5) {
			case 0:
				members = append(members, Member{name, values[r.IntN(len(values))]})
			case 1:
				members = append(members, Member{name, String(strings.Repeat("y", r.IntN(tailBytes)))})
			}
			if r.IntN(3) == 0 {
				paths = append(paths, Path{name, "v"}[:1+r.IntN(2)])
			}
		}
		object := Object(members...)
		text := AppendJSON(nil, object)
		for i, got := range Extract(text, paths, nil) {
			want := object
			for _, name := range paths[i] {
				want, _ = want.Get(name)
			}
			if !Identical(got, want) {
				t.Fatalf("%q of %s is %s, want %s", paths[i], text, got, want)
			}
		}
		if !Identical(LazyObject(text), object) {
			t.Fatalf("LazyObject differs for %s", text)
		}
	}
}
