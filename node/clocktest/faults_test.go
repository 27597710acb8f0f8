package clocktest

import (
	"slices"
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
	told   string        // what the operator reads; empty if the location cannot know that its clock is wrong
}

// fault is a sequence of phases. Before and after them, all locations are connected and have the true time.
type fault struct {
	name    string
	phases  []phase
	set     bool     // syd is a replica set, and only its first machine has the wrong clock
	stalls  bool     // the writes of syd take hours to arrive, so only the other locations are checked
	without []string // workloads that meet a bug of docs/known-issues.md
}

var faults = []fault{
	{name: "starts ahead", phases: []phase{{offset: ahead, crash: true, told: "ahead of the others"}}},
	{name: "starts behind", phases: []phase{{offset: behind, crash: true, told: "behind the others"}}},
	{name: "jumps", phases: []phase{{offset: ahead, told: "jumped"}, {offset: behind, told: "jumped"}}},
	{name: "jumps while cut off", phases: []phase{{offset: ahead, cut: true, told: "jumped"}, {offset: behind, cut: true, told: "jumped"}}},
	{name: "jumps in a set", set: true, phases: []phase{{offset: ahead, told: "clock is wrong"}, {offset: behind, crash: true, told: "clock is wrong"}}},

	// A location that starts while it is cut off trusts its clock. docs/known-issues.md lists what these faults leave out.
	{name: "starts behind while cut off", phases: startAlone(behind, "behind the others"), without: []string{"timers", "tickets", "seals"}},
	{name: "starts ahead while cut off", phases: startAlone(ahead, "ahead of the others"), stalls: true,
		without: []string{"timers", "schedules", "tickets", "seals"}},
	{name: "starts seconds ahead while cut off", phases: startAlone(30*time.Second, "ahead of the others"), without: []string{"tickets", "seals"}},
}

func startAlone(offset time.Duration, told string) []phase {
	return []phase{{offset: offset, cut: true, crash: true}, {offset: offset, told: told}}
}

var workloads = []struct {
	name  string
	start func(*trial) workload
}{
	{"expiry", newExpiry},
	{"retention", newRetention},
	{"sessions", newSessions},
	{"timers", newTimers},
	{"schedules", newSchedules},
	{"tickets", newTickets},
	{"seals", newSeals},
	{"queues", newQueues},
}

// The workloads of a fault share one planet, because its heartbeats cost more than they do.
func TestWrongClock(t *testing.T) {
	t.Parallel()
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				r := newTrial(t, f.set)
				for _, w := range workloads {
					if !slices.Contains(f.without, w.name) {
						r.workloads = append(r.workloads, w.start(r))
					}
				}
				r.Settle(fabric)
				r.runRound()
				for _, p := range f.phases {
					r.enter(p)
					r.runRound()
				}
				r.enter(phase{})
				r.runRound()
				if !f.stalls {
					r.finish()
				}
			})
		})
	}
}
