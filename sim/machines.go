package sim

import (
	"bytes"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// A location (a site, in the simulator) can consist of several machines that replicate one store with Raft. One of them runs the fabric
// at a time. This file injects failovers between them, which must lose no acknowledged commit and must not stall replication:
//   - In a takeover the leader dies, and the connections (streams) to other locations break with it.
//   - In a move only the fabric changes machines, by plan or after a crash. The connections stay up.
//
// Raft is not simulated: the site's one disk stands for its log. A synced batch is committed, and an unsynced one may or may not survive
// the death of its writer. Branches on a mutant inject a bug on purpose, to prove that the checks find it; see failoverMutants.

// host is the machine that currently runs a site's fabric.
type host struct {
	start      uint64 // random ID by which peers recognize a restart (replication.Config.Start)
	generation uint32 // counts the moves to another machine since start was drawn
	monoShift  int64  // milliseconds by which the monotonic clock of replication is ahead of virtual time
	moving     bool   // the fabric is closed, but its replication connections (streams) are up
	kept       int    // pending batches that survived the last stop
}

// open sets start and generation before replication restarts, and reports whether it inherits the connections.
func (h *host) open(rng *random, mutant string) (moved bool) {
	moved, h.moving = h.moving, false
	switch {
	case !moved || mutant == "new-start":
		h.start, h.generation = rng.next(), 0
	case mutant != "ignored-generation":
		h.generation++
	}
	return moved
}

// hasStreams reports whether a location keeps its replication connections open.
func (n *network) hasStreams(s *site) bool { return s.up || s.host.moving }

// failovers injects either moves or, if moves is false, takeovers.
type failovers struct {
	w     *world
	moves bool
}

// Times of failovers, in microseconds.
const (
	failoverInterval   = 2_000_000
	commitPollInterval = 1_000   // between checks for a commit to interrupt
	commitWaitTimeout  = 500_000 // after which the machine is killed even if no commit is pending
)

// plan schedules the faults. It draws no random number unless they are enabled, so other runs keep their schedules.
func (f failovers) plan(enabled bool) {
	if enabled {
		f.w.repeatedly(&f.w.rng, failoverInterval, f.w.cfg.Duration.Microseconds(), f.begin)
	}
}

// isEligible reports whether a failover may hit a site now.
func (f failovers) isEligible(s *site) bool {
	faultsEnded := f.w.healed
	diskRolledBack := s.state.notice
	rejectedByPeers := s.state.rejected != 0
	return s.up && !faultsEnded && !diskRolledBack && !rejectedByPeers
}

// begin injects one failover at a random location. Unless it is a planned move, it first waits for a commit to interrupt.
func (f failovers) begin(rng *random) {
	s := pick(rng, f.w.sites)
	if !f.isEligible(s) {
		return
	}
	if f.moves && s.serves() && rng.chance(40) {
		f.drainAndMove(s, rng)
		return
	}
	var lagging *memory.DB
	if f.w.mutant == "lagging-successor" {
		lagging = s.disk.Clone()
	}
	deadline := f.w.now + commitWaitTimeout
	var poll func()
	poll = func() {
		if !hasCommits(s.flight) && f.w.now < deadline { // flight holds the group commits that await their sync
			s.later(commitPollInterval, poll)
		} else if f.isEligible(s) {
			f.kill(s, rng)
			if lagging != nil {
				s.disk = lagging
			}
		}
	}
	poll()
}

func hasCommits(groups []inFlight) bool {
	return slices.ContainsFunc(groups, func(g inFlight) bool { return len(g.commits) > 0 })
}

// drainAndMove is a planned move: new requests are refused, and the pending ones are answered first.
func (f failovers) drainAndMove(s *site, rng *random) {
	s.holdoff = f.w.now + 1 // refuse new requests
	s.seal()                // write the open group commit; a disk fault takes the site down
	if !s.up {
		return
	}
	if err := s.disk.Sync(); err != nil {
		s.broke("draining", err)
		return
	}
	s.durable(len(s.flight)) // acknowledge all pending commits
	if f.isEligible(s) {
		f.w.count.PlannedMoves++
		f.handOver(s, rng, rng.between(1_000, 50_000))
	}
}

// kill crashes the machine. Callers never learn the outcome of their pending commits.
func (f failovers) kill(s *site, rng *random) {
	count := &f.w.count
	if f.moves {
		count.ForcedMoves++
	} else {
		count.Takeovers++
		for _, other := range f.w.sites {
			if other != s && rng.chance(50) { // the others notice only when the new stream replaces the old one
				f.w.net.broken(other, s)
			}
		}
	}
	f.handOver(s, rng, rng.between(10_000, 1_000_000))
	// Count whether commits that still awaited their sync have survived the crash, and whether any were lost.
	kept := min(s.host.kept, len(s.flight))
	if hasCommits(s.flight[:kept]) {
		count.InDoubtKept++
	}
	if hasCommits(s.flight[kept:]) {
		count.InDoubtLost++
	}
}

// handOver closes the fabric, and opens it after a pause on a machine with other clocks.
func (f failovers) handOver(s *site, rng *random, pause int64) {
	kind, oldDisk := "takeover", s.disk
	if f.moves {
		kind = "move"
	}
	f.w.event(kind, s.index, uint64(s.host.generation), uint64(pause))
	s.host.moving = f.moves
	s.stopped() // close the fabric as a crash does
	// The next machine gets another wall-clock offset, unless a fault has put the clock out of bounds, and another monotonic clock.
	if offset := s.timing.offset; max(offset, -offset) <= clock.DefaultMaxOffset {
		s.timing.offset = rng.between(-700, 700)
	}
	const dayMs = 86_400_000
	mono := rng.between(1, dayMs)
	if rng.chance(50) { // the new clock repeats recent times of the old one, which peers' heartbeats in flight still echo
		mono = max(1, s.mono()+s.host.monoShift-pause/1000-rng.between(0, 300))
	}
	s.host.monoShift = mono - s.mono()
	f.w.restart(s, pause)
	// Two injected bugs alter the disk: one lets timestamps go back, the other applies the old machine's unsynced batches late.
	switch f.w.mutant {
	case "ignored-ceiling":
		f.rewriteDisk(s, dropCeiling)
	case "deposed-writer":
		withUnsynced := oldDisk.Crash(func(pending int) int { return pending })
		f.w.after(pause, func() {
			f.rewriteDisk(s, func(disk *memory.DB, b kv.Batch) error { return copyChanges(withUnsynced, disk, b) })
		})
	}
}

// failoverMutants lists the bugs that can be injected into takeovers and moves.
func failoverMutants() []Mutant {
	type breaks = []check.Property
	return []Mutant{
		{"ignored-generation", "after a move, replication uses the counters and times of the first generation", breaks{check.Convergence, check.Staleness, check.Metadata}},
		{"new-start", "a move draws a new start number although the streams stay up", breaks{check.Delivery}},
		{"ignored-ceiling", "a successor stamps above the last stored stamp, not above the clock ceiling", breaks{check.Causality}},
		{"lagging-successor", "a successor opens the fabric before it has all acknowledged batches", breaks{check.Durability}},
		{"deposed-writer", "a batch of a deposed writer is applied after its successor has opened the fabric", breaks{check.Merge, check.Convergence, check.Delivery}},
	}
}

// rewriteDisk writes directly to a location's disk, bypassing the database. Only mutants use it.
func (failovers) rewriteDisk(s *site, fill func(*memory.DB, kv.Batch) error) {
	batch := s.disk.NewBatch()
	err := fill(s.disk, batch)
	if err == nil && batch.Count() > 0 {
		if _, err = s.disk.Apply(batch); err == nil {
			err = s.disk.Sync()
		}
	}
	if err != nil {
		s.broke("injecting a mutant", err)
	}
}

// dropCeiling lowers the clock ceiling to the last stored timestamp (head.Mark). The ceiling is a durable upper bound of the times that
// a location has used. A successor must start above it, so that timestamps keep rising.
func dropCeiling(disk *memory.DB, batch kv.Batch) error {
	keys := layout.NewKeys(fabricNumber)
	head, found, err := sequencer.ReadHead(disk, keys)
	if found {
		head.Ceiling = head.Mark
		batch.Set(keys.State(layout.StateHead), sequencer.AppendStoredHead(nil, head))
	}
	return err
}

// copyChanges adds the records of one store that another lacks to a batch.
func copyChanges(from, to *memory.DB, batch kv.Batch) error {
	it, err := from.Scan(nil, nil)
	if err != nil {
		return err
	}
	for it.Next() {
		old, found, err := to.Get(it.Key())
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if !found || !bytes.Equal(old, it.Value()) {
			batch.Set(it.Key(), it.Value())
		}
	}
	return it.Close()
}
