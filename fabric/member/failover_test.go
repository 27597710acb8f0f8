package member_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// anchorLog commits at origin 1, as a fabric does.
type anchorLog struct {
	*testing.T
	table member.Table
	nowMs int64
}

// newLine has members on the equator, where a degree is 111 km, and armed failover after a minute.
func newLine(t *testing.T, longitudes ...float64) *anchorLog {
	l := &anchorLog{T: t}
	for i, longitude := range longitudes {
		c := member.Change{Kind: member.Join, Origin: clock.Origin(i + 1), Name: fmt.Sprint("l", i+1), Longitude: longitude}
		if i == 0 {
			c.Kind, c.Fabric = member.Create, "f"
		}
		l.commit(c)
	}
	l.commit(l.table.SetFailover(60_000))
	l.commit(l.table.Arm())
	return l
}

func (l *anchorLog) commit(c member.Change) {
	l.Helper()
	changes, err := l.table.Entry(c)
	if err = errors.Join(err, l.table.Check(c, 1)); err != nil {
		l.Fatal(err)
	}
	l.nowMs++
	for _, c := range changes {
		decoded, err := member.DecodeChange(c.Append(nil))
		if err != nil {
			l.Fatal(err)
		}
		l.table = must(l.T, l.table, decoded, at(clock.TimeOf(l.nowMs), 1))
	}
	stored, err := member.DecodeTable(l.table.Append(nil))
	if err != nil || stored.Failover() != l.table.Failover() || !slices.Equal(stored.Members(), l.table.Members()) {
		l.Fatalf("the stored table is %+v: %v", stored, err)
	}
}

func (l *anchorLog) fail(o clock.Origin) {
	l.commit(member.Change{Kind: member.Verdict, Origin: o})
	l.commit(member.Change{Kind: member.End, Origin: o})
}

func (l *anchorLog) wantDeputies(o, first, second clock.Origin) {
	l.Helper()
	if got := l.table.DeputiesOf(o); got != (member.Deputies{first, second}) {
		l.Errorf("the deputies of %s are %v, want %s and %s", o, got, first, second)
	}
}

func (l *anchorLog) refuses(c member.Change) {
	l.Helper()
	if err := l.table.Check(c, 1); !errors.Is(err, member.ErrInvalid) {
		l.Errorf("%s of %s: %v", c.Kind, c.Origin, err)
	}
}

func TestDeputiesAreNearButOutsideTheArea(t *testing.T) {
	t.Parallel()
	l := newLine(t, 0, 1, 6, 20, 90)
	l.wantDeputies(1, 3, 4)
	l.fail(3)
	l.wantDeputies(1, 4, 5)
	l.commit(member.Change{Kind: member.Join, Origin: 6, Name: "l3", Longitude: 6})
	l.wantDeputies(6, 2, 1)
	l.commit(l.table.SetFailover(30_000))
	if l.wantDeputies(1, 4, 5); !l.table.Failover().Armed {
		t.Error("a new duration has disarmed failover")
	}
	l.commit(l.table.SetFailover(0))
	l.wantDeputies(1, 0, 0)
	l.commit(l.table.SetFailover(30_000))
	l.wantDeputies(1, 6, 4)
	l.refuses(member.Change{Kind: member.Verdict, Origin: 2})

	newLine(t, 0, 1, 2, 3).wantDeputies(1, 4, 3)
	newLine(t, 0, 0, 0, 0, 0).wantDeputies(4, 5, 1)
}

func TestNoVerdictTakesAMemberWithItsDeputy(t *testing.T) {
	t.Parallel()
	l := newLine(t, 0, 0, 0, 0, 0, 0, 0, 0) // each has the next two as deputies
	l.commit(member.Change{Kind: member.Verdict, Origin: 4})
	for _, o := range []clock.Origin{1, 2, 3, 5, 6} {
		l.refuses(member.Change{Kind: member.Verdict, Origin: o})
	}
	leave := member.Change{Kind: member.Evict, Origin: 5, Departs: true}
	l.refuses(leave)
	l.commit(member.Change{Kind: member.Verdict, Origin: 8})
	l.table = must(t, l.table, member.Change{Kind: member.Mark, Origin: 5, Evicted: 2}, at(clock.TimeOf(l.nowMs), 5))
	l.commit(leave)

	l = newLine(t, 0, 10, 20)
	l.fail(3)
	l.refuses(member.Change{Kind: member.Verdict, Origin: 2})
	l.commit(member.Change{Kind: member.Evict, Origin: 2})
	if l.commit(member.Change{Kind: member.End, Origin: 2}); l.table.Failover().On() {
		t.Error("the last member still waits for deputies")
	}
}

func TestArmingNeedsTheSettingThatWasStable(t *testing.T) {
	t.Parallel()
	l := newLine(t, 0, 10, 20)
	late := l.table.Arm()
	l.commit(l.table.SetFailover(0))
	l.commit(l.table.SetFailover(60_000))
	l.refuses(late)
}

func TestFlappingLocationStaysOutLonger(t *testing.T) {
	t.Parallel()
	l := newLine(t, 0, 10, 20)
	var minutes []int64
	for i, origin := 0, clock.Origin(3); i < 10; i++ {
		if l.nowMs += 3_600_000; i == 9 {
			l.nowMs += 24 * 3_600_000
		}
		l.fail(origin)
		minutes = append(minutes, max(0, l.table.RejoinAt("l3")-l.nowMs+1)/60_000)
		origin = l.table.NextOrigin()
		l.commit(member.Change{Kind: member.Join, Origin: origin, Name: "l3"})
	}
	if want := []int64{0, 1, 2, 4, 8, 16, 32, 60, 60, 0}; !slices.Equal(minutes, want) {
		t.Errorf("it stays out for %v minutes, want %v", minutes, want)
	}
}

func TestTableOfFormat3KeepsItsBytes(t *testing.T) {
	t.Parallel()
	l := newLine(t, 0, 10, 20)
	l.fail(3)
	const sample = "03016680800401000180800401e0d4030100000000000080801401030101026c31808004000000000000000000000000000000000000000000000000000000020080801c010000000201026c328080080000000000000000" +
		"00402400000000000000000000000000000000010080801c010000000303026c3380800c000000000000000000403400000000000080801801000080801c0100000000020180801001010000"
	if got := hex.EncodeToString(l.table.Append(nil)); got != sample {
		t.Errorf("the table is stored as %s", got)
	}
}
