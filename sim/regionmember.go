package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
)

// This file simulates the background work that moves and erases personal data. A fabric can be geo-partitioned into regions, such as
// "eu" and "us": child fabrics that only their member locations store. The documents of one person (a subject) live in one region,
// under a key prefix that is the subject's name. Progress is tracked by the hash of that name.
//
//   - In a move, the source region offers the documents to the target, which imports them under a new name or refuses them.
//   - An erasure deletes the documents, and is passed on to the regions in which the subject had other names.
//   - After either, each member purges the traces of the deleted documents from its store and log, and commits a confirmation.
//
// The production code, subject.State, plans each step. This file commits and sends the steps in virtual time. Code that mentions
// Mutant or tamper injects a deliberate bug, to prove that the simulator's checks catch it.

// stepRetryInterval is how long a member waits for the outcome of a step before it plans it again, in microseconds.
const stepRetryInterval = 500_000

// regionMember does that work at one replica of a region, and copies schemas from the parent fabric. It stands in for subject.Runner
// and regionschema.Copier.
type regionMember struct {
	planet   *planet          // the simulation run
	site     *site            // the simulated replica
	retryAt  map[string]int64 // when a running step may be retried, by a key such as its subject's hash
	salvage  salvager         // recovers this replica's unreplicated writes after an eviction
	purging  bool             // tells injected bugs that the current write batch belongs to a purge
	deciding bool             // tells injected bugs that an import or a refusal is being prepared
}

func newRegionMember(p *planet, s *site) *regionMember {
	m := &regionMember{planet: p, site: s, retryAt: map[string]int64{}, salvage: salvager{planet: p, site: s}}
	// A round runs only while the replica is idle: it serves requests and has no commit in flight. It first brings the schema up to
	// date. After an eviction, purges wait until the replica's unreplicated writes are committed again.
	p.repeat(regionalTick, func() {
		if p.isIdle(s) && p.definitions.copySchema(s) {
			recoveryDone := m.salvage.step()
			m.advanceMovesAndErasures()
			if recoveryDone && p.isIdle(s) {
				m.purge()
			}
		}
	})
	return m
}

// openState opens a read snapshot of the replica, from which the next steps are planned.
func (m *regionMember) openState() *subject.State {
	state := subject.Open(m.site.core, m.site.w.scope.region, m.site.wall())
	state.PageRows = int(m.planet.cfg.Seed % 3) // a person has up to three documents
	return state
}

// tryBegin reports whether the step with this key may start now. If so, it blocks the key for stepRetryInterval.
func (m *regionMember) tryBegin(key string) bool {
	if m.retryAt[key] > m.planet.now {
		return false
	}
	m.retryAt[key] = m.planet.now + stepRetryInterval
	return true
}

// commit starts to commit t, unless t is nil or tryBegin still blocks the hash.
func (m *regionMember) commit(hash string, t *fabric.Transaction) {
	if t != nil && m.tryBegin(hash) {
		m.planet.commit(m.site, t, func(clock.Stamp, error) { delete(m.retryAt, hash) })
	}
}

// planAndCommit commits the transaction that next derives from the current state.
func (m *regionMember) planAndCommit(hash string, next func(*subject.State) (*fabric.Transaction, error)) {
	state := m.openState()
	defer state.Close()
	if t, err := next(state); m.planet.ok(m.site, err) {
		m.commit(hash, t)
	}
}

// advanceMovesAndErasures advances each unfinished move and erasure.
func (m *regionMember) advanceMovesAndErasures() {
	if !m.planet.isIdle(m.site) {
		return
	}
	state := m.openState()
	defer state.Close()
	active, err := state.Active()
	m.planet.ok(m.site, err)
	for _, hash := range active {
		step, err := state.Step(hash)
		step = m.tamperStep(state, hash, step)
		switch {
		case !m.planet.ok(m.site, err): // ok has failed the run
		case step.Commit != nil:
			m.commit(hash, step.Commit)
		case step.Offer != nil && m.tryBegin("call "+hash):
			m.sendOffer(*step.Offer)
		case len(step.Notify) > 0 && m.tryBegin("call "+hash):
			m.propagateErasure(hash, step.Notify)
		}
	}
}

// sendOffer sends the documents of a moving subject to a member of the target region, and commits the answer.
func (m *regionMember) sendOffer(o subject.Offer) {
	p := m.planet
	commitAnswer := func(a *subject.Answer) {
		m.planAndCommit(o.From.Record, func(state *subject.State) (*fabric.Transaction, error) {
			t, err := state.ApplyAnswer(&o, a)
			if t != nil && a.Imported {
				p.count.Imports++
			} else if t != nil && !a.More {
				p.count.RefusedMoves++
			}
			return t, err
		})
	}
	target := pick(&p.rng, p.regionOf(o.To).sites)
	p.send(m.site, target, func() {
		p.members[target].receiveOffer(o, 10, func(a *subject.Answer) { p.send(target, m.site, func() { commitAnswer(a) }) })
	})
	if p.cfg.Mutant == "reopen-on-timeout" && !p.healed {
		m.site.later(stepRetryInterval, func() { commitAnswer(&subject.Answer{Refusal: "timeout"}) })
	}
}

// receiveOffer imports or refuses an offer. It replies once all members have the decision, and checks for that up to polls more times.
func (m *regionMember) receiveOffer(o subject.Offer, polls int, reply func(*subject.Answer)) {
	p, s := m.planet, m.site
	if !p.isIdle(s) {
		return
	}
	if person := p.people.findByName(o.To); !slices.Contains(person.offeredNames, o.To) {
		person.offeredNames = append(person.offeredNames, o.To)
	}
	decided := o
	if o.Last == "" && p.rng.chance(25) { // pretend that the documents violate a constraint
		decided.Refusal = "it violates a promise or a schema"
	}
	state := m.openState()
	defer state.Close()
	if p.cfg.Mutant == "answer-before-stable" {
		state.Stable = s.w.ledger.Holds(s.book()) // treats all writes that this member has as fully replicated
	}
	t, answer, err := state.Import(&decided)
	switch {
	case !p.ok(s, err):
		return
	case answer != nil:
		m.tamperRepeatedOffer(&o, answer)
		reply(answer)
		return
	case t != nil && m.tryBegin(o.To):
		m.commitDecision(t)
	}
	if polls > 0 {
		s.later(regionalTick, func() { m.receiveOffer(o, polls-1, reply) })
	}
}

// commitDecision commits an import or a refusal. Now and then the member is evicted before any other member has the decision.
func (m *regionMember) commitDecision(t *fabric.Transaction) {
	p, s := m.planet, m.site
	s.submit(&commit{
		prepare: func() (*fabric.Prepared, error) {
			m.deciding = true
			defer func() { m.deciding = false }()
			return s.core.Prepare(*t, s.wall())
		},
		judge: func(*check.Entry) { // called with the log entry of the decision
			if p.rng.chance(30) && p.hasFault("evict") {
				s.w.isolate(s, 4_000_000) // cut it off from its own region only, so that it can still answer the source
				p.after(3*regionalTick, func() { p.evict(s.name, 0) })
			}
		},
		done: func(_ bool, stamp clock.Stamp) { m.salvage.recordCommit(stamp, t.Writes, false) },
	})
}

// propagateErasure passes an erasure on to the names (key prefixes) that its subject had in other regions.
func (m *regionMember) propagateErasure(hash string, erasures []subject.Erasure) {
	p, confirmed := m.planet, map[subject.Link]bool{}
	for _, e := range erasures {
		target := pick(&p.rng, p.region(e.Region).sites)
		p.send(m.site, target, func() {
			if !p.members[target].eraseFormerName(e) {
				return
			}
			p.send(target, m.site, func() {
				if confirmed[e.Link] = true; len(confirmed) == len(erasures) {
					m.planAndCommit(hash, func(state *subject.State) (*fabric.Transaction, error) { return state.MarkNotified(hash, e.Now) })
				}
			})
		})
	}
}

// eraseFormerName erases an earlier name of a subject, and reports whether all members of the region have that erasure.
func (m *regionMember) eraseFormerName(e subject.Erasure) bool {
	state := m.openState()
	defer state.Close()
	t, refusal := state.Erase(e)
	m.commit(e.Record, t)
	stable, err := state.IsStable(e.Record)
	return m.planet.ok(m.site, err) && stable && t == nil && refusal == nil
}

// purge makes one pass over the store for each subject whose remaining data this member must delete, and confirms the purges that are done.
func (m *regionMember) purge() {
	state := m.openState()
	defer state.Close()
	due, completions, err := state.Purges()
	m.planet.ok(m.site, err)
	// Run the purges that are due, and confirm those that finish. Then commit the last step of any finished move or erasure.
	due = slices.DeleteFunc(due, func(one subject.Purge) bool { return !m.tryBegin("purge "+one.Hash) || !m.runPurgePass(one) })
	if len(due) > 0 {
		m.salvage.pruneFile() // the writes saved at an eviction may hold personal data too
		m.planet.commit(m.site, state.Confirm(due), nil)
	}
	for _, t := range completions {
		m.commit(t.Writes[0].Key, t)
	}
}

// runPurgePass runs one purge over the whole store, and reports whether the subject is now fully purged.
func (m *regionMember) runPurgePass(purge subject.Purge) (done bool) {
	s, pass := m.site, fabric.Erasure{Subjects: []string{purge.Hash}, Now: purge.Immediate}.Purge()
	m.purging = true
	defer func() { m.purging = false }()
	for more := true; more && s.up; {
		var err error
		s.core.Begin()
		more, err = pass.Step(s.core, s.wall())
		m.planet.ok(s, err)
		s.seal() // write the batch to the store
	}
	if pass.WaitsFor != "" {
		s.w.trace("%s: the purge of %s waits for %s", s, purge.Hash, pass.WaitsFor)
	}
	return len(pass.Done) > 0
}

// pendingWork describes the member's unfinished work, or returns "".
func (m *regionMember) pendingWork() string {
	state := m.openState()
	defer state.Close()
	active, err := state.Active()
	switch {
	case !m.planet.isIdle(m.site):
		return "a commit is under way"
	case m.planet.ok(m.site, err) && len(active) > 0:
		return "the move or erasure of " + active[0] + " has not ended"
	case !m.salvage.isDone():
		return "the salvage has not ended"
	}
	return ""
}
