package layouts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const progressSeeds = 25

// seedRun passes a program from the plain fabric to the layouts.
type seedRun struct {
	*program
	areas    []string
	recorded chan struct{} // closed when the steps have the answers of the plain fabric, and isValid is set
	isValid  bool
}

// playAll plays the seeds in order. A layout waits only for the plain fabric, which runs ahead.
func (s *site) playAll(t *testing.T, runs []*seedRun) {
	began, count, explained := time.Now(), 0, map[string]bool{}
	for i, r := range runs {
		var found []difference
		if s.name == plainLayout().name {
			found = r.record(t, s)
		} else if <-r.recorded; r.isValid {
			found = s.play(r.program)
		}
		for _, d := range found {
			text := fmt.Sprintf("seed %d, layout %s, step %d (%s) differs", r.seed, d.layout, d.index, d.step.kind())
			if !explained[d.step.kind()] {
				text += fmt.Sprintf("\n%s\nreplay: go test ./apptest/layouts -run SameAnswers -steps -seeds 1 -seed %d -edition %d -layouts %s -areas '%s'",
					d.detail, r.seed, s.edition, d.layout, strings.Join(r.areas, ","))
			}
			explained[d.step.kind()] = true
			t.Error(text)
		}
		if count += len(found); (i+1)%progressSeeds == 0 || i+1 == len(runs) {
			t.Logf("%s: %d of %d seeds in %.0f s, %d differences", s.name, i+1, len(runs), time.Since(began).Seconds(), count)
		}
	}
}

func (r *seedRun) record(t *testing.T, plain *site) []difference {
	defer close(r.recorded)
	found := plain.play(r.program)
	if r.isValid = found == nil; *showSteps {
		for i, st := range r.steps {
			t.Logf("step %d (%s) at entrance %d: %s\n--> %s", i, st.kind(), st.at, st.request, st.want)
		}
	}
	return found
}

// timing is the total time of the steps of one kind.
type timing struct {
	steps int
	total time.Duration
}

// logSlowSteps prints the kinds of steps on which each layout has spent the most time.
func logSlowSteps(t *testing.T, sites []*site) {
	const shown = 5
	for _, s := range sites {
		kinds := slices.SortedFunc(maps.Keys(s.timings), func(a, b string) int { return cmp.Compare(s.timings[b].total, s.timings[a].total) })
		var text strings.Builder
		for _, kind := range kinds[:min(shown, len(kinds))] {
			fmt.Fprintf(&text, "\n%6.1f s in %4d of %s", s.timings[kind].total.Seconds(), s.timings[kind].steps, kind)
		}
		t.Logf("slowest steps of %s:%s", s.name, &text)
	}
}
