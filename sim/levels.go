package sim

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
)

// pendingWants holds, by id, the client requests at one location that wait for a replication.Want: a condition on the progress of replication.
type pendingWants struct {
	lastID uint64
	wants  map[uint64]pendingWant
}

type pendingWant struct {
	replication.Want
	startedAt int64  // in microseconds
	onMet     func() // continues a linearizable (strong) read; nil for requests that wantMet checks itself
}

// planLevels schedules requests whose consistency level depends on other locations: reads with bounded staleness, reads of what
// all locations have (stable reads), and writes that need several copies.
func (w *world) planLevels() {
	rng := w.rng.split()
	var tick func()
	tick = func() {
		if w.healed { // fault injection has ended
			return
		}
		if s := pick(&rng, w.sites); s.serves() { // the location accepts requests
			s.requestLevel(&rng)
		}
		w.after(w.shared(&rng, 50_000, 400_000), tick)
	}
	w.after(1_000_000, tick)
}

// requestLevel starts a request with a random consistency level.
func (s *site) requestLevel(rng *random) {
	p := (store{s}).Progress()
	var want replication.Want
	switch rng.below(4) {
	case 3:
		want = replication.Want{Fresh: true, Now: true} // read everything that was committed before the request
	case 0:
		want = replication.Want{Fresh: true, AgeMs: rng.between(1, 800)} // read with bounded staleness
	case 1:
		want = replication.Want{Held: p.Vector.Clone(), Copies: replication.Everywhere} // stable read
	default:
		if p.OwnEnd == 0 {
			return
		}
		want = replication.Want{Held: clock.VectorOf(clock.Row{Origin: p.Self, Time: p.OwnEnd}), Copies: 2 + rng.below(2)} // wait for 2 or 3 copies of the last local commit
	}
	s.waitFor(want, nil)
}

// waitFor registers a replication condition, and abandons it after three seconds.
func (s *site) waitFor(want replication.Want, then func()) {
	s.pending.lastID++
	id := s.pending.lastID
	if s.pending.wants == nil {
		s.pending.wants = map[uint64]pendingWant{}
	}
	s.pending.wants[id] = pendingWant{want, s.w.now, then}
	s.machine.Want(s.instant(), id, s.w.tamperWant(s, want))
	s.settle() // carry out the replication machine's effects
	s.later(3_000_000, func() {
		if _, pending := s.pending.wants[id]; pending {
			delete(s.pending.wants, id)
			s.machine.GiveUp(s.instant(), id)
		}
	})
}

// wantMet handles a want that replication reports as met. The ledger, the simulator's record of all commits, must agree.
func (s *site) wantMet(id uint64) {
	want, found := s.pending.wants[id]
	if !found {
		return
	}
	delete(s.pending.wants, id)
	s.w.count.Levels++
	s.w.report.Now = s.w.now
	s.w.event("met", s.index, id, 0)
	switch {
	case want.onMet != nil:
		want.onMet()
	case want.Now:
		s.w.ledger.CheckStaleness(s.book(), s.w.now-want.startedAt) // book is the location's name in the ledger
	case want.Fresh:
		s.w.ledger.CheckStaleness(s.book(), want.AgeMs*1000)
	case want.Copies == replication.Everywhere:
		s.w.ledger.CheckOnAllMembers(s.book(), want.Held)
	default:
		s.w.ledger.CheckCopies(s.book(), want.Held[0], want.Copies)
	}
}

// tamperWant applies the injected bugs (mutants) that wait for less than the client asked for.
func (w *world) tamperWant(s *site, want replication.Want) replication.Want {
	switch {
	case w.mutant == "copy-too-few" && want.Copies > 1:
		want.Copies--
	case w.mutant == "heard-before" && len(want.Of) > 0:
		want.Now, want.AgeMs = false, 1000
	case w.mutant == "wrong-home" && len(want.Of) > 0:
		want.Of = []clock.Origin{s.self}
	case w.mutant == "nearly-everywhere" && want.Copies == replication.Everywhere:
		want.Copies = len(s.core.Members().Counted()) - 1
	}
	return want
}

// tamperAnswer is a mutant that replaces the send time that a heartbeat echoes with the arrival time, so that the peer's state
// seems fresher than it is.
func (w *world) tamperAnswer(s *site, msg replication.Message) replication.Message {
	if h, ok := msg.(replication.Heartbeat); ok && w.mutant == "age-by-arrival" && h.Echo >= 0 {
		h.Echo = s.mono()
		return h
	}
	return msg
}
