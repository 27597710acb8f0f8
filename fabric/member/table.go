package member

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/selvedge-db/selvedge/clock"
)

// ErrInvalid marks a change that does not fit the table it is meant for.
var ErrInvalid = errors.New("membership change does not fit")

// State is where a member stands. It only ever grows.
type State uint8

const (
	// Joined members write, and count in stability and watermark.
	Joined State = iota + 1
	// Evicting members still count, and may write no more; what they wrote
	// is taken only where remaining members depend on it.
	Evicting
	// Closed members count no more: their log ends at Member.End.
	Closed
)

// String names the state as status pages show it.
func (s State) String() string {
	switch s {
	case Joined:
		return "joined"
	case Evicting:
		return "evicting"
	case Closed:
		return "closed"
	}
	return "unknown"
}

// Member is one incarnation of one location in this fabric.
type Member struct {
	Origin      clock.Origin
	Name        string     // of the location
	Incarnation clock.Time // time of the entry by which it joined
	Address     string
	Latitude    float64 // degrees
	Longitude   float64
	State       State
	Evict       clock.Stamp  // the first evict entry that named it, zero while joined
	End         clock.Time   // final end of its log, when closed; may be zero if it never wrote
	EndEpoch    uint16       // epoch of the anchor that set the end
	Closed      clock.Stamp  // the entry that set the end
	Leaf        bool         // nobody is to get logs by way of it
	Placed      clock.Stamp  // the last entry that said whether that is so
	Deputies    Deputies     // see Table.DeputiesOf
	Appointed   clock.Stamp  // the last entry that named them
	Failed      bool         // it was evicted by a Verdict
	Nonce       uint64       // see Request; 0 without one
	AdmittedBy  clock.Origin // the author of the Request
}

// Table is who takes part in a fabric. The zero Table belongs to no fabric.
type Table struct {
	fabric   string
	created  clock.Stamp
	epoch    uint16
	anchor   clock.Origin
	anchored clock.Stamp // the entry that named the anchor
	members  []Member    // sorted by origin, shared between tables, never changed
	marks    []uint64    // by member, likewise: how many evictions each has acted on; nil while none has said so
	states   states
	failover Failover
}

// states are the members by their state, each list sorted by origin. They are asked for with every entry, and change rarely.
type states struct {
	counted, remaining, leaving, closed []Member
	placed                              bool // a member has been a leaf
}

// Fabric is the id of the fabric, given when it was created.
func (t Table) Fabric() string { return t.fabric }

// Created is the stamp of the fabric's first entry.
func (t Table) Created() clock.Stamp { return t.created }

// Anchor is the member that decides on membership.
func (t Table) Anchor() clock.Origin { return t.anchor }

// Anchored is the entry that named the anchor.
func (t Table) Anchored() clock.Stamp { return t.anchored }

// Epoch grows whenever the anchor changes.
func (t Table) Epoch() uint16 { return t.epoch }

// IsZero tells whether no fabric was created yet.
func (t Table) IsZero() bool { return t.fabric == "" }

// Members lists all members that ever were, sorted by origin. The caller must
// not change the slice.
func (t Table) Members() []Member { return t.members }

// Counted lists the members that count for stability and watermark: joined and
// evicting ones, sorted by origin. The caller must not change this list, nor the next three.
func (t Table) Counted() []Member { return t.states.counted }

// Remaining lists the joined members, sorted by origin.
func (t Table) Remaining() []Member { return t.states.remaining }

// Leaving lists the members whose eviction is under way, sorted by origin.
func (t Table) Leaving() []Member { return t.states.leaving }

// Closed lists the members whose logs have ended, sorted by origin.
func (t Table) Closed() []Member { return t.states.closed }

// Evicted counts the members that were ever evicted. Who has applied all that another had applied, and counts as many, knows
// of the same evictions. Times would not tell that: two anchors that do not know of each other may both evict.
func (t Table) Evicted() uint64 { return uint64(len(t.members) - len(t.states.remaining)) }

// Marked is how many evictions a member has acted on, as its last mark says.
func (t Table) Marked(o clock.Origin) uint64 {
	if i, ok := t.find(o); ok {
		return t.markAt(i)
	}
	return 0
}

func (t Table) markAt(i int) uint64 {
	if t.marks == nil {
		return 0
	}
	return t.marks[i]
}

// HasRoutes tells whether the table says what only programs know that know of more than 32 members.
func (t Table) HasRoutes() bool { return t.marks != nil || t.states.placed }

// withMembers is the table with other members.
func (t Table) withMembers(members []Member) Table {
	t.members = members
	t.states = states{
		counted:   t.where(func(s State) bool { return s < Closed }),
		remaining: t.where(func(s State) bool { return s == Joined }),
		leaving:   t.where(func(s State) bool { return s == Evicting }),
		closed:    t.where(func(s State) bool { return s == Closed }),
	}
	for i := range members {
		t.states.placed = t.states.placed || !members[i].Placed.IsZero()
	}
	return t
}

// withMember is the table with member i changed.
func (t Table) withMember(i int, m Member) Table {
	if m == t.members[i] {
		return t
	}
	members := slices.Clone(t.members)
	members[i] = m
	return t.withMembers(members)
}

// withMark is the table with another mark of member i.
func (t Table) withMark(i int, evicted uint64) Table {
	if evicted == t.markAt(i) {
		return t
	}
	marks := make([]uint64, len(t.members))
	copy(marks, t.marks)
	marks[i], t.marks = evicted, marks
	return t
}

func (t Table) where(keep func(State) bool) []Member {
	n := 0
	for i := range t.members {
		if keep(t.members[i].State) {
			n++
		}
	}
	if n == len(t.members) {
		return slices.Clip(t.members)
	}
	out := make([]Member, 0, n)
	for i := range t.members {
		if keep(t.members[i].State) {
			out = append(out, t.members[i])
		}
	}
	return out
}

func (t Table) find(o clock.Origin) (int, bool) {
	if i := int(o) - 1; i >= 0 && i < len(t.members) && t.members[i].Origin == o {
		return i, true // origins of the first anchor are 1, 2, 3 and so on
	}
	i := sort.Search(len(t.members), func(i int) bool { return t.members[i].Origin >= o })
	return i, i < len(t.members) && t.members[i].Origin == o
}

// ByOrigin finds a member, live or closed.
func (t Table) ByOrigin(o clock.Origin) (Member, bool) {
	if i, ok := t.find(o); ok {
		return t.members[i], true
	}
	return Member{}, false
}

// StateOf is the state of a member, or zero for an origin that never joined.
func (t Table) StateOf(o clock.Origin) State {
	if i, ok := t.find(o); ok {
		return t.members[i].State
	}
	return 0
}

// ByName finds the joined incarnation of a location. If two exist, after
// anchors that did not know of each other, the one that joined last.
func (t Table) ByName(name string) (Member, bool) {
	found := -1
	for i := range t.members {
		m := &t.members[i]
		if m.State == Joined && m.Name == name && (found < 0 || m.Incarnation >= t.members[found].Incarnation) {
			found = i
		}
	}
	if found < 0 {
		return Member{}, false
	}
	return t.members[found], true
}

// Locations gives what ByName gives, for all names at once. The members must not be changed.
func (t Table) Locations() map[string]*Member {
	out := make(map[string]*Member, len(t.members))
	for i := range t.members {
		m := &t.members[i]
		if last := out[m.Name]; m.State == Joined && (last == nil || m.Incarnation >= last.Incarnation) {
			out[m.Name] = m
		}
	}
	return out
}

// NextOrigin is the origin for the next member to join, or zero when the
// epoch's 65,535 are used up (moving the anchor begins a new epoch).
func (t Table) NextOrigin() clock.Origin {
	// Origins of one epoch lie together, so the last one below the next epoch tells.
	i, _ := slices.BinarySearchFunc(t.members, uint64(t.epoch)+1, func(m Member, next uint64) int {
		return cmp.Compare(uint64(m.Origin), next<<16)
	})
	last := clock.OriginOf(t.epoch, 0)
	if i > 0 {
		last = max(last, t.members[i-1].Origin)
	}
	if last.Ordinal() == math.MaxUint16 {
		return 0
	}
	return last + 1
}

// Settle takes from a vector the rows of members that are closed and applied
// exactly up to their end. A row beyond the end stays: who has one holds what
// the others never will, and needs a new snapshot. So does one below it, which
// cannot be while entries come after what they depend on: the entry that ends a
// log depends on its end.
func (t Table) Settle(v clock.Vector) clock.Vector {
	for i := range t.states.closed {
		m := &t.states.closed[i]
		if at := v.At(m.Origin); at != 0 && at == m.End {
			v = v.Without(m.Origin)
		}
	}
	return v
}

// Apply gives the table after a change that came in the entry with this stamp.
func (t Table) Apply(c Change, stamp clock.Stamp) (Table, error) {
	if err := c.validate(); err != nil {
		return t, err
	}
	if t.IsZero() && c.Kind != Create {
		return t, fmt.Errorf("%w: %s in a fabric that was not created", ErrInvalid, c.Kind)
	}
	if c.Kind == Create {
		return t.found(c, stamp)
	}
	if c.Kind == Join {
		return t.join(c, stamp)
	}
	if c.Kind == Bury {
		var err error
		if t, err = t.join(c, clock.Stamp{}); err != nil { // its first entry may have any time
			return t, err
		}
	}
	i, known := t.find(c.Origin)
	if !known {
		return t, fmt.Errorf("%w: %s of origin %s, which never joined", ErrInvalid, c.Kind, c.Origin)
	}
	if c.Kind == Anchor {
		if c.Epoch > t.epoch || c.Epoch == t.epoch && t.anchored.Less(stamp) {
			t.epoch, t.anchor, t.anchored = c.Epoch, c.Origin, stamp
		}
		return t, nil
	}
	m := t.members[i]
	switch c.Kind {
	case Evict, Bury, Verdict:
		m.evict(stamp)
		m.Failed = m.Failed || c.Kind == Verdict
	case Setting:
		if !stamp.Less(t.failover.Stamp) {
			t.failover = Failover{AfterMs: c.AfterMs, Armed: c.Armed, Voters: c.Voters, Stamp: stamp}
		}
	case Appoint:
		if m.Appointed.Less(stamp) {
			m.Deputies, m.Appointed = c.Deputies, stamp
		}
	case Request:
		if stamp.Time == m.Incarnation { // of two joins, the first counts
			m.Nonce, m.AdmittedBy = c.Nonce, stamp.Origin
		}
	case Mark:
		return t.withMark(i, c.Evicted), nil // only its own log says so, which comes in order
	case Leaf, Relay:
		if m.Placed.Less(stamp) {
			m.Leaf, m.Placed = c.Kind == Leaf, stamp
		}
	default:
		m.end(c, stamp)
	}
	return t.withMember(i, m), nil
}

// found adds a founder. Several locations may create one fabric before they
// hear of each other. The latest founder is the anchor, until it is moved.
func (t Table) found(c Change, stamp clock.Stamp) (Table, error) {
	if t.IsZero() {
		t.fabric, t.created = c.Fabric, stamp
	}
	if c.Fabric != t.fabric {
		return t, fmt.Errorf("%w: fabric %q is created in fabric %q", ErrInvalid, c.Fabric, t.fabric)
	}
	if stamp.Less(t.created) {
		t.created = stamp
	}
	if t.epoch == 0 && t.anchored.Less(stamp) {
		t.anchor, t.anchored = c.Origin, stamp
	}
	return t.join(c, stamp)
}

// join adds a member. Two anchors that had not heard of each other may both
// have let it in, or have noted it as one that is gone: its first entry counts.
func (t Table) join(c Change, stamp clock.Stamp) (Table, error) {
	i, known := t.find(c.Origin)
	if !known {
		if t.marks != nil {
			t.marks = slices.Concat(t.marks[:i], []uint64{0}, t.marks[i:])
		}
		return t.withMembers(slices.Concat(t.members[:i], []Member{c.member(stamp)}, t.members[i:])), nil
	}
	m := t.members[i]
	if m.Name != c.Name {
		return t, fmt.Errorf("%w: origin %s joined already, as %q", ErrInvalid, c.Origin, m.Name)
	}
	if stamp.Time < m.Incarnation || stamp.Time == m.Incarnation && c.Address < m.Address {
		m.Incarnation, m.Address, m.Latitude, m.Longitude = stamp.Time, c.Address, c.Latitude, c.Longitude
	}
	return t.withMember(i, m), nil
}

// evict keeps the earliest evict entry, in whatever order several arrive.
func (m *Member) evict(stamp clock.Stamp) {
	m.State = max(m.State, Evicting)
	if m.Evict.IsZero() || stamp.Less(m.Evict) {
		m.Evict = stamp
	}
}

// end keeps the end of the highest epoch, of the latest entry within it.
func (m *Member) end(c Change, stamp clock.Stamp) {
	if m.State == Closed && (c.Epoch < m.EndEpoch || c.Epoch == m.EndEpoch && stamp.Less(m.Closed)) {
		return
	}
	m.State, m.End, m.EndEpoch, m.Closed = Closed, c.End, c.Epoch, stamp
}

// Check tells whether the member by may commit this change now. The entries of
// others were checked where they were committed.
func (t Table) Check(c Change, by clock.Origin) error {
	if err := c.validate(); err != nil {
		return err
	}
	if c.Kind == Create {
		if !t.IsZero() {
			return fmt.Errorf("%w: the fabric exists already, with id %q", ErrInvalid, t.fabric)
		}
		return nil
	}
	if by != t.anchor && !((c.Kind == Anchor || c.Kind == Mark) && by == c.Origin) {
		return fmt.Errorf("%w: only the anchor (origin %s) may commit %s, not origin %s", ErrInvalid, t.anchor, c.Kind, by)
	}
	if err := t.checkBallot(c, by); err != nil {
		return err
	}
	m, known := t.ByOrigin(c.Origin)
	switch c.Kind {
	case Join:
		if live, ok := t.ByName(c.Name); ok {
			return fmt.Errorf("%w: location %q is a member already, as origin %s", ErrInvalid, c.Name, live.Origin)
		}
		if known {
			return fmt.Errorf("%w: origin %s was given to %q already; %s is free", ErrInvalid, c.Origin, m.Name, t.NextOrigin())
		}
	case Bury:
		if c.Origin == t.anchor || m.State > Joined {
			return fmt.Errorf("%w: origin %s is the anchor or buried already", ErrInvalid, c.Origin)
		}
	case Evict, Verdict:
		return t.checkEviction(c, m)
	case Setting:
		if c.Replaces != t.failover.Stamp {
			return fmt.Errorf("%w: the failover has changed meanwhile", ErrInvalid)
		}
	case Appoint, Request:
		return fmt.Errorf("%w: %s is committed only together with another change", ErrInvalid, c.Kind)
	case End:
		if m.State != Evicting || c.Epoch != t.epoch {
			return fmt.Errorf("%w: an end needs an eviction under way and epoch %d: origin %s is %q, epoch %d", ErrInvalid, t.epoch, c.Origin, m.State, c.Epoch)
		}
	case Mark, Leaf, Relay:
		if m.State != Joined {
			return fmt.Errorf("%w: %s needs a joined member: origin %s is %q", ErrInvalid, c.Kind, c.Origin, m.State)
		}
	case Anchor:
		if !known || m.State != Joined || uint32(c.Epoch) != uint32(t.epoch)+1 {
			return fmt.Errorf("%w: the next anchor is a joined member and gets epoch %d: origin %s is %q, epoch %d", ErrInvalid, uint32(t.epoch)+1, c.Origin, m.State, c.Epoch)
		}
	}
	return nil
}

func (t Table) checkEviction(c Change, m Member) error {
	switch {
	case c.Origin == t.anchor:
		return fmt.Errorf("%w: %q is the anchor; move the anchor first", ErrInvalid, m.Name)
	case m.State != Joined:
		return fmt.Errorf("%w: origin %s (%q) is not a joined member", ErrInvalid, c.Origin, m.Name)
	case c.Kind == Verdict:
		return t.checkVerdict(m)
	case c.Departs:
		return t.checkDeparture(m)
	}
	return nil
}

// Same tells, without looking at members, whether u is this very table or a
// copy of it, marks aside. Tables that were built apart may be equal and not the same.
func (t Table) Same(u Table) bool {
	return t.epoch == u.epoch && t.anchor == u.anchor && t.fabric == u.fabric && t.failover == u.failover &&
		len(t.members) == len(u.members) && (len(t.members) == 0 || &t.members[0] == &u.members[0])
}
