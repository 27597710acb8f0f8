package replication_test

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// links records which sites (simulated locations) are directly connected. If plans is nil they form a full mesh. Otherwise they
// have only planned links, over which each log is relayed along a tree.
type links struct {
	plans       *replication.Plans
	established map[[2]string]bool // by pair of site names, in both orders
}

// sparsePlans returns link plans that give even a handful of locations deep relay trees. A fabric of up to maxFullMesh locations stays a full mesh.
func sparsePlans(maxFullMesh int) *replication.Plans {
	return replication.NewPlans(plan.Shape{Mesh: maxFullMesh, Near: 1, Directions: 2, Children: 1})
}

func (w *world) linked(a, b string) bool {
	return w.links.plans == nil || w.links.established[[2]string{a, b}]
}

// placed returns c with coordinates that are derived from the location's name.
func placed(c member.Change) member.Change {
	n := 0
	for _, r := range c.Name {
		n = n*31 + int(r)
	}
	c.Latitude, c.Longitude = float64(n*37%120-60), float64(n*101%360-180)
	return c
}

// dialAll establishes the planned links of all running locations. Links are never removed.
func (w *world) dialAll() {
	if w.links.plans == nil {
		return
	}
	for _, s := range w.sites {
		if !s.gone {
			w.dial(s, s.fake.durable.members)
		}
	}
}

// dial establishes the links that are planned for s under the membership table t.
func (w *world) dial(s *site, t member.Table) {
	if w.links.plans == nil || t.IsZero() {
		return
	}
	for _, o := range w.links.plans.Of(t).Links(s.fake.self) {
		for _, p := range w.sites {
			if p.fake.self != o || w.linked(s.name, p.name) {
				continue
			}
			w.links.established[[2]string{s.name, p.name}], w.links.established[[2]string{p.name, s.name}] = true, true
			if s.machine != nil && !p.gone && !w.cut[[2]string{s.name, p.name}] {
				w.link(s, p, true)
			}
		}
	}
}

// TestEntriesGoDownTheTrees checks that entries are relayed to all locations, with few pulls and duplicates, when most pairs have no direct link.
func TestEntriesGoDownTheTrees(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, 1, network{delay: 20}, sparsePlans(0), "a", "b", "c", "d", "e", "f", "g")
	w.quiesce()
	before := map[string]replication.Counters{}
	for _, s := range w.sites {
		before[s.name] = s.machine.Status().Counters
	}
	for range 400 {
		for _, s := range w.sites {
			w.commit(s, 100)
		}
		w.step(5)
	}
	w.quiesce()
	var relayed, pulls, repeats, received uint64
	for _, s := range w.sites {
		now, was := s.machine.Status().Counters, before[s.name]
		relayed, pulls = relayed+now.Relayed-was.Relayed, pulls+now.PullsSent-was.PullsSent
		repeats, received = repeats+now.Repeats-was.Repeats, received+now.EntriesReceived-was.EntriesReceived
	}
	// An entry can arrive over a shorter path than an entry that it depends on, which the receiver then pulls.
	if relayed == 0 || 20*pulls > relayed || 10*repeats > relayed || received != 400*7*6 {
		t.Errorf("%d batches relayed, %d pulls, %d repeats, %d entries received; want many, few, few, %d", relayed, pulls, repeats, received, 400*7*6)
	}
}

// TestRandomSchedulesOverFewLinks is TestRandomSchedules with planned links. Half of the fabrics start as full meshes, and
// become full meshes again when members leave.
func TestRandomSchedulesOverFewLinks(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	seeds := testsize.Of(12, 24)
	if n, err := strconv.Atoi(os.Getenv("SELVEDGE_REPLICATION_SEEDS")); err == nil {
		seeds = n
	}
	var mu sync.Mutex
	var total coverage
	t.Run("seeds", func(t *testing.T) {
		for seed := range seeds {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				c := randomSchedule(t, int64(seed), sparsePlans(seed%2*4))
				mu.Lock()
				defer mu.Unlock()
				total.add(c)
			})
		}
	})
	if !t.Failed() && (total.pulls == 0 || total.repeats == 0 || total.snapshots == 0 || total.ends == 0 || total.rejected == 0 || total.met == 0 || total.relayed == 0) {
		t.Fatalf("the schedules did not cover every code path: %+v", total)
	}
	t.Logf("%+v", total)
}
