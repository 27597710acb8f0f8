package flow_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// FuzzPayloads compares what a program reads from a message with what value.Parse finds in it.
func FuzzPayloads(f *testing.F) {
	for _, member := range []string{`1`, `-0.50`, `01`, `1.`, `-`, `1e3`, `"é"`, `"\n"`, "\"\xff\"", "\"\t\"", `tru`, `null `, `[1]`, `1,`, `1,"x":2`, `1,"a":1,"a":2`, `1} {`, `true, "y" : ""`} {
		f.Add(` {"x":` + member + `}`)
	}
	plan := compile(f, "CREATE STREAM s (x OBJECT); INSERT INTO o SELECT x FROM s;")
	f.Fuzz(func(t *testing.T, payload string) {
		var want []string
		if doc, err := value.Parse([]byte(payload), value.DefaultLimits); err == nil && doc.Kind() == value.KindObject {
			x, _ := doc.Get("x")
			want = append(want, `o{"x":`+x.String()+`}`)
		}
		if rows, _ := runStep(plan.New(), 0, event(1, payload)); !slices.Equal(rows, want) {
			t.Errorf("%q, want %q", rows, want)
		}
	})
}
