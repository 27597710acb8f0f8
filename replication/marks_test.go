package replication_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/replication"
)

// seer is a machine that is shown one table of members after another.
type seer struct {
	store   canned
	machine *replication.Machine
	now     int64
}

func newSeer(self clock.Origin, table member.Table, vector clock.Vector) *seer {
	s := &seer{store: canned{progress: replication.Progress{Self: self, Vector: vector, OwnEnd: vector.At(self), Members: table}}}
	s.machine = replication.New(replication.Config{Fabric: "f", Location: "x", Self: self, Start: 1, Plans: fewLinks(0), Feature: feature.Trees}, &s.store, s.at())
	return s
}

func (s *seer) at() replication.Instant {
	return replication.Instant{Mono: s.now, Wall: wallStart + s.now}
}

// sees gives the changes of a kind that the machine wants two seconds later.
func (s *seer) sees(table member.Table, kind member.Kind) (wanted []member.Change) {
	s.now += 2000
	s.store.progress.Members = table
	s.machine.Progressed(s.at(), s.store.progress)
	for _, e := range s.machine.Effects() {
		if a, ok := e.(replication.AppendMember); ok && a.Change.Kind == kind {
			wanted = append(wanted, a.Change)
		}
	}
	return wanted
}

// tableOf applies changes, each committed by an origin at a time.
func tableOf(t *testing.T, table member.Table, at clock.Time, by clock.Origin, changes ...member.Change) member.Table {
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

// TestMarksOfOtherEvictions has two anchors that do not know of each other evict somebody each. A member that has only heard of the later
// eviction still takes all of the other log: its mark does not end that.
func TestMarksOfOtherEvictions(t *testing.T) {
	t.Parallel()
	table := tableOf(t, member.Table{}, 1, 1, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a"},
		member.Change{Kind: member.Join, Origin: 2, Name: "b"}, member.Change{Kind: member.Join, Origin: 3, Name: "c"}, member.Change{Kind: member.Join, Origin: 4, Name: "d"},
		member.Change{Kind: member.Relay, Origin: 3})
	table = tableOf(t, table, 30, 2, member.Change{Kind: member.Anchor, Origin: 2, Epoch: 1}, member.Change{Kind: member.Evict, Origin: 1})
	vector := clock.Vector{{Origin: 1, Time: 25}, {Origin: 2, Time: 31}, {Origin: 3, Time: 40}, {Origin: 4, Time: 20}}
	b, c := newSeer(2, table, vector), newSeer(3, table, vector)
	first := c.sees(table, member.Mark)
	if len(first) != 1 {
		t.Fatalf("of one eviction: %+v", first)
	}
	table = tableOf(t, table, 41, 3, first...)
	table = tableOf(t, table, 25, 1, member.Change{Kind: member.Evict, Origin: 4}) // comes late
	if ends := b.sees(table, member.End); len(ends) > 0 {
		t.Errorf("ended before c knew of both: %+v", ends)
	}
	second := c.sees(table, member.Mark)
	if len(second) != 1 {
		t.Fatalf("of two evictions: %+v", second)
	}
	ends := b.sees(tableOf(t, table, 42, 3, second...), member.End)
	if !slices.EqualFunc(ends, []clock.Origin{1, 4}, func(c member.Change, o clock.Origin) bool { return c.Origin == o }) {
		t.Errorf("ended when c knew of both: %+v", ends)
	}
}

// longAgo is a table of the anchor and four others who joined an hour ago.
func longAgo(t *testing.T) member.Table {
	return tableOf(t, member.Table{}, clock.TimeOf(wallStart-3_600_000), 1, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a"},
		member.Change{Kind: member.Join, Origin: 5, Name: "b"}, member.Change{Kind: member.Join, Origin: 6, Name: "c"}, member.Change{Kind: member.Join, Origin: 7, Name: "d"},
		member.Change{Kind: member.Join, Origin: 8, Name: "e"})
}

// TestNewcomerIsNoLeaf has a location join that cannot say anything yet, among others that are not heard.
func TestNewcomerIsNoLeaf(t *testing.T) {
	t.Parallel()
	table := tableOf(t, longAgo(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Relay, Origin: 5})
	s := newSeer(1, table, clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart)}})
	s.sees(table, member.Leaf)
	s.now += 40_000
	table = tableOf(t, table, clock.TimeOf(wallStart+s.now), 1, member.Change{Kind: member.Join, Origin: 2, Name: "f"})
	if leaves := s.sees(table, member.Leaf); len(leaves) != 1 || leaves[0].Origin != 5 {
		t.Errorf("when it joins: %+v", leaves)
	}
	s.now += 40_000
	if leaves := s.sees(table, member.Leaf); len(leaves) != 1 || leaves[0].Origin != 2 {
		t.Errorf("when it was silent for long: %+v", leaves)
	}
}

// TestNoMarksForEarlierVersions has members of whom it is not known that they can read marks and leaves.
func TestNoMarksForEarlierVersions(t *testing.T) {
	t.Parallel()
	table := tableOf(t, longAgo(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Evict, Origin: 7})
	vector := clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart)}}
	anchor, other := newSeer(1, table, vector), newSeer(5, table, vector)
	anchor.sees(table, member.Leaf)
	anchor.now += 40_000
	if leaves, marks := anchor.sees(table, member.Leaf), other.sees(table, member.Mark); len(leaves)+len(marks) > 0 {
		t.Errorf("%+v, %+v", leaves, marks)
	}
}

// TestReportsWhenItCannotMark has a location that commits nothing, as its clock is not trusted.
func TestReportsWhenItCannotMark(t *testing.T) {
	t.Parallel()
	table := tableOf(t, longAgo(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Relay, Origin: 5}, member.Change{Kind: member.Evict, Origin: 7})
	vector := clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart) + 1}}
	s := newSeer(5, table, vector)
	s.machine.PeerUp(s.at(), "a")
	s.machine.Receive(s.at(), "a", replication.Hello{Protocol: replication.Protocol, Location: "a", Fabric: "f", Origin: 1, Start: 2, Echo: 1, Count: 1, Feature: feature.Trees, Vector: vector})
	s.machine.Effects()
	reported := func(table member.Table) (reports int) {
		s.now += 2000
		s.store.progress.Members = table
		s.machine.Progressed(s.at(), s.store.progress)
		for _, e := range s.machine.Effects() {
			if send, ok := e.(replication.Send); ok {
				if _, ok := send.Message.(replication.EvictReport); ok {
					reports++
				}
			}
		}
		return reports
	}
	if n := reported(table) + reported(table); n > 0 {
		t.Errorf("%d reports while a mark may come", n)
	}
	if n := reported(table) + reported(table); n == 0 {
		t.Error("no report though no mark comes")
	}
	if n := reported(tableOf(t, table, clock.TimeOf(wallStart)+2, 5, member.Change{Kind: member.Mark, Origin: 5, Evicted: 1})); n > 0 {
		t.Errorf("%d reports after the mark", n)
	}
}

// TestLeafStaysAfterTheAnchorStarts has a member that was not heard since then.
func TestLeafStaysAfterTheAnchorStarts(t *testing.T) {
	t.Parallel()
	table := tableOf(t, longAgo(t), clock.TimeOf(wallStart), 1, member.Change{Kind: member.Leaf, Origin: 5})
	s := newSeer(1, table, clock.Vector{{Origin: 1, Time: clock.TimeOf(wallStart)}})
	if relays := s.sees(table, member.Relay); len(relays) > 0 {
		t.Errorf("%+v", relays)
	}
}
