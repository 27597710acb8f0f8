package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// TestFrontier checks that Frontier reduces a version vector to its causally latest entries. Each location writes after
// applying all earlier writes, so the last write implies the others.
func TestFrontier(t *testing.T) {
	t.Parallel()
	p := newPlanet(t, 1, 5)
	write := func(r *replica, key string) { r.write(fabric.NewWrite(fabric.Upsert, "docs", key, value.Object())) }
	for i, r := range p.all {
		for _, earlier := range p.all[:i] {
			r.pull(p.all[i-1], earlier.self, 100)
		}
		write(r, r.name)
	}
	last, first := p.all[4], p.all[0]
	seen := last.core.Progress(last.wall).Vector
	if got := last.core.Frontier(seen); len(seen) != 5 || len(got) != 1 || got[0] != (clock.Row{Origin: last.self, Time: seen.At(last.self)}) {
		t.Errorf("%s, shortened: %s; want the last write alone", seen, got)
	}
	write(first, "later")
	last.pull(first, first.self, 100)
	all := last.core.Progress(last.wall).Vector
	if got := last.core.Frontier(seen); len(got) != 2 || got.At(first.self) != all.At(first.self) || got.At(last.self) != all.At(last.self) {
		t.Errorf("%s, shortened: %s; want the two writes of which neither had seen the other", all, got)
	}
	if got := first.core.Frontier(all); !got.Equal(all) {
		t.Errorf("%s, shortened at a replica that lacks some entries: %s", all, got)
	}
}
