package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

func machine(name string, cores, busy float64, weights ...float64) Machine {
	m := Machine{Name: name, Cores: cores, Utilization: busy}
	for i, w := range weights { // a negative weight marks a fabric that cannot be moved
		m.Fabrics = append(m.Fabrics, Fabric{fmt.Sprint(name, i), math.Abs(w), w >= 0})
	}
	return m
}

func TestPlan(t *testing.T) {
	t.Parallel()
	idle := machine("z", 4, 0.1)
	for name, c := range map[string]struct {
		machines []Machine
		want     string
	}{
		"a machine with room keeps its fabrics": {[]Machine{machine("a", 4, 0.4, 1, 1), idle}, "{[] }"},
		"one hot fabric gains nothing":          {[]Machine{machine("a", 4, 1, 100, 1), idle}, "{[] }"},
		"the least busy machine gets half":      {[]Machine{machine("a", 4, 1, 1, 1, 1, 1, 0), machine("b", 4, 0.3), idle}, "{[a0 a1] z}"},
		"others make room for a fixed fabric":   {[]Machine{machine("a", 4, 1, -3, 1), idle}, "{[a1] z}"},
		"a small machine is not overloaded":     {[]Machine{machine("a", 16, 0.8, 1, 1), idle}, "{[] }"},
		"the second busiest is helped":          {[]Machine{machine("a", 4, 1, 1), machine("b", 4, 0.9, 1, 1), idle}, "{[b0] z}"},
	} {
		if got := fmt.Sprint(Plan(c.machines)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// Under a steady load rebalancing terminates, and no move raises the highest load.
func TestRebalancingConverges(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		weights := make([]float64, 1+random.IntN(300))
		for i := range weights {
			weights[i] = 2 * random.ExpFloat64() / float64(len(weights))
		}
		fabrics, machineOf, peak := machine("f", 0, 0, weights...).Fabrics, map[string]int{}, math.Inf(1)
		for round := 0; ; round++ {
			machines, highest := []Machine{machine("0", 4, 0), machine("1", 4, 0), machine("2", 4, 0)}, 0.0
			for _, f := range fabrics {
				m := &machines[machineOf[f.ID]]
				m.Utilization, m.Fabrics = m.Utilization+f.Weight, append(m.Fabrics, f)
				highest = max(highest, m.Utilization)
			}
			if highest > peak || round > 10 {
				t.Fatalf("seed %d, round %d: the highest load goes from %v to %v", seed, round, peak, highest)
			}
			move := Plan(machines)
			if peak = highest; len(move.Fabrics) == 0 {
				break
			}
			for _, id := range move.Fabrics {
				machineOf[id] = int(move.To[0] - '0')
			}
		}
	}
}
