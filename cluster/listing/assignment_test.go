package listing

import (
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestStoredAssignment(t *testing.T) {
	t.Parallel()
	const sample = `{"sets":{"fra":"b 12 1f"}}`
	want := Assignment{Set: "b", Epoch: 12, Self: 0x1f}
	if got := want.Patch("fra").String(); got != sample {
		t.Errorf("written as %s", got)
	}
	l := regionWith(t, value.Lazy([]byte(sample)), Assignment{Set: "c"}.Patch("syd"))
	for location, want := range map[string]Assignment{"fra": want, "syd": {Set: "c"}, "nyc": {}} {
		if got := l.AssignmentAt(location); got != want {
			t.Errorf("%s: %+v, want %+v", location, got, want)
		}
	}
}
