package partition

import (
	"slices"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
)

// A claim makes a location the owner (Home) of partitions under a new Term. Begin skips the partitions that are already owned or being claimed.
func TestOneClaimOfAPartitionAtATime(t *testing.T) {
	t.Parallel()
	var claims Claims
	a, b, owned := Status{Key: "a", Home: 2, Term: "t"}, Status{Key: "b", Home: 1}, Status{Key: "c", Home: 1, Term: "t"}
	first, _ := claims.Begin(1, []Status{a, owned})
	if first == nil || len(first.Partitions) != 1 || claims.InFlight("a") != first || claims.InFlight("c") != nil {
		t.Fatalf("the first claim is %+v, want only a", first)
	}
	second, earlier := claims.Begin(1, []Status{a, b})
	if second == nil || len(second.Partitions) != 1 || second.Partitions[0].Key != "b" || !slices.Equal(earlier, []*Claim{first}) {
		t.Fatalf("the second claim is %+v after %+v, want b after the first", second, earlier)
	}
	claims.Finish(first)
	if again, _ := claims.Begin(1, []Status{a}); again == nil || claims.InFlight("b") != second {
		t.Error("a failed claim cannot be repeated, or has finished another one")
	}
}

// TestWhenPartitionsAreClaimed checks at which seconds location 1 tries to claim a partition, over 20 seconds in which every
// claim fails. OfOrigin(n) is the partition of the messages published at location n, so OfOrigin(1) is its "own". A partition
// is idle if all its messages are handled, and stalled if it has a backlog and its checkpoint does not advance.
func TestWhenPartitionsAreClaimed(t *testing.T) {
	t.Parallel()
	newest := clock.VectorOf(clock.Row{Origin: 1, Time: 9}, clock.Row{Origin: 2, Time: 9})
	idle := Checkpoint{Done: newest}
	only1 := &Assignment{Homes: map[string]clock.Origin{OfOrigin(2).Name: 1}, Allowed: []clock.Origin{1}}
	for name, c := range map[string]struct {
		status     Status
		assignment *Assignment
		seconds    []int
	}{
		"owned":            {Status{Partition: OfOrigin(1), Home: 1, Term: "t"}, nil, nil},
		"own, idle":        {Status{Partition: OfOrigin(1), Home: 2, Term: "t", Checkpoint: idle}, nil, []int{1, 6, 16}},
		"remote, idle":     {Status{Partition: OfOrigin(2), Home: 2, Term: "t", Checkpoint: idle}, nil, nil},
		"remote, stalled":  {Status{Partition: OfOrigin(2), Home: 2, Term: "t"}, nil, []int{3, 8, 18}},
		"assigned to self": {Status{Partition: OfOrigin(2), Home: 2, Term: "t", Checkpoint: idle}, only1, []int{1, 6, 16}},
	} {
		m := Scheduler{Watch: Watch{newest: newest}, Assignment: c.assignment}
		var got []int
		for second := 1; second <= 20; second++ {
			now := time.Duration(second) * time.Second
			if m.PollDue(now) && len(m.Select(now, 1, []Status{c.status})) > 0 {
				if got = append(got, second); m.PollDue(now + time.Hour) {
					t.Errorf("%s: it polls while its claim is in flight", name)
				}
				m.ClaimFinished()
			}
		}
		if !slices.Equal(got, c.seconds) {
			t.Errorf("%s: claimed at %v s, want %v", name, got, c.seconds)
		}
	}
}

// A poll that is requested too early must stay pending: a message may have arrived since the last poll, and nothing else may wake the runner.
func TestEarlyPollIsRepeated(t *testing.T) {
	t.Parallel()
	var m Scheduler
	for _, c := range []struct {
		at  time.Duration
		due bool
	}{{time.Second, true}, {time.Second + PollInterval/2, false}, {time.Second + PollInterval, true}} {
		if due := m.PollDue(c.at); due != c.due || m.NeedsPoll() == due {
			t.Errorf("at %v: due %v and waiting %v, want %v and %v", c.at, due, m.NeedsPoll(), c.due, !c.due)
		}
	}
}
