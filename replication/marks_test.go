package replication_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/replication"
)

// membershipProbe feeds a Machine successive membership tables, and collects the changes that it proposes. These tests cover
// the changes used in fabrics without a full mesh. With a Mark, a member acknowledges the evictions that it has acted on; the
// anchor (the membership coordinator) then fixes the final entry of each evicted log with an End. Leaf stops a silent member
// from relaying logs, and Relay reverses that.
type membershipProbe struct {
	store   canned
	machine *replication.Machine
	now     int64
}

func newMembershipProbe(self clock.Origin, table member.Table, vector clock.Vector) *membershipProbe {
	s := &membershipProbe{store: canned{progress: replication.Progress{Self: self, Vector: vector, OwnEnd: vector.At(self), Members: table}}}
	s.machine = replication.New(replication.Config{Fabric: "f", Location: "x", Self: self, Start: 1, Plans: sparsePlans(0), Feature: feature.Current}, &s.store, s.instant())
	return s
}

func (s *membershipProbe) instant() replication.Instant {
	return replication.Instant{Mono: s.now, Wall: wallStart + s.now}
}

// proposedChanges advances time by two seconds, gives the machine the table, and returns the changes of one kind that it proposes.
func (s *membershipProbe) proposedChanges(table member.Table, kind member.Kind) (proposed []member.Change) {
	s.now += 2000
	s.store.progress.Members = table
	s.machine.Progressed(s.instant(), s.store.progress)
	for _, e := range s.machine.Effects() {
		if a, ok := e.(replication.AppendMember); ok && a.Change.Kind == kind {
			proposed = append(proposed, a.Change)
		}
	}
	return proposed
}

// applyChanges applies changes to table, as commits of the origin by with consecutive timestamps starting at at.
func applyChanges(t *testing.T, table member.Table, at clock.Time, by clock.Origin, changes ...member.Change) member.Table {
	t.Helper()
	for i, c := range changes {
		next, err := table.Apply(c, clock.Stamp{Time: at + clock.Time(i), Origin: by})
		if err != nil {
			t.Fatal(err)
		}
		table = next
	}
	return table
}

// Two anchors that are unaware of each other each evict a member. A member that knows only of the later eviction still accepts
// entries of the other evicted log, so its Mark must not allow the anchor to end that log.
func TestMarkCoversOnlyKnownEvictions(t *testing.T) {
	t.Parallel()
	table := applyChanges(t, member.Table{}, 1, 1, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a"},
		member.Change{Kind: member.Join, Origin: 2, Name: "b"}, member.Change{Kind: member.Join, Origin: 3, Name: "c"}, member.Change{Kind: member.Join, Origin: 4, Name: "d"},
		member.Change{Kind: member.Relay, Origin: 3})
	table = applyChanges(t, table, 30, 2, member.Change{Kind: member.Anchor, Origin: 2, Epoch: 1}, member.Change{Kind: member.Evict, Origin: 1})
	vector := clock.Vector{{Origin: 1, Time: 25}, {Origin: 2, Time: 31}, {Origin: 3, Time: 40}, {Origin: 4, Time: 20}}
	b, c := newMembershipProbe(2, table, vector), newMembershipProbe(3, table, vector)
	first := c.proposedChanges(table, member.Mark)
	if len(first) != 1 {
		t.Fatalf("marks after one eviction: %+v", first)
	}
	table = applyChanges(t, table, 41, 3, first...)
	table = applyChanges(t, table, 25, 1, member.Change{Kind: member.Evict, Origin: 4}) // the earlier eviction arrives late
	if ends := b.proposedChanges(table, member.End); len(ends) > 0 {
		t.Errorf("logs were ended before c knew of both evictions: %+v", ends)
	}
	second := c.proposedChanges(table, member.Mark)
	if len(second) != 1 {
		t.Fatalf("marks after two evictions: %+v", second)
	}
	ends := b.proposedChanges(applyChanges(t, table, 42, 3, second...), member.End)
	if !slices.EqualFunc(ends, []clock.Origin{1, 4}, func(c member.Change, o clock.Origin) bool { return c.Origin == o }) {
		t.Errorf("logs ended once c knew of both evictions: %+v", ends)
	}
}

// The anchor pauses before it proposes an End again. That pause must not delay the End of the next member that leaves.
func TestNextEvictionEndsWithoutPause(t *testing.T) {
	t.Parallel()
	table := applyChanges(t, member.Table{}, 1, 1, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a"},
		member.Change{Kind: member.Join, Origin: 2, Name: "b"}, member.Change{Kind: member.Evict, Origin: 2})
	anchor := newMembershipProbe(1, table, clock.Vector{{Origin: 1, Time: 20}})
	ends := anchor.proposedChanges(table, member.End)
	if again := anchor.proposedChanges(table, member.End); len(ends) != 1 || len(again) > 0 {
		t.Fatalf("the anchor proposes %+v, and then %+v", ends, again)
	}
	table = applyChanges(t, table, 10, 1, ends[0], member.Change{Kind: member.Join, Origin: 3, Name: "c"}, member.Change{Kind: member.Evict, Origin: 3})
	if ends = anchor.proposedChanges(table, member.End); len(ends) != 1 || ends[0].Origin != 3 {
		t.Errorf("after the next eviction the anchor proposes %+v", ends)
	}
}

// hourOldTable returns a membership table with the anchor and four members that joined an hour ago.
func hourOldTable(t *testing.T) member.Table {
	return applyChanges(t, member.Table{}, clock.TimeOf(wallStart-3_600_000), 1, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a"},
		member.Change{Kind: member.Join, Origin: 5, Name: "b"}, member.Change{Kind: member.Join, Origin: 6, Name: "c"}, member.Change{Kind: member.Join, Origin: 7, Name: "d"},
		member.Change{Kind: member.Join, Origin: 8, Name: "e"})
}

// A location that has just joined cannot report yet. Unlike the other silent members, it is made a leaf only after it too has been silent for long.
func TestNewMemberIsNotMadeLeafAtOnce(t *testing.T) {
	t.Parallel()
	table := applyChanges(t, hourOldTable(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Relay, Origin: 5})
	s := newMembershipProbe(1, table, clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart)}})
	s.proposedChanges(table, member.Leaf)
	s.now += 40_000
	table = applyChanges(t, table, clock.TimeOf(wallStart+s.now), 1, member.Change{Kind: member.Join, Origin: 2, Name: "f"})
	if leaves := s.proposedChanges(table, member.Leaf); len(leaves) != 1 || leaves[0].Origin != 5 {
		t.Errorf("leaves proposed right after the join: %+v", leaves)
	}
	s.now += 40_000
	if leaves := s.proposedChanges(table, member.Leaf); len(leaves) != 1 || leaves[0].Origin != 2 {
		t.Errorf("leaves proposed after a long silence: %+v", leaves)
	}
}

// A location that cannot commit its Mark, for example because its clock is not trusted, falls back to sending EvictReport messages.
func TestEvictReportReplacesUncommittedMark(t *testing.T) {
	t.Parallel()
	table := applyChanges(t, hourOldTable(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Relay, Origin: 5}, member.Change{Kind: member.Evict, Origin: 7})
	vector := clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart) + 1}}
	s := newMembershipProbe(5, table, vector)
	s.machine.PeerUp(s.instant(), "a")
	s.machine.Receive(s.instant(), "a", replication.Hello{Protocol: replication.Protocol, Location: "a", Fabric: "f", Origin: 1, Start: 2, Echo: 1, Count: 1, Feature: feature.Current, Vector: vector})
	s.machine.Effects()
	countReports := func(table member.Table) (reports int) {
		s.now += 2000
		s.store.progress.Members = table
		s.machine.Progressed(s.instant(), s.store.progress)
		for _, e := range s.machine.Effects() {
			if send, ok := e.(replication.Send); ok {
				if _, ok := send.Message.(replication.EvictReport); ok {
					reports++
				}
			}
		}
		return reports
	}
	if n := countReports(table) + countReports(table); n > 0 {
		t.Errorf("%d reports while the mark may still be committed", n)
	}
	if n := countReports(table) + countReports(table); n == 0 {
		t.Error("no report although the mark was never committed")
	}
	if n := countReports(applyChanges(t, table, clock.TimeOf(wallStart)+2, 5, member.Change{Kind: member.Mark, Origin: 5, Evicted: 1})); n > 0 {
		t.Errorf("%d reports after the mark", n)
	}
}

// A newly started anchor does not turn a leaf back into a relay before it has heard from that member.
func TestLeafStaysAfterTheAnchorStarts(t *testing.T) {
	t.Parallel()
	table := applyChanges(t, hourOldTable(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Leaf, Origin: 5})
	s := newMembershipProbe(1, table, clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart)}})
	if relays := s.proposedChanges(table, member.Relay); len(relays) > 0 {
		t.Errorf("%+v", relays)
	}
}
