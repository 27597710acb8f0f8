package pipeline

import "testing"

func TestAnnotationMakesAnInputLocal(t *testing.T) {
	t.Parallel()
	for _, declaration := range []string{
		"CREATE STREAM s WITH (stream = 'x') (v LONG);",
		"CREATE SOURCE s WITH (type = 'stream', stream.list = 'x') (v LONG);",
		"@source(type = 'c8streams', stream.list = 'x') DEFINE STREAM s (v LONG);",
	} {
		text := Additions{ReferenceRules: true, Local: []string{"x"}}.AddTo(declaration + " FROM s SELECT v INSERT INTO o;")
		if p, err := Read(text); err != nil || p.Placement != Everywhere {
			t.Errorf("%s: %v", declaration, err)
		}
	}
}
