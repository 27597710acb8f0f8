package sim

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/sim/check"
)

// The voters of a run with failover are an ideal register, which a location can use while it has links to two of three. Requests and
// replies are late or lost, and some are stale. What a location does with the register is the production code, cluster.Decide.

// voters are the groups that were ever named. One run in four has none. A group has the places of its sites for origins.
type voters struct {
	named  member.Voters
	stored map[member.Voters][]cluster.SwapReply // all versions
	rng    random
}

// decisions mirrors what a real location keeps in memory of its proposals.
type decisions struct{ running, inDoubt bool }

const swapTimeout = 3_000_000

var errNoMajority = errors.New("no majority of the voters answers")

func voterMutants() []Mutant {
	return []Mutant{
		{"no-record", "a deputy takes over from the anchor without the voters", []check.Property{check.Durability, check.Ownership, check.Convergence}},
		{"no-withdrawal", "a takeover that was recorded but never committed stays in the record", []check.Property{check.Convergence}},
		{"voter-lease", "a location gives no answers while it cannot reach the voters", []check.Property{check.Convergence}},
		{"no-second-answer", "during an eviction, a join that has lost its answer is not answered again", []check.Property{check.Convergence}},
		{"hasty-heir", "a new anchor inherits from closed members during the eviction of the old one", []check.Property{check.Ownership}},
		{"early-admission", "a join is answered before a deputy has it", []check.Property{check.Durability}},
	}
}

// nameVoters makes a new group.
func (w *world) nameVoters(rng *random) {
	v, first := &w.voters, rng.below(len(w.sites))
	if v.named.Nonce++; v.stored == nil {
		v.stored, v.rng = map[member.Voters][]cluster.SwapReply{}, rng.split()
	}
	for i := range 3 {
		v.named.Origins[i] = clock.Origin(1 + (first+i*(len(w.sites)/3))%len(w.sites))
	}
}

// reachesVoters counts a location that has left the fabric as running, because it is still in the planet.
func (w *world) reachesVoters(s *site, group member.Voters) bool {
	return len(slices.DeleteFunc(group.All(), func(o clock.Origin) bool {
		v := w.sites[o-1]
		return !v.up && !v.state.dead || v != s && (w.net.link(s.index, v.index).cut || w.net.link(v.index, s.index).cut)
	})) >= 2
}

// swap calls then exactly once. A request that has timed out may take effect later.
func (s *site) swap(e cluster.Swap, then func(cluster.Outcome)) {
	w, finished := s.w, false
	end := func(o cluster.Outcome) {
		if !finished {
			finished = true
			then(o)
		}
	}
	w.after(swapTimeout, func() { end(cluster.Outcome{Err: errNoMajority}) })
	if !w.reachesVoters(s, e.Voters) {
		return
	}
	delay := w.voters.rng.between(5_000, 200_000)
	if !w.healed && w.voters.rng.chance(5*w.net.loss) {
		delay = w.voters.rng.between(swapTimeout/2, 3*swapTimeout)
	}
	w.after(delay, func() {
		v := &w.voters
		if w.mutant == "no-record" {
			v.stored[e.Voters] = make([]cluster.SwapReply, e.Version)
		}
		if len(v.stored[e.Voters]) == int(e.Version) {
			v.stored[e.Voters] = append(v.stored[e.Voters], cluster.SwapReply{Version: e.Version + 1, Record: e.Record})
			w.event("record", s.index, e.Version+1, uint64(e.Record.EndedBy))
			w.strike(s)
		}
		later := v.stored[e.Voters][e.Version:]
		reply := later[len(later)-1]
		if v.rng.chance(10 * w.net.loss) { // a deposed leader answers
			reply = pick(&v.rng, later)
		}
		body, err := json.Marshal(reply)
		if w.reachesVoters(s, e.Voters) {
			w.after(v.rng.between(5_000, 200_000), func() { end(cluster.Outcome{Body: body, Err: err}) })
		}
	})
}

// needsBallot reports whether a change must go through decide.
func (s *site) needsBallot(change member.Change) bool {
	return s.up && change.Ballot == nil && s.core.Members().NeedsBallot(change, s.core.Self())
}

// decide commits a change that the voters must record first, or withdraws earlier proposals.
func (s *site) decide(d *cluster.Decide, then func(cluster.Outcome)) {
	if s.decisions.running {
		then(cluster.Outcome{Err: errBusy})
		return
	}
	s.decisions.running = true
	d.Fabric, d.Nonce = fabricView{s}, s.rng.next()
	s.run(d.Next, func(_ []byte, err error) {
		s.decisions.running = false
		if err == nil && d.Withdraw {
			s.decisions.inDoubt = false
		} else if err != nil && d.Proposed {
			s.decisions.inDoubt = true
		}
		then(cluster.Outcome{Err: err})
	})
}

func (w *world) withdrawProposals() {
	for _, s := range w.sites {
		if s.up && s.decisions.inDoubt && w.mutant != "no-withdrawal" {
			s.decide(&cluster.Decide{Withdraw: true}, func(cluster.Outcome) {})
		}
	}
}
