package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Want is what a caller waits for and other members decide. All that is given must hold; the zero Want always does.
type Want struct {
	// Held is to be on disk at Copies locations, this one counted, or at every member with Copies Everywhere.
	Held   clock.Vector
	Copies int
	// Fresh asks that everything which a member had on disk AgeMs ago is applied here; with Now, what it had when the wait
	// began.
	Fresh bool
	AgeMs int64
	Now   bool
	// Of are the only members that Fresh is about, none for all.
	Of []clock.Origin
	// Whole asks, with Now, for all that these members had applied when they answered, not for their own logs alone.
	Whole bool
}

// Everywhere, as Want.Copies, stands for all members.
const Everywhere = -1

// Lack is a member that a Want waits for.
type Lack struct {
	Origin clock.Origin
	AgeMs  int64 // of the copy of its log here, -1 when that was never known; only for Want.Fresh
}

// Met says that what was wanted holds.
type Met struct{ ID uint64 }

func (Met) effect() {}

// EagerLevel is the feature level since which a location answers to Heartbeat.Ask.
const EagerLevel = 3

const (
	beatEager = 2    // milliseconds between heartbeats to a peer that has asked
	eagerFor  = 1000 // how long a peer that asked is told at once of what changes
)

// wants are what callers wait for.
type wants struct {
	list  []wanted
	dirty bool // something came that may meet one
}

type wanted struct {
	id    uint64
	after int64        // for Want.Now: what answers to heartbeats from this moment on counts
	whole clock.Vector // for Want.Whole: what the members had, nil until all have answered
	upTo  clock.Time   // the same of those who say it by a time
	Want
}

// Want begins to wait: Met with the same id says that it holds. The other members are asked at once.
func (m *Machine) Want(now Instant, id uint64, w Want) {
	if !m.enter(now) {
		return
	}
	// The clock shows whole milliseconds, so a heartbeat that bears the present one may have been sent before this call.
	one := wanted{id: id, after: now.Mono + 1, Want: w}
	if len(m.lacking(&one, true)) == 0 {
		m.emit(Met{id})
		return
	}
	m.wants.list = append(m.wants.list, one)
	m.claims.askAt, m.claims.askedFor, m.beatsAt = one.after, 0, 0
	for _, p := range m.peers {
		if len(w.Held) == 0 && !w.about(p.origin) {
			continue
		}
		p.eager.asking = true
		if w.Now {
			p.eager.from = one.after
		}
	}
	m.settle()
}

// GiveUp ends a wait, and tells which members it was for.
func (m *Machine) GiveUp(now Instant, id uint64) []Lack {
	m.enter(now)
	i := slices.IndexFunc(m.wants.list, func(w wanted) bool { return w.id == id })
	if i < 0 {
		return nil
	}
	w := m.wants.list[i]
	m.wants.list, m.sleep = slices.Delete(m.wants.list, i, i+1), 0
	return m.lacking(&w, false)
}

// meetWants looks which wants hold now.
func (m *Machine) meetWants() {
	if !m.wants.dirty || len(m.wants.list) == 0 {
		return
	}
	m.wants.dirty = false
	left := m.wants.list[:0]
	for i := range m.wants.list {
		if w := &m.wants.list[i]; len(m.lacking(w, true)) > 0 {
			left = append(left, *w)
		} else {
			m.emit(Met{w.id})
		}
	}
	clear(m.wants.list[len(left):])
	m.wants.list = left
}

// lacking lists the members that a want waits for, or with first only one of them.
func (m *Machine) lacking(w *wanted, first bool) []Lack {
	var out []Lack
	if w.Fresh {
		if out = w.stale(m, first); first && len(out) > 0 {
			return out
		}
	}
	if len(w.Held) == 0 || w.Copies == Everywhere && m.covered(&claim{vector: m.assess.stable}, w.Held) {
		return out
	}
	stale := len(out)
	copies := 1
	for _, o := range m.origins {
		switch {
		case !counted(o) || o.id == m.cfg.Self:
		case w.Copies != Everywhere && o.state == member.Evicting: // its location may be back already without that disk
		case w.Copies == Everywhere && m.covered(&o.said.counted, w.Held), w.Copies != Everywhere && (m.covered(&o.said.newest, w.Held) || answers(m, o, w.Held)):
			copies++
		default:
			out = append(out, Lack{o.id, -1})
		}
	}
	if w.Copies != Everywhere && copies >= w.Copies {
		return out[:stale]
	}
	if len(out) == 0 { // no other member is known
		out = append(out, Lack{AgeMs: -1})
	}
	return out
}

// about tells whether Fresh is about a member.
func (w *Want) about(o clock.Origin) bool { return len(w.Of) == 0 || slices.Contains(w.Of, o) }

// stale lists the members whose logs are not here as far as a want asks, or with first only one of them.
func (w *wanted) stale(m *Machine, first bool) (out []Lack) {
	for _, id := range w.Of {
		if o := m.known(id); o == nil || !counted(o) {
			out = append(out, Lack{id, -1}) // nobody answers for it
		}
	}
	if len(w.Of) == 0 && m.progress.Founders != nil {
		out = append(out, Lack{AgeMs: -1}) // a member that is not known here may have written anything
	}
	for _, o := range m.origins {
		if first && len(out) > 0 {
			return out
		}
		if !counted(o) || o.id == m.cfg.Self || !w.about(o.id) {
			continue
		}
		if w.Now && !o.fresh.since(w.after) || !w.Now && !o.fresh.within(m.now.Mono, w.AgeMs) {
			out = append(out, Lack{o.id, o.fresh.age(m.now.Mono)})
		}
	}
	if w.Whole && len(out) == 0 {
		return w.partial(m)
	}
	return out
}

// partial looks whether all is here that the members of a want had when they answered. What they add later does not count,
// or a busy location would never come to the end.
func (w *wanted) partial(m *Machine) []Lack {
	if w.whole == nil {
		w.whole = clock.Vector{}
		for _, o := range m.origins {
			if counted(o) && o.id != m.cfg.Self && w.about(o.id) {
				w.whole = w.whole.Max(o.said.newest.vector)
				w.upTo = max(w.upTo, o.said.newest.newest)
			}
		}
	}
	if row, some := m.missing(m.progress.Vector, w.whole); some {
		return []Lack{{row.Origin, -1}}
	}
	for _, o := range m.origins {
		if w.upTo > 0 && counted(o) && o.id != m.cfg.Self && had(m, o) < w.upTo {
			return []Lack{{o.id, -1}}
		}
	}
	return nil
}

// covered tells whether the author of a claim has w.
func (m *Machine) covered(c *claim, w clock.Vector) bool {
	return !slices.ContainsFunc(w, func(row clock.Row) bool { return !m.holds(c, row) })
}

// holds tells whether the author of a claim has an entry. Vectors leave out a closed log, but only who has the entry that ended it
// has all of it: that it is closed here says nothing of others.
func (m *Machine) holds(c *claim, row clock.Row) bool {
	if claimed(m, c, row.Origin) >= row.Time {
		return true
	}
	mem, _ := m.progress.Members.ByOrigin(row.Origin)
	return mem.State == member.Closed && row.Time <= mem.End && m.holds(c, clock.Row{Origin: mem.Closed.Origin, Time: mem.Closed.Time})
}

// freshness says as of when the log of another member is here whole. No clock of another location takes part: a heartbeat
// that answers to one of ours names the end of its author's log at a moment after ours was sent.
type freshness struct {
	known   bool
	at      int64 // monotonic milliseconds here
	waiting []answered
}

// answered is the end of a member's log as it answered to a heartbeat of ours.
type answered struct {
	sent int64 // the heartbeat of ours
	end  clock.Time
}

// heard takes an answer. Of those that wait for entries to be applied, the first and the newest are kept.
func (f *freshness) heard(a answered) {
	if len(f.waiting) == 2 {
		f.waiting = f.waiting[:1]
	}
	f.waiting = append(f.waiting, a)
}

// applied tells how far the member's log is applied here.
func (f *freshness) applied(at clock.Time) {
	for len(f.waiting) > 0 && f.waiting[0].end <= at {
		f.known, f.at = true, max(f.at, f.waiting[0].sent)
		f.waiting = slices.Delete(f.waiting, 0, 1)
	}
}

// within is strict, because the clock shows whole milliseconds.
func (f *freshness) within(now, age int64) bool { return f.known && now-f.at < age }

// since tells whether the log is here whole as of a heartbeat that was sent at a moment or later.
func (f *freshness) since(at int64) bool { return f.known && f.at >= at }

func (f *freshness) age(now int64) int64 {
	if !f.known {
		return -1
	}
	return now - f.at
}

// eagerness is how a peer and this location keep each other posted while somebody waits.
type eagerness struct {
	asking bool  // the next heartbeat is to ask
	from   int64 // what asks is not sent before, as an answer to it would not count
	answer bool  // the peer has asked and has no answer yet
	until  int64 // till then it is told at once of what changes
}

// asked notes that a peer wants to be answered at once.
func (m *Machine) asked(p *peer) {
	p.eager.answer, p.eager.until = true, m.now.Mono+eagerFor
	m.sleep, m.beatsAt = 0, 0
}

// asks tells whether a heartbeat to a peer should ask for an answer. An answer does not ask again, or two locations that
// both wait would never be silent.
func (m *Machine) asks(p *peer) bool {
	ask := len(m.wants.list) > 0 && (p.eager.asking || !p.eager.answer)
	p.eager.asking, p.eager.answer = p.eager.asking && m.now.Mono < p.eager.from, false
	return ask && p.feature >= EagerLevel
}
