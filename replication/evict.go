package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// evictions is what goes on between an evict entry and the final end.
//
// A member that knows of an eviction takes entries of that incarnation only as
// dependencies (origin.need), and reports what it holds of all that are
// leaving. What it takes later was held by someone who has reported it. So
// when the anchor has the reports of all that remain, nothing above the
// highest is needed by anybody, ever. Reports say after which evict entry they
// were made: one from before the last does not count. Who has no session with
// the anchor reports to all, and they pass it on, with what was reported of the
// logs: who passes a report on takes that much of them himself, so that the
// anchor can have it from him.
type evictions struct {
	leaving []member.Member
	reports []endReport // that came, sorted by origin
	told    []clock.Row // at others: what was last reported
	toldAt  int64
	lookAt  int64 // with planned links: when reports are next looked at
	endedAt int64 // at the anchor: when the ends were last asked for
	// ending is one of the members whose ends were asked for then. Once it is closed, the next request is no repeat.
	ending clock.Origin
	// doubled are joined members whose location has joined again since.
	doubled     []clock.Origin
	undoubledAt int64 // at the anchor: when their eviction was last asked for
	marks       marks
}

// endReport is what a member said that it holds of those who leave.
type endReport struct {
	origin clock.Origin
	after  clock.Time // the last evict entry then
	ends   []clock.Row
	news   bool // it has not been passed on yet
}

// merge takes in a report of the same origin; true when it says more. Within
// the same evictions what is held only grows.
func (e *endReport) merge(r EvictReport) bool {
	if r.After != e.after {
		newer := r.After > e.after
		if newer {
			e.after, e.ends = r.After, r.Ends
		}
		return newer
	}
	grown := false
	for _, row := range r.Ends {
		if t, ok := endOf(e.ends, row.Origin); !ok || t < row.Time {
			grown = true
		}
	}
	if grown {
		e.ends = r.Ends
	}
	return grown
}

// endOf is the time that a list of ends has for an origin.
func endOf(ends []clock.Row, o clock.Origin) (clock.Time, bool) {
	for _, r := range ends {
		if r.Origin == o {
			return r.Time, true
		}
	}
	return 0, false
}

// needs notes what an entry that will be applied needs of those who leave.
func (m *Machine) needs(deps clock.Vector) {
	for i := range m.evict.leaving {
		id := m.evict.leaving[i].Origin
		if t := deps.At(id); t > 0 {
			o := m.known(id)
			o.need, m.stirred, m.restless = max(o.need, t), true, m.restless || t > o.need
		}
	}
}

// findNeeds finds them anew when members have changed: an entry of one who is
// leaving by now needs nothing any more, and neither do its reports.
func (m *Machine) findNeeds() {
	for _, o := range m.origins {
		o.need = 0
		// A compact entry names only some of its dependencies. The entries of leaving members that it waits for name the rest, so
		// ready must look at those again.
		if o.state == member.Evicting && o.block.why == onDependency {
			o.block = block{}
		}
	}
	if len(m.evict.leaving) == 0 {
		m.evict.reports, m.evict.told = nil, nil
		return
	}
	last := m.evict.lastEvict()
	m.evict.reports = slices.DeleteFunc(m.evict.reports, func(e endReport) bool {
		// An anchor may hear of an eviction that is older than one it has ended. Reports that seem newer would hide those
		// that are made of it; they come again.
		return m.progress.Members.StateOf(e.origin) != member.Joined || e.after > last
	})
	for _, o := range m.origins {
		if o.state != member.Joined {
			continue
		}
		for _, l := range o.queue {
			for i := l.next; i < len(l.entries); i++ {
				m.needs(l.entries[i].Deps)
			}
		}
	}
	for i := range m.evict.reports {
		m.needs(m.evict.reports[i].ends) // the anchor is to have what others hold
	}
}

// onEvictReport keeps what was reported, to be counted at the anchor and passed
// on elsewhere.
func (m *Machine) onEvictReport(p *peer, r EvictReport) {
	from := r.Origin
	if from == 0 {
		from = p.origin
	}
	if from == m.cfg.Self || m.progress.Members.StateOf(from) != member.Joined {
		return
	}
	i, ok := slices.BinarySearchFunc(m.evict.reports, from, func(e endReport, o clock.Origin) int { return cmp.Compare(e.origin, o) })
	if !ok {
		m.evict.reports = slices.Insert(m.evict.reports, i, endReport{origin: from, after: r.After, ends: r.Ends})
	}
	if news := m.evict.reports[i].merge(r); news || !ok {
		m.evict.reports[i].news = true
		m.needs(m.evict.reports[i].ends) // the anchor is to have what others hold
	}
}

// findDoubled finds, at the anchor, joined members whose location has joined again since.
func findDoubled(m *Machine) {
	m.evict.doubled = m.evict.doubled[:0]
	if m.progress.Members.Anchor() != m.cfg.Self {
		return
	}
	last := m.progress.Members.Locations()
	for _, mem := range m.progress.Members.Remaining() {
		if last[mem.Name].Origin != mem.Origin {
			m.evict.doubled = append(m.evict.doubled, mem.Origin)
		}
	}
}

// evictDoubled evicts members whose location has another identity by now. An anchor lets a location in again as a new one when it has yet to
// hear that this location founded the fabric, too. Nobody would ever report for the first identity.
func evictDoubled(m *Machine) {
	if len(m.evict.doubled) == 0 || m.joining() || m.sink.active || m.progress.Members.Anchor() != m.cfg.Self ||
		m.evict.undoubledAt != 0 && m.now.Mono-m.evict.undoubledAt < endEvery {
		return
	}
	m.evict.undoubledAt = m.now.Mono
	for _, o := range m.evict.doubled {
		if o != m.cfg.Self {
			m.emit(AppendMember{member.Change{Kind: member.Evict, Origin: o}})
		}
	}
}

// stepEvictions reports, or at the anchor ends, the evictions under way.
func (m *Machine) stepEvictions() {
	evictDoubled(m)
	placeLeaves(m)
	if len(m.evict.leaving) == 0 || m.joining() || m.sink.active {
		return
	}
	if m.progress.Members.Anchor() == m.cfg.Self {
		m.endEvictions()
	} else if !sparse(m) && !m.progress.Members.Failover().On() || markEnds(m) || len(m.evict.reports) > 0 { // those of others are to be passed on
		m.reportEnds()
	}
}

// lastEvict is the time of the last evict entry.
func (e *evictions) lastEvict() (last clock.Time) {
	for i := range e.leaving {
		last = max(last, e.leaving[i].Evict.Time)
	}
	return last
}

// ownReport is what is held here of those who leave, once that is settled.
func (m *Machine) ownReport() (EvictReport, bool) {
	r := EvictReport{After: m.evict.lastEvict(), Ends: make([]clock.Row, 0, len(m.evict.leaving))}
	for i := range m.evict.leaving {
		mem := &m.evict.leaving[i]
		held := m.progress.Vector.At(mem.Origin)
		if m.handed.At(mem.Origin) > held || !m.within(m.progress.Vector, clock.Row{Origin: mem.Evict.Origin, Time: mem.Evict.Time}) {
			// What was handed over before we knew counts, once it is durable; and a
			// promise that a crash makes us forget is none. The anchor that wrote the
			// evict entry may be closed itself by now.
			return EvictReport{}, false
		}
		r.Ends = append(r.Ends, clock.Row{Origin: mem.Origin, Time: held})
	}
	return r, true
}

// reportEnds tells the anchor what is held of those who leave, and what others
// reported who do not reach it: again when it changes, in a new session, and now
// and then. Without a session with the anchor all others are told. What others
// reported is passed on when it is new, and all of it only now and then, or with
// many members each report would come with all others.
func (m *Machine) reportEnds() {
	if sparse(m) && m.now.Mono < m.evict.lookAt {
		return
	}
	m.evict.lookAt = m.now.Mono + livenessInterval
	r, settled := m.ownReport()
	if !settled {
		return
	}
	own := !slices.Equal(r.Ends, m.evict.told) || m.now.Mono-m.evict.toldAt >= reportEvery
	if own {
		m.evict.told, m.evict.toldAt = r.Ends, m.now.Mono
	}
	anchor := m.session(m.progress.Members.Anchor())
	for _, p := range m.peers {
		if !p.ready || p.joining || anchor != nil && p != anchor || anchor == nil && !towardsAnchor(m, p) {
			continue
		}
		all := m.now.Mono >= p.reportsDue
		if all {
			p.reportsDue = m.now.Mono + passAgain
		}
		if own || all {
			m.send(p, r)
		}
		for _, e := range m.evict.reports {
			if e.origin != p.origin && (all || e.news) {
				m.send(p, EvictReport{After: e.after, Ends: e.ends, Origin: e.origin})
			}
		}
	}
	for i := range m.evict.reports {
		m.evict.reports[i].news = false
	}
}

// towardsAnchor tells whether a report to a location without a link to the anchor
// may get there by way of a peer. With planned links it goes up the tree of the
// anchor's log.
func towardsAnchor(m *Machine, p *peer) bool {
	o := m.known(m.progress.Members.Anchor())
	return !sparse(m) || o == nil || len(o.feeders) == 0 || o.fedBy(p)
}

// awaited names a member because of which the anchor cannot end the evictions yet: one that remains and has not reported on all that leave, or
// one that leaves and whose reported entries are not applied here. Zero when there is none.
func awaited(m *Machine) clock.Origin {
	last, evicted := m.evict.lastEvict(), m.progress.Members.Evicted()
	remaining := m.progress.Members.Remaining()
	for n := range remaining {
		id := remaining[n].Origin
		if id == m.cfg.Self || m.progress.Members.Marked(id) == evicted {
			continue
		}
		// A mark follows all that a leaving deputy has confirmed for its author. A report tells only of the logs of those who leave.
		if m.progress.Members.Failover().On() {
			return id
		}
		i := slices.IndexFunc(m.evict.reports, func(e endReport) bool { return e.origin == id })
		if i < 0 || m.evict.reports[i].after < last {
			return id
		}
		for _, gone := range m.evict.leaving {
			if _, ok := endOf(m.evict.reports[i].ends, gone.Origin); !ok {
				return id
			}
		}
	}
	for _, gone := range m.evict.leaving {
		if held := m.progress.Vector.At(gone.Origin); held < m.origin(gone.Origin).need || m.handed.At(gone.Origin) > held {
			return gone.Origin
		}
	}
	return 0
}

// endEvictions commits the final ends when all that remain have reported on
// all that leave, and what they reported is applied here.
func (m *Machine) endEvictions() {
	if m.progress.Founders != nil {
		return // a founder that is not known here may hold more, and is to be asked
	}
	isRepeat := m.evict.ending != 0 && m.progress.Members.StateOf(m.evict.ending) == member.Evicting
	if isRepeat && m.now.Mono-m.evict.endedAt < endEvery || awaited(m) != 0 {
		return
	}
	m.evict.endedAt, m.evict.ending = m.now.Mono, m.evict.leaving[0].Origin
	for _, gone := range m.evict.leaving {
		m.emit(AppendMember{member.Change{
			Kind: member.End, Origin: gone.Origin, Epoch: m.progress.Members.Epoch(), End: m.progress.Vector.At(gone.Origin),
		}})
	}
}
