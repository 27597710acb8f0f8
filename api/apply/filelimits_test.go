package apply

import "testing"

func TestFileLimitsAreAppliedAndPulled(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, limits := range []string{`{"maxSize":1000,"types":["image/*"]}`, `{"maxSize":5}`,
		`{"maxSize":5,"public":{"maxAge":0,"names":["a*"],"originals":true,"sizes":{"s":{"fit":"cover","height":2,"width":1}}}}`, `{"public":{"originals":true}}`, `{}`} {
		r := w.declare(`{"collections":{"a":{"files":` + limits + `},"b":{"type":"keyvalue","blobs":true}}}`)
		_, err := w.apply(r)
		w.must(err)
		w.wantUnchanged(r)
		if got := w.pull().Collections; valueOf(got["a"].Files).String() != limits || !got["b"].Blobs {
			t.Errorf("pulled %s, want %s", valueOf(got), limits)
		}
	}
}
