package fabric_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

// Change feeds include the previous document for recent local and remote changes. These before-images are kept only in memory;
// Recalls reports whether they are available.
func TestFeedsIncludeBeforeImages(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 9, 2)
	p.all[0].must(write(t, fabric.Insert, "docs", "k", `{"of":"ann"}`))
	p.all[0].must(write(t, fabric.Update, "docs", "k", `{"of":"bob"}`))
	p.all[0].must(write(t, fabric.Remove, "docs", "k", ""))
	p.all[0].must(write(t, fabric.Insert, "docs", "l", `{"of":"cid"}`))
	p.all[0].do(func() error { _, err := p.all[0].core.Truncate("docs", p.all[0].wall); return err })
	exchange(p.all)
	want := []string{"write: ", `write: {"of":"ann"}`, `remove: {"of":"bob"}`, "write: ", `remove: {"of":"cid"}`}
	for _, r := range p.all {
		var before []string
		for _, m := range ready(t, r.feed("start", "docs")) {
			for _, ch := range m.Changes {
				if ch.Before == nil {
					t.Errorf("%s: %s %s has no before-image", r.name, ch.Type, ch.Key)
				}
				before = append(before, ch.Type+": "+string(ch.Before))
			}
		}
		if !slices.Equal(before, want) {
			t.Errorf("%s: %q, want %q", r.name, before, want)
		}
		all := func(string) bool { return true }
		if known, err := r.feed("start", "docs").Recalls(all); !known || err != nil {
			t.Errorf("%s: recent before-images are missing: %v", r.name, err)
		}
		r.crash()
		if known, err := r.feed("start", "docs").Recalls(all); known || err != nil {
			t.Errorf("%s: before-images are reported as available after a crash: %v", r.name, err)
		}
		if known, err := r.feed("start", "docs").Recalls(func(string) bool { return false }); !known || err != nil {
			t.Errorf("%s: Recalls fails although no collection needs before-images: %v", r.name, err)
		}
	}
}
