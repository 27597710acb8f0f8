package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// pulling is the pull of one origin's log that is under way, and what is
// wanted of that log.
type pulling struct {
	active   bool
	peer     string
	upTo     clock.Time
	deadline int64
	attempts int
	wanted   clock.Time // the highest that some peer has and we lack
	urgent   bool       // something has waited for it for a round trip
	prefer   string     // who sent what waits
	behind   clock.Row  // what waits: who has applied that has the log, too
	trimmed  int        // peers that no longer have it
	since    int64      // when it was found out that something is wanted
}

// unsettled tells whether something is missing, so that time alone may make a
// step necessary.
func (m *Machine) unsettled() bool {
	switch {
	case m.sink.active || m.joining():
		return true
	case sparse(m):
		return m.restless
	}
	return lacksEntries(m)
}

func lacksEntries(m *Machine) bool {
	return slices.ContainsFunc(m.queued, func(o *origin) bool { return len(o.queue) > 0 }) ||
		slices.ContainsFunc(m.suspects, func(o *origin) bool { return o.gap || o.pull.active || o.pull.wanted > o.tail })
}

// suspect has repair look at a log until nothing of it is missing. With many members most logs need no look.
func suspect(m *Machine, o *origin) {
	if !o.suspect {
		i, _ := slices.BinarySearchFunc(m.suspects, o.id, func(o *origin, id clock.Origin) int { return cmp.Compare(o.id, id) })
		o.suspect, m.suspects = true, slices.Insert(m.suspects, i, o)
	}
}

// offered looks for logs of which a peer says to have more.
func offered(m *Machine, p *peer) {
	for _, row := range p.heard.vector {
		if row.Time <= m.handed.At(row.Origin) {
			continue
		}
		if o := m.known(row.Origin); o != nil && row.Time > o.tail {
			suspect(m, o)
			m.restless = true
		}
	}
}

// repairPause is the time between looks for what is missing.
func repairPause(m *Machine) int64 {
	if sparse(m) {
		return paced(m, 3*repairEvery)
	}
	return repairEvery
}

// repair finds what is missing here and asks for it. It covers every loss:
// of messages, of links, of what was dropped here for want of room.
func (m *Machine) repair() {
	if m.now.Mono < m.repairAt || m.joining() || m.sink.active || sparse(m) && !m.restless {
		return
	}
	m.repairAt = m.now.Mono + repairPause(m)
	m.findWanted()
	m.suspects = slices.DeleteFunc(m.suspects, func(o *origin) bool {
		o.suspect = repairLog(m, o)
		return !o.suspect
	})
	m.restless = lacksEntries(m) || slices.ContainsFunc(m.suspects, func(o *origin) bool { return m.now.Mono < o.held })
}

// repairLog asks for what is missing of one log, when that is due. False when the log needs no further look.
func repairLog(m *Machine, o *origin) bool {
	if o.id == m.cfg.Self || !counted(o) && !m.founds(o) {
		o.pull, o.gap = pulling{}, false
		return false
	}
	if m.now.Mono < o.held {
		o.pull = pulling{}
		return true
	}
	if o.state == member.Evicting {
		o.pull.wanted = o.need
	}
	if o.pull.wanted <= o.tail {
		o.pull = pulling{}
		o.gap = o.gap && !sparse(m)
		return o.gap || o.state == member.Evicting
	}
	if o.pull.since == 0 {
		o.pull.since = m.now.Mono
	}
	waits := o.pull.active && m.now.Mono < o.pull.deadline || m.waiting >= m.cfg.InboxBytes && !o.pull.urgent
	if !waits && (o.pull.active || m.pullDue(o)) {
		m.pull(o)
	}
	return true
}

// findWanted notes, per origin, the highest time that a peer has or that a
// waiting entry depends on.
func (m *Machine) findWanted() {
	for _, o := range m.suspects {
		o.pull.wanted, o.pull.urgent = mostOffered(m, o), false
		if o.gap && sparse(m) {
			o.pull.wanted = max(o.pull.wanted, o.beyond.last) // vectors of neighbours are too old to show it
		}
	}
	for _, o := range m.queued {
		if o.block.why != onDependency || len(o.queue) == 0 {
			continue
		}
		d := m.known(o.block.row.Origin)
		if d == nil || o.block.row.Time <= d.tail {
			continue
		}
		suspect(m, d)
		d.pull.wanted = max(d.pull.wanted, o.block.row.Time)
		from := o.queue[0].from
		if m.now.Mono-o.block.since >= max(m.peer(from).rtt(), repairEvery) {
			d.pull.urgent, d.pull.prefer = true, from
			d.pull.behind = clock.Row{Origin: o.id, Time: o.block.entry}
		}
	}
}

// mostOffered is the most of a log that a peer says to have.
func mostOffered(m *Machine, o *origin) (most clock.Time) {
	for _, p := range m.peers {
		if p.ready {
			most = max(most, p.heard.vector.At(o.id))
		}
	}
	return most
}

// pullDue tells whether it is time to ask: entries may only be under way.
func (m *Machine) pullDue(o *origin) bool {
	if sparse(m) {
		return pullDueOverLinks(m, o)
	}
	wait, since := int64(relayWait), o.arrived
	if direct := m.session(o.id); direct != nil && !direct.joining {
		since = max(since, direct.readyAt)
		wait = max(2*direct.rtt(), directWait)
		if o.gap {
			wait = max(direct.rtt(), relayWait)
		}
	}
	return o.pull.urgent && o.state == member.Joined || o.need > o.tail || m.now.Mono-since >= wait
}

// lackFor is how many milliseconds a location lacks what a neighbour has before
// it asks there, with planned links.
const lackFor = 2000

// pullDueOverLinks is pullDue with planned links: entries may take long ways.
func pullDueOverLinks(m *Machine, o *origin) bool {
	wait := int64(lackFor)
	switch {
	case o.need > o.tail:
		return true
	case o.pull.urgent:
		wait = max(m.peer(o.pull.prefer).rtt(), firstRTT/2)
	case o.gap:
		wait = max(o.beyond.from.rtt(), firstRTT/2)
	}
	if o.route.by != nil && !o.gap {
		wait = patient(m, wait)
	}
	return m.now.Mono-max(o.arrived, o.pull.since) >= wait
}

// pull asks the next peer that has more.
func (m *Machine) pull(o *origin) {
	p := m.pullFrom(o)
	if p == nil {
		o.pull.active = false
		return
	}
	patience := paced(m, max(2*p.rtt(), directWait)) << min(o.pull.attempts, 4)
	o.pull.active, o.pull.peer, o.pull.upTo = true, p.name, o.pull.wanted
	o.pull.deadline = m.now.Mono + patience
	o.pull.attempts++
	m.count.PullsSent++
	m.send(p, Pull{Origin: o.id, After: o.tail, UpTo: o.pull.wanted, Credit: pullCredit})
	if m.cfg.isSuccessor() && p.origin == o.id && (p.in.generation == 0 || o.pull.attempts > 2) {
		p.requestRewind()
	}
}

// pullFrom chooses whom to ask: first the one who sent what waits, or the
// owner of the log, then all that have more of it, in turn.
func (m *Machine) pullFrom(o *origin) *peer {
	var candidates []*peer
	for _, p := range m.peers {
		has := p.heard.vector.At(o.id) > o.tail
		if w := o.pull.behind; o.pull.urgent && !has { // a closed log is in no vector
			has = p.name == o.pull.prefer || p.heard.vector.At(w.Origin) >= w.Time
		}
		has = has || sparse(m) && o.gap && p == o.beyond.from
		if !p.ready || !has || p.joining && p.origin != o.id { // its own log everybody has
			continue
		}
		first := p.origin == o.id
		if o.pull.urgent {
			first = p.name == o.pull.prefer
		}
		if candidates = append(candidates, p); first {
			copy(candidates[1:], candidates)
			candidates[0] = p
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	return candidates[o.pull.attempts%len(candidates)]
}

// pullAnswered goes on pulling while answers come.
func (m *Machine) pullAnswered(o *origin, p *peer, msg Entries) {
	if !o.pull.active || o.pull.peer != p.name {
		return
	}
	o.pull.attempts, o.pull.trimmed = 0, 0
	o.pull.deadline = m.now.Mono + max(2*p.rtt(), directWait)
	switch {
	case o.tail >= o.pull.upTo:
		o.pull.active = false
		if sparse(m) && o.state == member.Joined && p.follows.alive && !o.fedBy(p) {
			follow(m, o, p) // where it is followed it came late, or not at all
		}
	case msg.Final && o.fedBy(p):
		o.pull.active = false // the stream goes on from there
	case msg.Final && o.tail >= msg.Last:
		m.count.PullsSent++
		m.send(p, Pull{Origin: o.id, After: o.tail, UpTo: o.pull.upTo, Credit: pullCredit})
	}
}

// pullFailed deals with a log that a peer no longer holds. When nobody else is
// left to ask, only a snapshot helps.
func (m *Machine) pullFailed(p *peer, id clock.Origin, text string) {
	o := m.known(id)
	if o == nil || o.state == member.Closed || m.joining() || m.sink.active {
		return // of a closed log all is here, whatever an evicted location would send that has yet to hear of it
	}
	if text != trimmedText(o.tail) {
		// The entries have come by another way, and cells leave a log as soon as all have them. This pull only tells the peer where to continue.
		m.send(p, Pull{Origin: id, After: o.tail, UpTo: o.tail})
		return
	}
	o.pull.active = false
	o.pull.trimmed++
	others := 0
	for _, q := range m.peers {
		if q.ready && !q.joining && q.heard.vector.At(id) > o.tail {
			others++
		}
	}
	if o.pull.trimmed >= others {
		m.needSnapshot("log " + id.String() + " is no longer held after " + o.tail.String() + " by " + p.name + " or anybody else in reach")
	}
}
