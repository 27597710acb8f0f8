package clocktest

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestMain(m *testing.M) { testnet.Main(m) }

const (
	ahead  = 3 * time.Hour
	behind = -3 * time.Hour
)

// phase is a state of the location syd. Each workload runs once in it.
type phase struct {
	offset time.Duration // of its clock from the true time
	cut    bool          // from the other locations
	crash  bool          // it is killed, and starts with this clock
	told   string        // what the operator reads in the health page and the events
	served string        // what the events say about the phase before
}

// fault is a sequence of phases. Before and after them, all locations are connected and have the true time.
type fault struct {
	name   string
	phases []phase
	set    bool // syd is a replica set, and only its first machine has the wrong clock
	stalls bool // the writes of syd take hours to arrive, so the test does not wait for them
}

var faults = []fault{
	{name: "starts ahead", phases: []phase{{offset: ahead, crash: true, told: "ahead of the others"}}},
	{name: "starts behind", phases: []phase{{offset: behind, crash: true, told: "behind the others"}}},
	{name: "jumps", phases: []phase{{offset: ahead, told: "jumped"}, {offset: behind, told: "jumped"}}},
	{name: "jumps while cut off", phases: []phase{{offset: ahead, cut: true, told: "jumped"}, {offset: behind, cut: true, told: "jumped"}}},
	{name: "jumps in a set", set: true, phases: []phase{{offset: ahead, told: "clock is wrong"}, {offset: behind, crash: true, told: "clock is wrong"}}},

	// A location that starts while it is cut off cannot know the time. It must warn, and nothing may be lost or doubled.
	{name: "starts behind while cut off", phases: startAlone(behind, "behind the others")},
	{name: "starts ahead while cut off", phases: startAlone(ahead, "3h0m0s ahead of the others"), stalls: true},
	{name: "starts seconds ahead while cut off", phases: startAlone(30*time.Second, "30s ahead of the others")},
}

func startAlone(offset time.Duration, served string) []phase {
	told := "ahead of the others"
	if offset < 0 {
		told = "behind the others"
	}
	return []phase{{offset: offset, cut: true, crash: true}, {offset: offset, told: told, served: served}}
}

var workloads = []func(*trial) workload{newExpiry, newRetention, newSessions, newTimers, newSchedules, newTickets, newSeals, newQueues}

// The workloads of a fault share one planet, because its heartbeats cost more than they do.
func TestWrongClock(t *testing.T) {
	t.Parallel()
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				r := newTrial(t, f.set)
				r.stalls = f.stalls
				for _, start := range workloads {
					r.workloads = append(r.workloads, start(r))
				}
				r.Settle(fabric)
				r.runRound()
				for _, p := range f.phases {
					r.enter(p)
					r.runRound()
				}
				r.enter(phase{})
				r.runRound()
				r.finish()
			})
		})
	}
}
