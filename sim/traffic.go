package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	sessiontoken "github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// This file measures, in the simulator, how the cost of replication grows with the number of locations. Each commit is an entry in the log
// of its origin, the location that made it, and must reach all others. In a large fabric the origin sends it only to some neighbours,
// which relay it along a tree. That spreads the load but adds delay. A run measures a steady phase, then optionally an outage of several
// locations that are close together, and their catching up.

// Load describes a run without random faults whose locations write small documents at a steady rate.
type Load struct {
	Seed      uint64
	Locations int
	Writers   int           // the number of locations that write
	PerSecond float64       // commits per writer, at random times
	Duration  time.Duration // virtual time of each measured phase
	Lost      int           // this many locations, those nearest to Frankfurt, are down during a second phase and return after it
}

// Traffic is the cost of replication under a Load. Extra delay is the time from an entry being durable at its origin until another
// location applies it, minus the one-way network delay between the two.
type Traffic struct {
	Metadata    float64 // bytes of replication overhead per entry: all of a batch but the bodies
	Copies      int     // the most neighbours to which one origin sent its log
	Busiest     float64 // entries that the busiest location sent, divided by the mean
	Beats       float64 // the most bytes per second of heartbeats and progress reports that any location sent
	TokenRows   int     // the most version vector elements in a session token, which a client carries for causal reads
	TokenBytes  int     // the length of the longest token
	Extra       Delays  // extra delay in the steady phase
	ExtraLost   Delays  // extra delay at the remaining locations while those of Load.Lost are down
	Transferred float64 // entries that lost locations received on their return, divided by those that they lacked
	Violations  []check.Violation
}

// Delays holds percentiles of extra delay, and its maximum in Most.
type Delays struct{ P50, P99, Most time.Duration }

// These are the waits before a Load is measured, in microseconds: for the locations to connect, and for every writer's first entry.
const loadConnectTime, loadWarmupTime = 3_000_000, 1_000_000

// loadInboxBytes is how many bytes of received entries may wait to be applied at one location.
const loadInboxBytes = 8 << 20

// Measure runs a Load until all locations agree.
func Measure(l Load) (Traffic, error) {
	cfg := Config{Seed: l.Seed, Locations: l.Locations, Faults: "none", inbox: loadInboxBytes}
	if err := cfg.check(); err != nil {
		return Traffic{}, err
	}
	if l.Writers < 1 || l.Writers > l.Locations || l.Lost >= l.Locations || l.PerSecond <= 0 || l.Duration <= 0 {
		return Traffic{}, fmt.Errorf("sim: %+v: want 1 to all locations to write, a rate, a duration, and a location that is not lost", l)
	}
	w := newWorld(cfg)
	if err := w.found(); err != nil { // create the fabric
		return Traffic{}, fmt.Errorf("sim: setting up: %w", err)
	}
	w.until(loadConnectTime, w.stop) // advances virtual time; w.stop cuts that short after too many violations
	m := &meter{w: w, durableAt: map[clock.Stamp]int64{}}
	for _, s := range w.sites[:l.Writers] {
		m.scheduleWrites(s, int64(1e6/l.PerSecond))
	}
	w.until(w.now+loadWarmupTime, w.stop)
	t := m.measureSteady(l.Duration)
	lost := nearFrankfurt(w.sites, l.Lost)
	if len(lost) > 0 {
		t.ExtraLost = m.measureOutage(lost, l.Duration)
	}
	t.Transferred = m.converge(lost)
	t.Violations = w.report.Violations
	return t, nil
}

// meter counts the entries and bytes that are sent and applied.
type meter struct {
	w         *world
	durableAt map[clock.Stamp]int64 // when each entry became durable at its origin
	phaseCounts
}

// phaseCounts are the counters of one phase of a run, by index of the location.
type phaseCounts struct {
	sent, received, appliedCount []int          // entries
	heartbeatBytes               []int          // includes progress reports
	sentOwnLogTo                 []map[int]bool // the neighbours to which the location sent its own log
	metadata                     int            // bytes, of all locations together
	extraDelays                  []time.Duration
	encoded                      []byte // a reused buffer
}

func (m *meter) beginPhase() {
	n := len(m.w.sites)
	m.w.meter = m // the simulator now calls message and applied
	m.phaseCounts = phaseCounts{
		sent: make([]int, n), received: make([]int, n), appliedCount: make([]int, n),
		heartbeatBytes: make([]int, n), sentOwnLogTo: make([]map[int]bool, n),
	}
}

// scheduleWrites makes a location commit repeatedly, with the given mean pause in microseconds, until converge sets w.healed.
func (m *meter) scheduleWrites(s *site, meanPause int64) {
	m.w.after(s.rng.between(0, 2*meanPause), func() {
		if m.w.healed {
			return
		}
		m.scheduleWrites(s, meanPause)
		doc := value.Object(value.Member{Name: "at", Value: value.Int(m.w.now)})
		s.submit(&commit{
			prepare: func() (*fabric.Prepared, error) {
				return s.core.Prepare(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "sessions", s.name, doc)}}, s.wall())
			},
			done: func(_ bool, stamp clock.Stamp) { m.durableAt[stamp] = m.w.now },
		})
	})
}

// measureSteady measures a phase without faults.
func (m *meter) measureSteady(d time.Duration) (t Traffic) {
	w := m.w
	m.beginPhase()
	w.until(w.now+d.Microseconds(), w.stop)
	total := 0
	for i, s := range w.sites {
		total += m.sent[i]
		t.Copies = max(t.Copies, len(m.sentOwnLogTo[i]))
		// A session token names only the heads of the causal history: the entries on which no other depends.
		heads := s.core.Frontier((store{s}).Progress().Vector)
		t.TokenRows, t.TokenBytes = max(t.TokenRows, len(heads)), max(t.TokenBytes, len(sessiontoken.Token("", fabricName, heads)))
		t.Beats = max(t.Beats, float64(m.heartbeatBytes[i])/d.Seconds()+fullVectorRate(s))
	}
	t.Metadata = float64(m.metadata) / float64(total)
	t.Busiest = float64(slices.Max(m.sent)*len(w.sites)) / float64(total)
	t.Extra = percentiles(m.extraDelays)
	return t
}

// fullVectorRate returns the bytes per second of the complete version vector that a location sends to each neighbour every 10 s. It is
// calculated, because a short phase would miss or overweight those messages.
func fullVectorRate(s *site) float64 {
	neighbours := 0
	for _, p := range s.machine.Status().Peers {
		if p.Connected {
			neighbours++
		}
	}
	return float64(neighbours*len(codec.AppendVector(nil, (store{s}).Progress().Vector))) / 10
}

// measureOutage stops the lost locations and measures a phase.
func (m *meter) measureOutage(lost []*site, d time.Duration) Delays {
	m.beginPhase()
	for _, s := range lost {
		s.stopped() // crashes it
	}
	m.w.until(m.w.now+d.Microseconds(), m.w.stop)
	return percentiles(m.extraDelays)
}

// converge stops the writes, restarts the lost locations and waits for convergence. It returns the entries that they received, divided by
// those that they lacked.
func (m *meter) converge(lost []*site) float64 {
	w := m.w
	w.healed = true // stops the writers
	w.until(w.now+healStep, w.stop)
	m.beginPhase()
	w.heal()                 // restarts the lost locations
	problem := w.unsettled() // why the locations have not converged, or ""
	for steps := 0; problem != "" && steps < healSteps; steps++ {
		w.until(w.now+healStep, w.stop)
		problem = w.unsettled()
	}
	if problem != "" {
		w.fail(check.Convergence, w.anchor(), "no agreement after everything has healed: %s", problem)
	}
	received, lacked := 0, 0
	for _, s := range lost {
		received, lacked = received+m.received[s.index], lacked+m.appliedCount[s.index]
	}
	return float64(received) / float64(max(lacked, 1))
}

// message counts a message that is sent.
func (m *meter) message(from, to *site, msg replication.Message) {
	switch msg := msg.(type) {
	case replication.Beat:
		msg.Whole = false // leaves out the full version vector, which fullVectorRate accounts for
		m.encoded = msg.Append(m.encoded[:0])
		m.heartbeatBytes[from.index] += len(m.encoded)
	case replication.Entries:
		b, err := codec.SplitBatch(msg.Batch)
		if err != nil {
			return // the receiver fails the run
		}
		m.metadata += len(msg.Batch)
		for i := range b.Entries {
			m.metadata -= len(b.Entries[i].Body)
		}
		m.sent[from.index] += len(b.Entries)
		m.received[to.index] += len(b.Entries)
		if b.Origin == from.self {
			if m.sentOwnLogTo[from.index] == nil {
				m.sentOwnLogTo[from.index] = map[int]bool{}
			}
			m.sentOwnLogTo[from.index][to.index] = true
		}
	}
}

// applied counts an entry that a location applies.
func (m *meter) applied(s *site, stamp clock.Stamp) {
	m.appliedCount[s.index]++
	if at, ok := m.durableAt[stamp]; ok {
		direct := m.w.net.link(int(stamp.Origin)-1, s.index).delay
		m.extraDelays = append(m.extraDelays, time.Duration(m.w.now-at-direct)*time.Microsecond)
	}
}

func percentiles(list []time.Duration) Delays {
	if len(list) == 0 {
		return Delays{}
	}
	slices.Sort(list)
	return Delays{list[len(list)/2], list[len(list)*99/100], list[len(list)-1]}
}

// nearFrankfurt returns the n locations that are nearest to Frankfurt.
func nearFrankfurt(sites []*site, n int) []*site {
	frankfurt := mesh.Place{Latitude: 50.11, Longitude: 8.68}
	return slices.SortedStableFunc(slices.Values(sites), func(a, b *site) int {
		return cmp.Compare(mesh.RoundTrip(frankfurt, a.place), mesh.RoundTrip(frankfurt, b.place))
	})[:n]
}
