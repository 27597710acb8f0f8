package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// withShards returns a set whose disk has 1,000 bytes.
func withShards(name string, sizes ...int64) Set {
	s := Set{Name: name, FreeBytes: 1000, DiskBytes: 1000, Cores: 1}
	for i, bytes := range sizes {
		s.Scopes = append(s.Scopes, Scope{ID: fmt.Sprint(name, i), Parent: "shop", Bytes: bytes, Weight: 1, Movable: true})
		s.FreeBytes -= bytes
	}
	return s
}

func TestPlanSets(t *testing.T) {
	t.Parallel()
	addParent := func(a, b *Set) { a.Scopes, b.FreeBytes = append(a.Scopes, Scope{ID: "shop", Bytes: 100}), 350 }
	for name, c := range map[string]struct {
		a, b   []int64
		change func(a, b *Set)
		want   string
	}{
		"a new set":          {a: []int64{100, 100, 100, 100}, want: "[disk disk]"},
		"small shards":       {a: []int64{0, 1, 0, 1}, want: "[shards shards]"},
		"less than a fifth":  {a: []int64{200, 200, 30}, b: []int64{200, 160}, want: "[]"},
		"one large scope":    {a: []int64{700}, want: "[]"},
		"no room for parent": {a: []int64{100, 100}, change: addParent, want: "[]"},
		"parent is there":    {a: []int64{100, 100}, change: func(a, b *Set) { addParent(a, b); b.Passive = []string{"shop"} }, want: "[disk]"},
		"in use":             {a: []int64{100, 100}, change: func(a, _ *Set) { a.Scopes[0].Movable, a.Scopes[1].Movable = false, false }, want: "[]"},
		"busy":               {a: []int64{0, 0}, b: []int64{0}, change: func(a, _ *Set) { a.Utilization = 0.9 }, want: "[processor]"},
		"draining":           {a: []int64{1, 100}, b: []int64{500}, change: func(a, _ *Set) { a.Draining = true }, want: "[drain drain]"},
		"target is draining": {a: []int64{100, 100}, change: func(_, b *Set) { b.Draining = true }, want: "[]"},
		"target is down":     {a: []int64{100, 100}, change: func(_, b *Set) { b.DiskBytes = 0 }, want: "[]"},
	} {
		a, b := withShards("a", c.a...), withShards("b", c.b...)
		if c.change != nil {
			c.change(&a, &b)
		}
		var got []Reason
		for _, m := range PlanSets([]Set{a, b}) {
			got = append(got, m.Reason)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}

func TestSixteenthSetGetsItsShare(t *testing.T) {
	t.Parallel()
	sets := []Set{withShards("new")}
	for i := range 15 {
		sets = append(sets, withShards(fmt.Sprint(i, "-"), slices.Repeat([]int64{5}, 67)...))
	}
	if moves := PlanSets(sets); len(moves) < 50 || len(moves) > 63 || slices.ContainsFunc(moves, func(m SetMove) bool { return m.To != "new" }) {
		t.Fatal(len(moves), moves)
	}
}

func TestImbalanceMustLast(t *testing.T) {
	t.Parallel()
	var since Imbalance
	for minute := range time.Duration(20) {
		sets := []Set{withShards("a", 100, 100), withShards("b")}
		if minute == 5 {
			sets[1] = withShards("b", 200)
		}
		var next *SetMove
		if next, since = NextMove(sets, since, minute, 10); (next != nil) != (minute >= 16) {
			t.Errorf("minute %d: %v", minute, next)
		}
	}
}

func TestSetsConvergeWithoutCycles(t *testing.T) {
	t.Parallel()
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		empty, scopes := make([]Set, 2+random.IntN(5)), make([]Scope, 1+random.IntN(40))
		index, setOf := map[string]int{}, map[string]int{}
		for i := range empty {
			size := 1e6 * (1 + random.Int64N(3))
			empty[i] = Set{Name: fmt.Sprint(i), FreeBytes: size, DiskBytes: size, Cores: float64(2 + random.IntN(4)), Draining: random.IntN(8) == 0}
			index[empty[i].Name] = i
		}
		for i := range scopes {
			scopes[i] = Scope{fmt.Sprint(i), []string{"", "x", "y"}[random.IntN(3)], random.Int64N(1 << random.IntN(20)), random.Float64() * random.Float64(), random.IntN(10) > 0}
			setOf[scopes[i].ID] = random.IntN(1 + random.IntN(len(empty)))
		}
		for seen := map[string]bool{}; ; {
			if seen[fmt.Sprint(setOf)] || len(seen) > 2*len(scopes) {
				t.Fatalf("seed %d: no end after %d moves", seed, len(seen))
			}
			seen[fmt.Sprint(setOf)] = true
			sets := slices.Clone(empty)
			for _, scope := range scopes {
				s := &sets[setOf[scope.ID]]
				s.Scopes, s.FreeBytes, s.Utilization = append(s.Scopes, scope), s.FreeBytes-scope.Bytes, s.Utilization+scope.Weight/s.Cores
			}
			m, _ := NextMove(sets, nil, 0, 0)
			if m == nil {
				break
			}
			if to := sets[index[m.To]]; !m.Movable || to.Draining || to.FreeBytes-m.Bytes < to.DiskBytes/5 {
				t.Fatalf("seed %d: %+v", seed, m)
			}
			setOf[m.ID] = index[m.To]
		}
	}
}
