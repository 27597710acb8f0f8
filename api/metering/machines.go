package metering

import (
	"maps"
	"time"
)

// rates has one value for each rate limit: requests, nanoseconds of processor time, and bytes sent.
type rates [3]int64

var periodLengths = [len(rates{})]time.Duration{time.Minute, time.Minute, day}

func (p *periods) all() [len(rates{})]*period {
	return [...]*period{&p.requests, &p.processor, &p.egress}
}

func (c *Counters) rates() rates {
	var requests uint64
	for _, n := range c.Requests {
		requests += n
	}
	return rates{int64(requests), int64(c.Processor), int64(c.Out)}
}

// inPeriod returns the part of the counters that belongs to the current periods.
func (p *periods) inPeriod(unix time.Duration, c *Counters) (used rates) {
	for i, total := range c.rates() {
		used[i], _ = p.all()[i].used(unix, periodLengths[i], total)
	}
	return used
}

// Unix returns the wall clock of the first set's owner, as of the last exchange plus the time since.
func (m *Meter) Unix() time.Duration { return m.unix() }

func (m *Meter) unix() time.Duration { return m.Now() + time.Duration(m.unixOffset.Load()) }

// Report is the tenants' usage on a follower since its last report. In a location with several machines, one (the owner) keeps
// the totals, and the others (followers) report to it so that limits hold across machines.
type Report struct {
	Unix    time.Duration
	Tenants map[string]increment

	// See Meter.RepeatLostReports.
	Sender, Number uint64   `json:",omitempty"`
	Unanswered     []Report `json:",omitempty"` // oldest first
}

// increment is the growth of a tenant's counters. Streams is an exception: it is the current number of open long-lived
// requests, such as feeds and WebSockets.
type increment struct {
	Counters
	Background uint64 // how many times background work has run
	Uploaded   uint64 `json:",omitempty"` // bytes of files
	InPeriod   rates  // the part since the start of the minute or day
}

// Totals is the owner's answer to a Report: the location's usage by the tenants that have changed.
type Totals struct {
	Unix          time.Duration // all machines count periods by the owner's clock
	Tenants       map[string]total
	Removed, Idle []string
}

// total is one tenant's usage across all machines of the location.
type total struct {
	InPeriod         rates
	Stored           int64
	StreamsElsewhere int64
}

// Follower is the owner's record of one follower. It is safe for concurrent use.
type Follower struct {
	meter *Meter
	// Meter.exchangeMu guards the fields below.
	sent    map[string]sentTotal
	streams map[*Tenant]int64 // open at the follower
	removed map[string]bool   // since the last exchange
}

// sentTotal is the last total that was sent to a follower. It includes the counters, because two periods can have the same total.
type sentTotal struct {
	total
	counters Counters
}

// AddFollower starts to include a follower's usage. The caller must close the result.
func (m *Meter) AddFollower() *Follower {
	f := &Follower{meter: m, sent: map[string]sentTotal{}, streams: map[*Tenant]int64{}, removed: map[string]bool{}}
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	m.followers[f] = true
	return f
}

// Close releases the follower's streams. Its other usage stays.
func (f *Follower) Close() {
	f.meter.exchangeMu.Lock()
	defer f.meter.exchangeMu.Unlock()
	delete(f.meter.followers, f)
	for t := range f.streams {
		f.setStreams(t, 0)
	}
}

func (f *Follower) setStreams(t *Tenant, open int64) {
	t.followerStreams.Add(open - f.streams[t])
	if f.streams[t] = open; open == 0 {
		delete(f.streams, t)
	}
}

// Exchange adds a report to the owner's counters. The first result has all active tenants, and later ones only the changes.
func (f *Follower) Exchange(r Report) Totals {
	m := f.meter
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	out := Totals{Unix: m.unix(), Tenants: map[string]total{}}
	for _, earlier := range r.Unanswered {
		if m.markMerged(&earlier) {
			tenants := m.addAll(maps.Keys(earlier.Tenants))
			for name, used := range earlier.Tenants {
				tenants[name].merge(&used, earlier.Unix, out.Unix)
			}
		}
	}
	if !m.markMerged(&r) { // its repeat has overtaken it
		r.Tenants = nil
	}
	for name := range f.removed {
		delete(r.Tenants, name)
		delete(f.sent, name)
		out.Removed = append(out.Removed, name)
	}
	clear(f.removed)
	tenants := m.addAll(maps.Keys(r.Tenants))
	for name, used := range r.Tenants {
		tenants[name].merge(&used, r.Unix, out.Unix)
		if m.followers[f] { // a report can be handled after its connection has ended
			f.setStreams(tenants[name], used.Streams)
		}
	}
	for name, t := range tenants {
		c := t.Used()
		current := sentTotal{total{t.inPeriod(m.unix(), &c), c.Stored, c.Streams - f.streams[t]}, c}
		if before, known := f.sent[name]; !known || current != before {
			f.sent[name], out.Tenants[name] = current, current.total
		}
	}
	for name := range f.sent {
		if tenants[name] == nil {
			delete(f.sent, name)
			out.Idle = append(out.Idle, name)
		}
	}
	return out
}

// markMerged returns false for a report that has been counted. The caller holds exchangeMu.
func (m *Meter) markMerged(r *Report) bool {
	if r.Number == 0 {
		return true
	}
	last := m.lastMerged[r.Sender]
	m.lastMerged[r.Sender] = Mark{max(last.Number, r.Number), m.unix()}
	return r.Number > last.Number
}

// Mark is the last report of one sender that an owner has counted.
type Mark struct {
	Number uint64
	Unix   time.Duration // when the owner last got a report
}

// markRetention is how long a silent sender is remembered. It is longer than the history of usage.
const markRetention = 32 * day

// Marks returns the marks by sender. An owner must store them before counters that it has read earlier, and pass them to RestoreMarks
// after a restart. Otherwise it counts a report again whose answer was lost.
func (m *Meter) Marks() map[uint64]Mark {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	maps.DeleteFunc(m.lastMerged, func(_ uint64, mark Mark) bool { return m.unix()-mark.Unix > markRetention })
	return maps.Clone(m.lastMerged)
}

// RestoreMarks precedes the first Exchange.
func (m *Meter) RestoreMarks(marks map[uint64]Mark) {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	maps.Copy(m.lastMerged, marks)
}

// merge adds a follower's usage. What it used in a period that has ended does not count against the current one.
func (t *Tenant) merge(used *increment, reported, now time.Duration) {
	t.LimitUsage() // starts the periods that are due
	for i, expired := range used.rates() {
		if reported/periodLengths[i] == now/periodLengths[i] {
			expired -= used.InPeriod[i]
		}
		t.periods.all()[i].add(-expired)
	}
	for class, n := range used.Requests {
		t.requests[class].Add(n)
	}
	t.processorTime.Add(int64(used.Processor))
	t.bytesIn.Add(used.In)
	t.bytesOut.Add(used.Out)
	t.backgroundTurns.Add(used.Background)
	t.addStored(int64(used.Uploaded))
}

// Report returns a follower's usage since the last call. The caller must pass the owner's answer to Apply before the next call.
func (m *Meter) Report() Report {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	r := Report{Unix: m.unix(), Tenants: map[string]increment{}}
	m.Each(func(t *Tenant) {
		used, before := increment{Counters: t.Used(), Background: t.backgroundTurns.Load(), Uploaded: t.uploaded.Load()}, t.reported
		used.Streams, used.Stored = t.streams.Load()+t.followerStreams.Load(), 0
		if used == before {
			return
		}
		t.reported = used
		inPeriod := t.inPeriod(m.unix(), &used.Counters)
		for class, n := range before.Requests {
			used.Requests[class] -= n
		}
		used.Processor -= before.Processor
		used.In -= before.In
		used.Out -= before.Out
		used.Background -= before.Background
		used.Uploaded -= before.Uploaded
		for i, n := range used.rates() {
			used.InPeriod[i] = min(n, inPeriod[i])
		}
		r.Tenants[t.Name] = used
	})
	if r.Unanswered = m.unanswered; m.sender != 0 && len(r.Tenants) > 0 {
		m.lastSent++
		r.Sender, r.Number = m.sender, m.lastSent
		m.unanswered = append(m.unanswered, Report{Unix: r.Unix, Tenants: r.Tenants, Sender: r.Sender, Number: r.Number})
	}
	return r
}

// RepeatLostReports makes each Report include those since the last Apply, for a meter that outlives its connections. The owner
// recognizes repeats by sender, which must be unique and not zero.
func (m *Meter) RepeatLostReports(sender uint64) {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	m.sender = sender
}

// Reconnect precedes the first Report to a new Follower, which does not know the streams that are open here.
func (m *Meter) Reconnect() {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	m.Each(func(t *Tenant) {
		t.reported.Streams = 0
		t.streamsElsewhere.Store(0)
	})
}

// Apply makes a follower check limits against the location's totals plus what it has not reported yet.
func (m *Meter) Apply(totals Totals) {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	m.unanswered = nil
	m.unixOffset.Store(int64(totals.Unix - m.Now()))
	m.remove(totals.Removed, totals.Idle)
	tenants := m.addAll(maps.Keys(totals.Tenants))
	for name, total := range totals.Tenants {
		t := tenants[name]
		t.setStored(total.Stored, t.reported.Uploaded)
		t.streamsElsewhere.Store(total.StreamsElsewhere)
		for i, reported := range t.reported.rates() {
			begin := totals.Unix - totals.Unix%periodLengths[i]
			t.periods.all()[i].start.Store(&periodStart{begin, begin + periodLengths[i], reported - total.InPeriod[i]})
		}
	}
}
