package replication_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
)

// memberEntry is a membership change, with the origin and time of the log entry that committed it. An eviction takes three
// steps: the anchor (the membership coordinator) commits Evict, the members report how much of the evicted log they have, and
// the anchor commits End, which closes that log.
type memberEntry struct {
	by     clock.Origin
	at     clock.Time
	change member.Change
}

// applyMemberEntries returns table with the entries applied.
func applyMemberEntries(t *testing.T, table member.Table, entries ...memberEntry) member.Table {
	t.Helper()
	for _, e := range entries {
		var err error
		if table, err = table.Apply(e.change, clock.Stamp{Time: e.at, Origin: e.by}); err != nil {
			t.Fatal(err)
		}
	}
	return table
}

// The anchor that evicted a member was itself evicted, and its log was closed first. Version vectors omit a closed log, but a
// location that has all of it also has the Evict entry. So a location that joined later must report like any other.
func TestEvictionInClosedLogIsReported(t *testing.T) {
	t.Parallel()
	table := applyMemberEntries(t, member.Table{},
		memberEntry{1, 1, member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "a"}},
		memberEntry{1, 2, member.Change{Kind: member.Join, Origin: 2, Name: "b"}},
		memberEntry{1, 3, member.Change{Kind: member.Join, Origin: 3, Name: "c"}},
		memberEntry{1, 4, member.Change{Kind: member.Evict, Origin: 3}},
		memberEntry{1, 5, member.Change{Kind: member.Anchor, Origin: 2, Epoch: 1}},
		memberEntry{2, 6, member.Change{Kind: member.Evict, Origin: 1}},
		memberEntry{2, 7, member.Change{Kind: member.End, Origin: 1, Epoch: 1, End: 5}},
		memberEntry{2, 8, member.Change{Kind: member.Join, Origin: 4, Name: "d"}})
	vector := clock.Vector{{Origin: 2, Time: 8}}
	m := machineWithPeer(4, 2, "d", "b", &canned{progress: replication.Progress{Self: 4, Vector: vector, Members: table}}, vector)
	m.Tick(replication.Instant{Mono: 2000, Wall: wallStart + 3000})
	for _, e := range m.Effects() {
		if s, ok := e.(replication.Send); ok {
			if r, ok := s.Message.(replication.EvictReport); ok && r.After == 4 && slices.Equal(r.Ends, []clock.Row{{Origin: 3}}) {
				return
			}
		}
	}
	t.Error("no EvictReport was sent for the evicted member")
}

// The anchor learns of an eviction by the previous anchor only after it has completed a later one. The reports for the later
// eviction do not cover that member, and must not supersede the reports that do.
func TestLateArrivingEvictionCompletes(t *testing.T) {
	t.Parallel()
	before := applyMemberEntries(t, member.Table{},
		memberEntry{2, 1, member.Change{Kind: member.Create, Origin: 2, Fabric: "f", Name: "b"}},
		memberEntry{2, 2, member.Change{Kind: member.Join, Origin: 1, Name: "a"}},
		memberEntry{2, 3, member.Change{Kind: member.Join, Origin: 3, Name: "c"}},
		memberEntry{2, 4, member.Change{Kind: member.Join, Origin: 4, Name: "d"}},
		memberEntry{2, 5, member.Change{Kind: member.Join, Origin: 5, Name: "e"}},
		memberEntry{1, 6, member.Change{Kind: member.Anchor, Origin: 1, Epoch: 1}},
		memberEntry{1, 7, member.Change{Kind: member.Evict, Origin: 3}},
		memberEntry{1, 9, member.Change{Kind: member.Evict, Origin: 5}})
	after := applyMemberEntries(t, before,
		memberEntry{1, 10, member.Change{Kind: member.End, Origin: 5, Epoch: 1}},
		memberEntry{2, 8, member.Change{Kind: member.Evict, Origin: 4}})
	s := &canned{progress: replication.Progress{Self: 1, Vector: clock.Vector{{Origin: 1, Time: 9}, {Origin: 2, Time: 5}}, OwnEnd: 9, Members: before}}
	m := machineWithPeer(1, 2, "a", "b", s, nil)
	at := func(mono int64) replication.Instant {
		return replication.Instant{Mono: mono, Wall: wallStart + 1000 + mono}
	}
	m.Receive(at(10), "b", replication.EvictReport{After: 9, Ends: []clock.Row{{Origin: 3}, {Origin: 5}}})
	m.Effects()
	s.progress.Vector, s.progress.OwnEnd, s.progress.Members = clock.Vector{{Origin: 1, Time: 10}, {Origin: 2, Time: 8}}, 10, after
	m.Progressed(at(20), s.progress)
	m.Receive(at(10_000), "b", replication.EvictReport{After: 8, Ends: []clock.Row{{Origin: 3}, {Origin: 4}}})
	var ended []clock.Origin
	for _, e := range m.Effects() {
		if c, ok := e.(replication.AppendMember); ok && c.Change.Kind == member.End {
			ended = append(ended, c.Change.Origin)
		}
	}
	if !slices.Equal(ended, []clock.Origin{3, 4}) {
		t.Errorf("ended %v, want 3 and 4", ended)
	}
}

// A location that rejoins on the same connection counts the generations of its stream from the start.
func TestNewIncarnationIsHeardAtItsFirstGeneration(t *testing.T) {
	t.Parallel()
	s := &canned{progress: replication.Progress{Self: 1, Vector: clock.Vector{{Origin: 1, Time: 3}}, OwnEnd: 3, Members: twoMembers(t)}}
	m := machineWithPeer(1, 2, "a", "b", s, nil)
	now := replication.Instant{Mono: 10, Wall: wallStart + 1010}
	m.Receive(now, "b", replication.Entries{Generation: 50})
	m.Receive(now, "b", replication.Entries{Generation: 1})
	m.Receive(now, "b", replication.Hello{Protocol: replication.Protocol, Location: "b", Fabric: "f", Origin: 3, Start: 2, Echo: 1, Count: 2})
	m.Receive(now, "b", replication.Entries{Generation: 1})
	if dropped := m.Status().Counters.Dropped; dropped != 1 {
		t.Errorf("%d batches were dropped as outdated, want only that of the first incarnation", dropped)
	}
}

// A location that rejoined under a new origin, on the same connection, is also notified of its second eviction.
func TestSecondEvictionIsAnnouncedInSameSession(t *testing.T) {
	t.Parallel()
	table := applyMemberEntries(t, twoMembers(t), memberEntry{1, 3, member.Change{Kind: member.Evict, Origin: 2}})
	s := &canned{progress: replication.Progress{Self: 1, Vector: clock.Vector{{Origin: 1, Time: 3}}, OwnEnd: 3, Members: table}}
	m := machineWithPeer(1, 2, "a", "b", s, nil) // the machine refuses b, which is evicted
	now := replication.Instant{Mono: 10, Wall: wallStart + 1010}
	m.Receive(now, "b", replication.Hello{Protocol: replication.Protocol, Location: "b", Fabric: "f", Origin: 3, Start: 2, Echo: 1, Count: 2})
	m.Effects()
	s.progress.Members = applyMemberEntries(t, table, memberEntry{1, 4, member.Change{Kind: member.Join, Origin: 3, Name: "b"}}, memberEntry{1, 5, member.Change{Kind: member.Evict, Origin: 3}})
	s.progress.Vector, s.progress.OwnEnd = clock.Vector{{Origin: 1, Time: 5}}, 5
	m.Progressed(now, s.progress)
	for _, e := range m.Effects() {
		if s, ok := e.(replication.Send); ok {
			if r, ok := s.Message.(replication.Refuse); ok && r.Reason == replication.Evicted && r.Origin == 3 {
				return
			}
		}
	}
	t.Error("b is not told that it was evicted again")
}

// A location whose disk was rolled back vouches for (declares its log complete up to) times for which it has lost entries. A
// peer that has heard of those entries must not advance its watermark past them.
func TestRolledBackPeerDoesNotAdvanceWatermark(t *testing.T) {
	t.Parallel()
	w := calmWorld(t, "a", "b", "c")
	a, b := w.site("a"), w.site("b")
	w.commits(1, "a", "b", "c")
	w.quiesce()
	last := func() clock.Time { return b.fake.durable.head(2).Stamp.Time }
	ends := []clock.Time{last()}
	w.setCut("a", "b", true)
	w.setCut("a", "c", true)
	w.commits(1, "b") // reaches only c
	w.run(200)
	ends = append(ends, last())
	w.setCut("b", "c", true)
	w.commits(1, "b") // reaches no other location
	w.run(200)
	ends = append(ends, last())

	a.machine.PeerUp(w.instant(a), "b")
	a.machine.Receive(w.instant(a), "b", replication.Hello{Protocol: replication.Protocol, Location: "b", Fabric: "f", Origin: 2, Start: 99, Count: 1, Wall: a.fake.wall()})
	vouched := []clock.Time{ends[1], ends[2], b.fake.Progress().Vouched}
	for i, end := range []clock.Time{ends[1], ends[2], ends[0]} { // the last heartbeat is from after the rollback
		a.machine.Receive(w.instant(a), "b", replication.Heartbeat{Mono: 1<<40 + int64(i), Echo: -1, Vector: clock.VectorOf(clock.Row{Origin: 2, Time: end}),
			Vouched: vouched[i], End: end})
	}
	w.setCut("a", "c", false)
	w.run(500)
	if a.fake.durable.vector.At(2) != ends[1] || a.watermark >= ends[2] {
		t.Errorf("a has the log up to %s of %s, and the watermark %s", a.fake.durable.vector.At(2), ends, a.watermark)
	}
}
