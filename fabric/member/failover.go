package member

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/geo"
)

// With failover, the anchor evicts a silent member by itself. That must not undo an answer that relied on a constraint, such as a
// unique value. So each member has deputies, one of which confirms each such answer, and no member is evicted together with one of its
// deputies. The deputy's mark then carries what it has confirmed to the anchor, before the log of the evicted member is ended.

// Failover is the setting of a fabric.
type Failover struct {
	AfterMs int64 // the silence after which a member is evicted; 0 for never
	// Armed means that every member has applied the setting, and so waits for its deputies. Evictions begin only then.
	Armed bool
	// Voters record the anchor's decisions, so that a deputy can take over; see Ballot.
	Voters Voters
	Stamp  clock.Stamp // the last entry that changed it
}

// On reports whether answers wait for a deputy.
func (f Failover) On() bool { return f.AfterMs > 0 }

// Deputies are the members that can confirm the answers of another. A vacant place is zero, and comes last.
type Deputies [2]clock.Origin

// Has reports whether a member is one of them.
func (d Deputies) Has(o clock.Origin) bool { return o != 0 && (d[0] == o || d[1] == o) }

// All returns the places that are not vacant.
func (d Deputies) All() []clock.Origin {
	return slices.DeleteFunc(d[:], func(o clock.Origin) bool { return o == 0 })
}

// Failover returns the setting.
func (t Table) Failover() Failover { return t.failover }

// DeputiesOf returns none while failover is off. A deputy may be leaving, and then confirms nothing.
func (t Table) DeputiesOf(o clock.Origin) Deputies {
	if i, ok := t.find(o); ok && t.failover.On() {
		return t.members[i].Deputies
	}
	return Deputies{}
}

// SetFailover returns the change that sets the duration, or switches failover off with 0. A new duration keeps deputies and voters.
func (t Table) SetFailover(afterMs int64) Change {
	c := Change{Kind: Setting, Origin: t.anchor, AfterMs: afterMs, Replaces: t.failover.Stamp}
	if afterMs > 0 {
		c.Armed, c.Voters = t.failover.Armed, t.failover.Voters
	}
	return c
}

// Arm returns the change that lets evictions begin, without voters. The anchor commits it once the setting is stable.
func (t Table) Arm() Change {
	c := t.SetFailover(t.failover.AfterMs)
	c.Armed, c.Voters = true, Voters{}
	return c
}

// Entry returns the changes that one log entry must hold: c, the evictions of a takeover, the request of a join, and the changes that
// fill the vacancies among the deputies that c makes or can fill. It fails if c cannot be applied.
func (t Table) Entry(c Change) ([]Change, error) {
	next, err := t.Apply(c, clock.Stamp{Time: clock.MaxTime, Origin: t.anchor})
	changes, switchesOn := []Change{c}, !t.failover.On()
	if c.Takeover {
		for _, victim := range t.victimsOf(c) {
			changes = append(changes, Change{Kind: Verdict, Origin: victim})
		}
	}
	if c.Kind == Join && c.Nonce != 0 && !t.failover.Stamp.IsZero() { // 0.4.0 may be a member of other fabrics, and could not read it
		changes = append(changes, Change{Kind: Request, Origin: c.Origin, Nonce: c.Nonce})
	}
	if err != nil || !next.failover.On() || c.Kind != Setting && c.Kind != Join && c.Kind != End {
		return changes, err
	}
	if len(next.Counted()) == 1 { // the last member could give no answer until a newcomer had copied everything
		return append(changes, next.SetFailover(0)), nil
	}
	for _, m := range next.Remaining() {
		var kept []clock.Origin
		if !switchesOn {
			kept = slices.DeleteFunc(m.Deputies.All(), func(o clock.Origin) bool { return next.StateOf(o) == Closed })
		}
		if deputies := next.chooseDeputies(m, kept); deputies != m.Deputies {
			changes = append(changes, Change{Kind: Appoint, Origin: m.Origin, Deputies: deputies})
		}
	}
	return changes, nil
}

func (m *Member) place() geo.Point { return geo.Point{Longitude: m.Longitude, Latitude: m.Latitude} }

// areaMetres is the extent of an area that may be lost at once.
const areaMetres = 500_000

// chooseDeputies adds the nearest members outside the area of m, or else the farthest. Among members at one place, each takes those
// that follow it, so that no member is the deputy of all.
func (t Table) chooseDeputies(m Member, kept []clock.Origin) (out Deputies) {
	if copy(out[:], kept) == len(out) {
		return out
	}
	type candidate struct {
		origin clock.Origin
		rank   float64
	}
	var candidates []candidate
	for _, other := range t.Remaining() {
		if other.Origin == m.Origin || out.Has(other.Origin) {
			continue
		}
		const beyondAnyDistance = 1e9
		rank := geo.Distance(m.place(), other.place())
		if rank < areaMetres {
			rank = beyondAnyDistance - rank
		}
		candidates = append(candidates, candidate{other.Origin, rank})
	}
	slices.SortFunc(candidates, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.origin-m.Origin, b.origin-m.Origin)) // the differences wrap around
	})
	for i := range min(len(out)-len(kept), len(candidates)) {
		out[len(kept)+i] = candidates[i].origin
	}
	return out
}

// Blocker says why no member may be evicted automatically. The zero Blocker means that nothing prevents it.
type Blocker struct {
	Minority       bool         // at least half of the members are away
	Member, Deputy clock.Origin // both are away
}

// Blocker judges by the members that are leaving, and those for which isSilent is true.
func (t Table) Blocker(isSilent func(clock.Origin) bool) (b Blocker) {
	isAway := func(o clock.Origin) bool { return t.StateOf(o) == Evicting || t.StateOf(o) == Joined && isSilent(o) }
	away := 0
	for i := range t.states.counted {
		m := &t.states.counted[i]
		if !isAway(m.Origin) {
			continue
		}
		if away++; b.Member == 0 {
			if at := slices.IndexFunc(m.Deputies[:], isAway); at >= 0 {
				b.Member, b.Deputy = m.Origin, m.Deputies[at]
			}
		}
	}
	if away > 0 && 2*away >= len(t.states.counted) {
		return Blocker{Minority: true}
	}
	return b
}

// checkVerdict enforces the part of a verdict on which safety depends. It needs no clock.
func (t Table) checkVerdict(victim Member) error {
	if !t.failover.Armed {
		return fmt.Errorf("%w: %q is not evicted, because failover is off or not yet known to all members", ErrInvalid, victim.Name)
	}
	if t.Blocker(func(o clock.Origin) bool { return o == victim.Origin }) != (Blocker{}) {
		return fmt.Errorf("%w: %q is not evicted, because too many members are leaving, or a member together with its deputy", ErrInvalid, victim.Name)
	}
	return nil
}

// checkDeparture keeps a deputy until its mark has brought the anchor what it had confirmed for a member that has failed.
func (t Table) checkDeparture(deputy Member) error {
	for _, m := range t.Leaving() {
		if m.Failed && m.Deputies.Has(deputy.Origin) && t.Marked(deputy.Origin) != t.Evicted() {
			return fmt.Errorf("%w: %q is a deputy of %q, which is being evicted: try again in a moment, or if it cannot write, stop it first", ErrInvalid, deputy.Name, m.Name)
		}
	}
	return nil
}

// The bounds of the delay of a location that keeps failing, in milliseconds.
const (
	flappingWindow = 24 * 3_600_000
	maxRejoinDelay = 3_600_000
)

// RejoinAt returns the wall time in milliseconds before which a location may not join again, or 0. Each join copies the fabric. So after
// its second failure within a day, a location stays out for the fabric's duration, and after each further one for twice as long.
func (t Table) RejoinAt(name string) int64 {
	var failures []int64
	for i := range t.members {
		if m := &t.members[i]; m.Failed && m.Name == name {
			failures = append(failures, m.Evict.Time.Millis())
		}
	}
	if len(failures) < 2 || !t.failover.On() {
		return 0
	}
	last := slices.Max(failures)
	recent := len(slices.DeleteFunc(failures, func(at int64) bool { return last-at >= flappingWindow }))
	if recent < 2 {
		return 0
	}
	return last + min(t.failover.AfterMs<<min(recent-2, 16), maxRejoinDelay)
}
