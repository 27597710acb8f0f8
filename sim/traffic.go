package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// Load is a planet without random faults whose locations write small documents at a steady rate.
type Load struct {
	Seed      uint64
	Locations int
	Writers   int           // the first so many locations
	PerSecond float64       // commits of each, at random moments
	Duration  time.Duration // virtual, of each part that is measured
	Lost      int           // so many locations, those nearest to Frankfurt, are lost in a second part and come back after it
}

// Traffic is what replication cost under a Load. Extra delay is the time from an entry being durable at its origin until another location
// applies it, less the one-way delay between the two.
type Traffic struct {
	Metadata    float64 // bytes of a batch that are not bodies, for each entry
	Copies      int     // the most neighbours to which one origin sent its log
	Busiest     float64 // entries that the busiest location sent, over the mean
	Beats       float64 // bytes a second of heartbeats and claims that one location sent, at most
	TokenRows   int     // the most entries that a session token named
	TokenBytes  int     // the length of the longest one
	Extra       Delays
	ExtraLost   Delays  // at the remaining locations, from the loss on
	Transferred float64 // entries that lost locations got when they were back, over those that they lacked
	Violations  []check.Violation
}

// Delays are percentiles of extra delay.
type Delays struct{ P50, P99, Most time.Duration }

// Spans before a Load is measured, in microseconds: for sessions, and for every writer's first entry.
const loadMeets, loadWarms = 3_000_000, 1_000_000

// loadInbox is how many bytes may wait at one location.
const loadInbox = 8 << 20

// Measure runs a Load until all locations agree.
func Measure(l Load) (Traffic, error) {
	cfg := Config{Seed: l.Seed, Locations: l.Locations, Faults: "none", inbox: loadInbox}
	if err := cfg.check(); err != nil {
		return Traffic{}, err
	}
	if l.Writers < 1 || l.Writers > l.Locations || l.Lost >= l.Locations || l.PerSecond <= 0 || l.Duration <= 0 {
		return Traffic{}, fmt.Errorf("sim: %+v: want 1 to all locations to write, a rate, a duration, and a location that is not lost", l)
	}
	w := newWorld(cfg)
	if err := w.found(); err != nil {
		return Traffic{}, fmt.Errorf("sim: setting up: %w", err)
	}
	w.until(loadMeets, w.stop)
	m := &meter{w: w, durable: map[clock.Stamp]int64{}}
	for _, s := range w.sites[:l.Writers] {
		m.write(s, int64(1e6/l.PerSecond))
	}
	w.until(w.now+loadWarms, w.stop)
	t := m.steady(l.Duration)
	lost := nearFrankfurt(w.sites, l.Lost)
	if len(lost) > 0 {
		t.ExtraLost = m.without(lost, l.Duration)
	}
	t.Transferred = m.settle(lost)
	t.Violations = w.report.Violations
	return t, nil
}

// meter counts what is sent and applied.
type meter struct {
	w       *world
	durable map[clock.Stamp]int64 // when, at the origin
	counts
}

// counts are those of one part of a run, by index of the location.
type counts struct {
	sent, got, fresh []int // entries; fresh ones were applied
	beats            []int // bytes
	children         []map[int]bool
	metadata         int
	extra            []time.Duration
	encoded          []byte
}

func (m *meter) begin() {
	n := len(m.w.sites)
	m.w.meter, m.counts = m, counts{sent: make([]int, n), got: make([]int, n), fresh: make([]int, n), beats: make([]int, n), children: make([]map[int]bool, n)}
}

// write has a location commit again and again, with a mean pause.
func (m *meter) write(s *site, pause int64) {
	m.w.after(s.rng.between(0, 2*pause), func() {
		if m.w.healed {
			return
		}
		m.write(s, pause)
		doc := value.Object(value.Member{Name: "at", Value: value.Int(m.w.now)})
		s.submit(&commit{
			prepare: func() (*fabric.Prepared, error) {
				return s.core.Prepare(fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Upsert, "sessions", s.name, doc)}}, s.wall())
			},
			done: func(_ bool, stamp clock.Stamp) { m.durable[stamp] = m.w.now },
		})
	})
}

// steady measures a part in which nothing goes wrong.
func (m *meter) steady(d time.Duration) (t Traffic) {
	w := m.w
	m.begin()
	w.until(w.now+d.Microseconds(), w.stop)
	all := 0
	for i, s := range w.sites {
		all += m.sent[i]
		t.Copies = max(t.Copies, len(m.children[i]))
		rows := fabric.Frontier(s.core, (store{s}).Progress().Vector)
		t.TokenRows, t.TokenBytes = max(t.TokenRows, len(rows)), max(t.TokenBytes, len(api.SessionToken("", fabricName, rows)))
		t.Beats = max(t.Beats, float64(m.beats[i])/d.Seconds()+wholeVectors(s))
	}
	t.Metadata = float64(m.metadata) / float64(all)
	t.Busiest = float64(slices.Max(m.sent)*len(w.sites)) / float64(all)
	t.Extra = percentiles(m.extra)
	return t
}

// wholeVectors is the bytes a second of the vectors that a location sends to each neighbour every 10 s, which a short part would miss or overrate.
func wholeVectors(s *site) float64 {
	neighbours := 0
	for _, p := range s.machine.Status().Peers {
		if p.Connected {
			neighbours++
		}
	}
	return float64(neighbours*len(codec.AppendVector(nil, (store{s}).Progress().Vector))) / 10
}

// without measures a part at whose beginning locations are lost.
func (m *meter) without(lost []*site, d time.Duration) Delays {
	m.begin()
	for _, s := range lost {
		s.stopped()
	}
	m.w.until(m.w.now+d.Microseconds(), m.w.stop)
	return percentiles(m.extra)
}

// settle ends the writes, starts the lost locations and waits for agreement. It gives the entries that they got over those that they lacked.
func (m *meter) settle(lost []*site) float64 {
	w := m.w
	w.healed = true
	w.until(w.now+healStep, w.stop)
	m.begin()
	w.heal()
	why := w.unsettled()
	for steps := 0; why != "" && steps < healSteps; steps++ {
		w.until(w.now+healStep, w.stop)
		why = w.unsettled()
	}
	if why != "" {
		w.fail(check.Convergence, w.anchor(), "no agreement after everything has healed: %s", why)
	}
	got, lacked := 0, 0
	for _, s := range lost {
		got, lacked = got+m.got[s.index], lacked+m.fresh[s.index]
	}
	return float64(got) / float64(max(lacked, 1))
}

// message counts one that is sent.
func (m *meter) message(from, to *site, msg replication.Message) {
	switch msg := msg.(type) {
	case replication.Beat:
		msg.Whole = false // see wholeVectors
		m.encoded = msg.Append(m.encoded[:0])
		m.beats[from.index] += len(m.encoded)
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
		m.got[to.index] += len(b.Entries)
		if b.Origin == from.self {
			if m.children[from.index] == nil {
				m.children[from.index] = map[int]bool{}
			}
			m.children[from.index][to.index] = true
		}
	}
}

// applied counts an entry that a location applies.
func (m *meter) applied(s *site, stamp clock.Stamp) {
	m.fresh[s.index]++
	if at, ok := m.durable[stamp]; ok {
		direct := m.w.net.link(int(stamp.Origin)-1, s.index).delay
		m.extra = append(m.extra, time.Duration(m.w.now-at-direct)*time.Microsecond)
	}
}

func percentiles(list []time.Duration) Delays {
	if len(list) == 0 {
		return Delays{}
	}
	slices.Sort(list)
	return Delays{list[len(list)/2], list[len(list)*99/100], list[len(list)-1]}
}

// nearFrankfurt gives the locations that are nearest to it.
func nearFrankfurt(sites []*site, n int) []*site {
	frankfurt := mesh.Place{Latitude: 50.11, Longitude: 8.68}
	return slices.SortedStableFunc(slices.Values(sites), func(a, b *site) int {
		return cmp.Compare(mesh.RoundTrip(frankfurt, a.place), mesh.RoundTrip(frankfurt, b.place))
	})[:n]
}
