package sim

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
)

// This file tests that a request waits as long as its consistency level demands. For example, a read that tolerates 500 ms of
// staleness must wait until its location has all older durable commits. A simulated location (site) hands such a wait condition, a
// replication.Want, to the real replication state machine. When the machine reports it as met, the simulation (world) checks that
// against its ledger, an independent record of all commits and of who has them. Times are in microseconds unless named otherwise.

// pendingWants holds the unfinished waits of one location by id.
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
		pause := w.shared(&rng, 50_000, 400_000) // random, and scaled up beyond ten locations
		w.after(pause, tick)
	}
	w.after(1_000_000, tick)
}

// requestLevel starts a request with a random consistency level.
func (s *site) requestLevel(rng *random) {
	progress := (store{s}).Progress()
	var want replication.Want
	switch rng.below(4) {
	case 3:
		want = replication.Want{Fresh: true, Now: true} // read everything that was committed before the request
	case 0:
		want = replication.Want{Fresh: true, AgeMs: rng.between(1, 800)} // read with bounded staleness
	case 1:
		want = replication.Want{Held: progress.Vector.Clone(), Copies: replication.Everywhere} // wait until all have what is applied here
	default:
		if progress.OwnEnd == 0 { // this location has committed nothing
			return
		}
		lastLocalCommit := clock.VectorOf(clock.Row{Origin: progress.Self, Time: progress.OwnEnd})
		want = replication.Want{Held: lastLocalCommit, Copies: 2 + rng.below(2)} // write concern of 2 or 3 copies
	}
	s.waitFor(want, nil)
}

// waitFor registers a replication condition, and abandons it after three seconds.
func (s *site) waitFor(want replication.Want, onMet func()) {
	s.pending.lastID++
	id := s.pending.lastID
	if s.pending.wants == nil {
		s.pending.wants = map[uint64]pendingWant{}
	}
	s.pending.wants[id] = pendingWant{want, s.w.now, onMet}
	s.machine.Want(s.instant(), id, s.w.tamperWant(s, want))
	s.settle() // perform the I/O that the state machine now asks for
	s.later(3_000_000, func() {
		if _, pending := s.pending.wants[id]; pending {
			delete(s.pending.wants, id)
			s.machine.CancelWant(s.instant(), id)
		}
	})
}

// wantMet ends a wait that replication reports as met. It calls onMet if there is one, and otherwise checks the claim against the
// ledger.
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
		s.w.ledger.CheckStaleness(s.book(), s.w.now-want.startedAt+want.AgeMs*1000)
	case want.Copies == replication.Everywhere:
		s.w.ledger.CheckOnAllMembers(s.book(), want.Held)
	default:
		s.w.ledger.CheckCopies(s.book(), want.Held[0], want.Copies)
	}
}

// tamperWant weakens a wait if the run has one of these deliberate bugs (w.mutant), which prove that the checks can fail. A
// linearizable read sets want.Of to the location that it must catch up with: the only writer of the document, its "home".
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

// tamperAnswer injects another deliberate bug. A peer's heartbeat echoes the send time of one of ours, which proves that its state is
// at least that recent. The bug substitutes the arrival time, so that the state seems fresher than it is.
func (w *world) tamperAnswer(s *site, msg replication.Message) replication.Message {
	if h, ok := msg.(replication.Heartbeat); ok && w.mutant == "age-by-arrival" && h.Echo >= 0 {
		h.Echo = s.mono()
		return h
	}
	return msg
}
