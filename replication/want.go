package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Replication is asynchronous, but a request can ask for more: "reply once my write is at three locations", or "read data that is at
// most 500 ms old". This file implements those waits. The caller registers a condition with Machine.Want, which does not block. The
// state machine emits Met when the condition holds, unless the caller has cancelled it with CancelWant.
//
// Each member (a location that replicates the fabric) appends its commits to its own log, and applies the logs of the others. Heartbeats
// carry progress reports (type claim), which say how far their author has got in each log. A wait asks for new reports at once, and
// is checked again as reports and log entries arrive.

// Want is a wait condition that depends on other members: a write concern (Held, Copies), a freshness bound for a read (Fresh),
// or both. All fields that are set must hold. The zero Want always holds.
type Want struct {
	// Held is a version vector. The entries up to it must be durable at Copies locations, including this one, or at every member if
	// Copies is Everywhere.
	Held   clock.Vector
	Copies int
	// Fresh requires that everything that was durable at a member AgeMs before the start of the wait is applied here.
	// If Now is set, AgeMs is ignored, and everything that was durable at the start of the wait is required.
	Fresh bool
	AgeMs int64
	Now   bool
	// Of limits Fresh to these members. Empty means all.
	Of []clock.Origin
	// Whole extends Now to everything that the members had applied when they answered, not
	// only their own logs.
	Whole bool
	// DeputyOf makes the want a confirmation (confirm.go): a deputy, asked from now on, must have Held on disk. It names the
	// incarnation of this location at which the operation ran, and never holds at another. It holds at once while failover is off.
	// The other fields are then ignored.
	DeputyOf clock.Origin
	// Bulk says that Held is a chunk of a file. Runner.Await then only waits until the links have room for the next one.
	Bulk     bool
	caughtUp clock.Vector // with Bulk: members that lack this are not awaited
}

// Everywhere, as Want.Copies, stands for all members.
const Everywhere = -1

// AwaitedMember is a member that a Want waits for.
type AwaitedMember struct {
	Origin clock.Origin // the member's replica id, which also names its log; 0 if no member can be named
	AgeMs  int64        // age of the local copy of its log, or -1 if unknown; only for Want.Fresh
}

// Met reports that a want holds.
type Met struct{ ID uint64 }

func (Met) effect() {}

const (
	beatEager   = 2    // milliseconds between heartbeats to a peer that has asked
	eagerWindow = 1000 // milliseconds for which a peer that asked gets changes immediately
)

// wants holds the conditions that callers wait for.
type wants struct {
	list  []pendingWant
	dirty bool // an event may have satisfied one
	// freshUntil is the time before which an idle fabric must not suspend its heartbeats. Each want with bounded staleness extends it.
	freshUntil int64
}

type pendingWant struct {
	id             uint64
	began          int64
	after          int64        // for Want.Now: only answers to heartbeats from this time on count
	requiredVector clock.Vector // for Want.Whole: what the members had; nil until all have answered
	requiredTime   clock.Time   // the same for members that report a time instead of a vector
	Want
}

// Want starts a wait and asks the other members immediately. The machine emits Met with the
// same id when w holds.
func (m *Machine) Want(now Instant, id uint64, w Want) {
	if !m.enter(now) { // the other members have rejected this replica, so it must do nothing more
		return
	}
	if w.DeputyOf != 0 {
		awaitDeputy(m, id, w)
		return
	}
	if w.Fresh && !w.Now {
		m.wants.freshUntil = m.now.Mono + freshnessWindow
		for _, p := range m.peers {
			p.idle.wanted = false // resume heartbeats on idle links
		}
	}
	// The clock has millisecond resolution, so a heartbeat with the current time may predate this call.
	pending := pendingWant{id: id, began: m.now.Mono, after: now.Mono + 1, Want: w}
	if len(m.awaitedMembers(&pending, true)) == 0 {
		m.emit(Met{id})
		return
	}
	m.wants.list = append(m.wants.list, pending)
	// Ask the members for their progress without delay. Connected peers get the request in their next heartbeat. Without a full
	// mesh, it also travels to all members in this location's next progress report.
	m.claims.nextQuestionAt, m.claims.timesAsked, m.beatsAt = pending.after, 0, 0
	for _, p := range m.peers {
		if len(w.Held) == 0 && !w.appliesTo(p.origin) {
			continue
		}
		p.eager.asking = true
		if w.Now {
			p.eager.from = pending.after
		}
	}
	m.settle() // runs the work that is now due
}

// CancelWant cancels a wait and returns the members that were missing.
func (m *Machine) CancelWant(now Instant, id uint64) []AwaitedMember {
	m.enter(now)
	i := slices.IndexFunc(m.wants.list, func(w pendingWant) bool { return w.id == id })
	if i < 0 {
		return cancelConfirmation(m, id)
	}
	w := m.wants.list[i]
	m.wants.list, m.sleep = slices.Delete(m.wants.list, i, i+1), 0 // a zero m.sleep forces the next wakeup to be recomputed
	return m.awaitedMembers(&w, false)
}

// meetWants emits Met for the wants that hold.
func (m *Machine) meetWants() {
	if !m.wants.dirty || len(m.wants.list) == 0 {
		return
	}
	m.wants.dirty = false
	unmet := m.wants.list[:0]
	for i := range m.wants.list {
		if w := &m.wants.list[i]; len(m.awaitedMembers(w, true)) > 0 {
			unmet = append(unmet, *w)
		} else {
			m.emit(Met{w.id})
		}
	}
	clear(m.wants.list[len(unmet):])
	m.wants.list = unmet
}

// awaitedMembers returns the members that a want waits for, judging by their progress reports. If stopAtFirst is true,
// it may stop after finding one.
func (m *Machine) awaitedMembers(w *pendingWant, stopAtFirst bool) []AwaitedMember {
	if w.Bulk {
		return w.slowerMembers(m)
	}
	var out []AwaitedMember
	if w.Fresh {
		if out = w.staleMembers(m, stopAtFirst); stopAtFirst && len(out) > 0 {
			return out
		}
	}
	// The write concern is met if it names no entries, or if it needs all members and the entries are stable: known to be at all of them.
	if len(w.Held) == 0 || w.Copies == Everywhere && m.claimCovers(&claim{vector: m.assess.stable}, w.Held) {
		return out
	}
	if stopAtFirst && w.Copies == Everywhere {
		return append(out, AwaitedMember{AgeMs: -1}) // naming the members would compare a vector with each of them
	}
	// Count the other current members that have the entries. For a number of copies, a member's newest report is enough, or the
	// version vector in its last heartbeat. Everywhere is stricter: a report counts only once everything that its author had written
	// by then is applied here. o.said.counted holds such a report.
	staleCount := len(out)
	copies := 1
	for _, o := range m.origins {
		switch {
		case !counted(o) || o.id == m.cfg.Self: // not a current member, or this location
		case w.Copies != Everywhere && o.state == member.Evicting:
			// The member is being removed by force. Its copy may be gone: the location may have rejoined with another disk.
		case w.Copies == Everywhere && m.claimCovers(&o.said.counted, w.Held),
			w.Copies != Everywhere && (m.claimCovers(&o.said.newest, w.Held) || neighbourCovers(m, o, w.Held)):
			copies++
		default:
			out = append(out, AwaitedMember{o.id, -1})
		}
	}
	if w.Copies != Everywhere && copies >= w.Copies {
		return out[:staleCount]
	}
	if len(out) == 0 { // no other member is known
		out = append(out, AwaitedMember{AgeMs: -1})
	}
	return out
}

// appliesTo reports whether Fresh applies to a member.
func (w *Want) appliesTo(o clock.Origin) bool { return len(w.Of) == 0 || slices.Contains(w.Of, o) }

// staleMembers returns the members whose logs are not as fresh as the want requires. If stopAtFirst is true, it may stop after finding one.
func (w *pendingWant) staleMembers(m *Machine, stopAtFirst bool) (out []AwaitedMember) {
	for _, id := range w.Of {
		if o := m.known(id); o == nil || !counted(o) {
			out = append(out, AwaitedMember{id, -1}) // the member cannot answer
		}
	}
	if len(w.Of) == 0 && m.progress.Founders != nil {
		// Several locations created the fabric concurrently. One of them is not known here yet, and may have written anything.
		out = append(out, AwaitedMember{AgeMs: -1})
	}
	for _, o := range m.origins {
		if stopAtFirst && len(out) > 0 {
			return out
		}
		if !counted(o) || o.id == m.cfg.Self || !w.appliesTo(o.id) {
			continue
		}
		if w.Now && !o.fresh.isCompleteAsOf(w.after) || !w.Now && !o.fresh.within(w.began, w.AgeMs) {
			out = append(out, AwaitedMember{o.id, o.fresh.age(m.now.Mono)})
		}
	}
	if w.Whole && len(out) == 0 {
		return w.firstIncompleteLog(m)
	}
	return out
}

// firstIncompleteLog returns a log in which this location is behind what the members had applied when they answered, or nil.
// Later entries do not count, or a wait for a busy member would never end.
func (w *pendingWant) firstIncompleteLog(m *Machine) []AwaitedMember {
	// The first call fixes the target from the members' newest reports. A report has either a version vector, or only an upper
	// bound of the timestamps that the member has. All logs must then be complete here up to that bound.
	if w.requiredVector == nil {
		w.requiredVector = clock.Vector{}
		for _, o := range m.origins {
			if counted(o) && o.id != m.cfg.Self && w.appliesTo(o.id) {
				report := &o.said.newest
				w.requiredVector = w.requiredVector.Max(report.vector)
				w.requiredTime = max(w.requiredTime, report.newest)
			}
		}
	}
	if row, found := m.missing(m.progress.Vector, w.requiredVector); found {
		return []AwaitedMember{{row.Origin, -1}}
	}
	for _, o := range m.origins {
		if w.requiredTime > 0 && counted(o) && o.id != m.cfg.Self && completeThrough(m, o) < w.requiredTime {
			return []AwaitedMember{{o.id, -1}}
		}
	}
	return nil
}

// claimCovers reports whether the author of the progress report c has all entries up to the version vector w.
func (m *Machine) claimCovers(c *claim, w clock.Vector) bool {
	return !slices.ContainsFunc(w, func(row clock.Row) bool { return !m.claimHasEntry(c, row) })
}

// claimHasEntry reports whether the author of c has the log row.Origin up to row.Time.
//
// When a member leaves or is removed, an entry in another member's log records where its log ends, and version vectors omit the ended
// log from then on. A report that omits it could also predate that, so it proves the whole log only if it covers the closing entry.
func (m *Machine) claimHasEntry(c *claim, row clock.Row) bool {
	if claimed(m, c, row.Origin) >= row.Time {
		return true
	}
	mem, _ := m.progress.Members.ByOrigin(row.Origin)
	closingEntry := clock.Row{Origin: mem.Closed.Origin, Time: mem.Closed.Time}
	return mem.State == member.Closed && row.Time <= mem.End && m.claimHasEntry(c, closingEntry)
}

// freshness tracks how old the local copy of another member's log is, without comparing clocks. Suppose that a heartbeat leaves at
// local time 100, and the member answers that its log ends at entry E. Once E is applied here, the copy is complete as of 100.
type freshness struct {
	known      bool
	completeAt int64 // monotonic milliseconds here
	unapplied  []logEnd
}

// logEnd is the end of a member's log, as named in its answer to a heartbeat.
type logEnd struct {
	sent int64 // when this location sent the heartbeat
	end  clock.Time
}

// heard records an answer. Of the answers whose entries are not applied yet, it keeps the
// first and the newest.
func (f *freshness) heard(a logEnd) {
	if len(f.unapplied) == 2 {
		f.unapplied = f.unapplied[:1]
	}
	f.unapplied = append(f.unapplied, a)
}

// applied records how far the member's log is applied here.
func (f *freshness) applied(at clock.Time) {
	for len(f.unapplied) > 0 && f.unapplied[0].end <= at {
		f.known, f.completeAt = true, max(f.completeAt, f.unapplied[0].sent)
		f.unapplied = slices.Delete(f.unapplied, 0, 1)
	}
}

// within reports whether the local copy of the log is less than age old. It compares strictly because the clock has millisecond resolution.
func (f *freshness) within(now, age int64) bool { return f.known && now-f.completeAt < age }

// isCompleteAsOf reports whether the log is complete as of a heartbeat sent at or after the given time.
func (f *freshness) isCompleteAsOf(at int64) bool { return f.known && f.completeAt >= at }

func (f *freshness) age(now int64) int64 {
	if !f.known {
		return -1
	}
	return now - f.completeAt
}

// eagerState tracks the immediate heartbeats between this location and a peer while a caller waits.
type eagerState struct {
	asking bool  // the next heartbeat requests an answer
	from   int64 // earliest time of a request whose answer counts
	answer bool  // the peer has asked and has no answer yet
	until  int64 // the time until which the peer gets changes immediately

	confirmAskedAt int64 // when the peer, a deputy, was last asked to confirm
	plainBeatAt    int64 // when it last got a heartbeat without Confirm
}

// asked records that a peer wants an immediate answer.
func (m *Machine) asked(p *peer) {
	p.eager.answer, p.eager.until = true, m.now.Mono+eagerWindow
	m.sleep, m.beatsAt = 0, 0 // recompute the next wakeup and the next heartbeat
}

// asks reports whether a heartbeat should request an answer. An answer does not ask again,
// or two waiting locations would exchange heartbeats without pause.
func (m *Machine) asks(p *peer) bool {
	ask := asksDeputy(m, p) || len(m.wants.list) > 0 && (p.eager.asking || !p.eager.answer)
	p.eager.asking, p.eager.answer = p.eager.asking && m.now.Mono < p.eager.from, false
	return ask
}
