package cover

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func ignoreProgress(int, float64) error { return nil }

// randomProblem returns a small weighted maximum coverage problem. Its sets are either intervals on a line or random subsets.
func randomProblem(r *rand.Rand) Problem {
	points, sets := 1+r.IntN(90), 1+r.IntN(10)
	p := Problem{Budget: 1 + r.IntN(5)}
	for range points {
		p.Weights = append(p.Weights, float64(r.IntN(20)))
	}
	useIntervals := r.IntN(2) == 0
	for range sets {
		set := NewSet(points)
		center, reach := r.IntN(points), r.IntN(points/3+1)
		for point := range points {
			if useIntervals && max(point-center, center-point) <= reach || !useIntervals && r.IntN(4) == 0 {
				set.Add(point)
			}
		}
		p.Sets = append(p.Sets, set)
	}
	if r.IntN(3) == 0 {
		p.Keep = []int{r.IntN(sets)}
	}
	return p
}

// coveredWeight sums the weights of the points in the chosen sets, independently of the solver.
func coveredWeight(p Problem, chosen []int) (weight float64) {
	for point, w := range p.Weights {
		if slices.ContainsFunc(chosen, func(set int) bool { return p.Sets[set].Has(point) }) {
			weight += w
		}
	}
	return weight
}

// optimalWeight finds the highest weight that can be covered, by brute force.
func optimalWeight(p Problem) (weight float64) {
	for choice := range 1 << len(p.Sets) {
		var chosen []int
		for set := range p.Sets {
			if choice>>set&1 == 1 {
				chosen = append(chosen, set)
			}
		}
		if len(chosen) <= p.Budget && !slices.ContainsFunc(p.Keep, func(set int) bool { return !slices.Contains(chosen, set) }) {
			weight = max(weight, coveredWeight(p, chosen))
		}
	}
	return weight
}

// TestChooseIsNearOptimal compares the result of Choose with the brute-force optimum.
func TestChooseIsNearOptimal(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	const problems = 3000
	missed := 0
	for n := range problems {
		p := randomProblem(r)
		c, err := Choose(p, ignoreProgress)
		if err != nil {
			t.Fatal(err)
		}
		have, want := coveredWeight(p, c.Chosen), optimalWeight(p)
		switch {
		case math.Abs(have-c.Weight) > 1e-9:
			t.Fatalf("problem %d: reported weight %v, actual weight %v", n, c.Weight, have)
		case len(c.Chosen) > p.Budget || !slices.Equal(c.Chosen[:len(p.Keep)], p.Keep):
			t.Fatalf("problem %d: chose %v of at most %d, with %v to keep", n, c.Chosen, p.Budget, p.Keep)
		case have > want || have < 0.8*want:
			t.Fatalf("problem %d: found %v, best is %v", n, have, want)
		case have < want:
			missed++
		}
		checkLocalOptimum(t, c)
	}
	t.Logf("%d of %d were not the best", missed, problems)
	if missed > problems/50 {
		t.Errorf("%d of %d choices were not the best, want 2 %% at most", missed, problems)
	}
}

// checkLocalOptimum fails if adding a set within the budget or swapping one would cover more weight, or if a chosen set is
// redundant. It also checks BestAddition and UniquePoints.
func checkLocalOptimum(t *testing.T, c *Choice) {
	t.Helper()
	next, gain := c.BestAddition()
	for set := range c.Sets {
		more := coveredWeight(c.Problem, append(slices.Clone(c.Chosen), set)) - c.Weight
		if more > gain || set == next && more != gain {
			t.Fatalf("set %d would add %v; Next says that %d adds %v", set, more, next, gain)
		}
	}
	if next >= 0 && len(c.Chosen) < c.Budget {
		t.Fatalf("there is room for set %d, which adds %v", next, gain)
	}
	for at := len(c.Keep); at < len(c.Chosen); at++ {
		rest := slices.Delete(slices.Clone(c.Chosen), at, at+1)
		without, alone := coveredWeight(c.Problem, rest), 0.0
		sole := c.UniquePoints(c.Chosen[at])
		for point, w := range c.Weights {
			if sole.Has(point) {
				alone += w
			}
		}
		if without == c.Weight || alone != c.Weight-without {
			t.Fatalf("without set %d the covered weight is %v of %v, and only that set covers %v", c.Chosen[at], without, c.Weight, alone)
		}
		for set := range c.Sets {
			if coveredWeight(c.Problem, append(rest, set)) > c.Weight {
				t.Fatalf("set %d in place of %d adds weight", set, c.Chosen[at])
			}
		}
	}
}

// The greedy step picks the middle set first, which leaves one outer point uncovered. The swap step must correct that.
func TestSwapCorrectsGreedyChoice(t *testing.T) {
	t.Parallel()
	p := Problem{Weights: []float64{2, 3, 3, 2}, Budget: 2}
	for _, points := range [][]int{{1, 2}, {0, 1}, {2, 3}} {
		set := NewSet(4)
		for _, point := range points {
			set.Add(point)
		}
		p.Sets = append(p.Sets, set)
	}
	c, err := Choose(p, ignoreProgress)
	if err != nil || c.Weight != 10 {
		t.Errorf("%v: weight %v, want 10 (%v)", c.Chosen, c.Weight, err)
	}
}

func TestChooseStopsOnErrorOrEmptyProblem(t *testing.T) {
	t.Parallel()
	stop := errors.New("stop")
	set := NewSet(1)
	set.Add(0)
	if _, err := Choose(Problem{Weights: []float64{1}, Sets: []Set{set}, Budget: 1}, func(int, float64) error { return stop }); !errors.Is(err, stop) {
		t.Error(err)
	}
	if c, err := Choose(Problem{Budget: 3}, ignoreProgress); err != nil || len(c.Chosen) > 0 {
		t.Errorf("empty problem: %v, %v", c, err)
	}
}
