package metering

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"testing"
)

// setLocation treats the machines of a location as the owners of its replica sets.
type setLocation struct {
	*location
	stored      [3]int64
	measured    [3]int64
	isCut       [3]bool // from the first set
	losesAnswer bool
	unanswered  int
}

func (l *setLocation) Count() int { return len(l.machines) }

func (l *setLocation) EachOther(call func(string)) {
	call("1")
	call("2")
}

func (l *setLocation) SetShare(set, tenant string, share Share) (ShareUse, error) {
	i, _ := strconv.Atoi(set)
	if l.isCut[i] {
		l.unanswered++
		return ShareUse{}, errors.New("cut off")
	}
	m := l.machines[i]
	use, err := m.SetShare(tenant, share, func() error { m.Apply(l.followers[i-1].Exchange(m.Report())); return nil })
	if l.losesAnswer {
		return ShareUse{}, errors.New("the answer is lost")
	}
	l.measured[i] += use.Bytes
	return use, err
}

func (l *setLocation) Stored(string) (total int64) {
	for i := range l.stored {
		if !l.isCut[i] {
			l.measured[i] = l.stored[i]
		}
		total += l.measured[i]
	}
	return total
}

func (l *setLocation) upload(set int, bytes int64) (err error) {
	switch {
	case set > 0 && l.machines[set].TakeShare("one", Demand{Bytes: bytes}):
	case l.isCut[set]:
		return &SilentSetError{"0"}
	default:
		if err = l.machines[0].TakeRoom("one", Demand{Bytes: bytes}, l); err != nil {
			return err
		}
		l.measured[set] += bytes
	}
	l.stored[set] += bytes
	return nil
}

func TestUploadsAtAllSetsStayWithinTheLimit(t *testing.T) {
	t.Parallel()
	const limit = 1000
	for seed := range uint64(400) {
		l, random := &setLocation{location: newLocation(t, Limits{StoredBytes: limit})}, rand.New(rand.NewPCG(seed, 0))
		withFaults, total := seed%2 == 0, int64(0)
		for range 40 {
			if withFaults {
				l.isCut[1+random.IntN(2)], l.losesAnswer = random.IntN(3) == 0, random.IntN(10) == 0
			}
			if random.IntN(4) == 0 {
				l.machines[0].DivideRoom("one", l)
			}
			bytes := 1 + random.Int64N(limit>>random.IntN(6))
			if err := l.upload(random.IntN(3), bytes); err == nil {
				total += bytes
			} else if !withFaults && total+bytes <= limit {
				t.Fatalf("seed %d: %d bytes fit after %d: %v", seed, bytes, total, err)
			}
			if total > limit {
				t.Fatalf("seed %d: the sets store %v", seed, l.stored)
			}
		}
	}
}

func TestSetsUseTheirSharesDuringACut(t *testing.T) {
	t.Parallel()
	l := &setLocation{location: newLocation(t, Limits{StoredBytes: 90})}
	want := func(set int, bytes int64, silent string) {
		t.Helper()
		err := l.upload(set, bytes)
		if e, _ := errors.AsType[*SilentSetError](err); (err == nil) != (silent == "") || err != nil && (e == nil || e.Set != silent) {
			t.Fatalf("set %d uploads %d bytes: %v", set, bytes, err)
		}
	}
	l.isCut[2] = true
	want(0, 61, "2") // the first set has just started, and assumes that the silent set has a third
	l.isCut[2] = false
	l.machines[0].DivideRoom("one", l)
	l.isCut[2] = true
	want(2, 31, "0")
	want(2, 20, "")
	want(1, 61, "2")
	want(1, 60, "")
	want(0, 1, "2")
	l.isCut[2] = false
	l.now += recallPause
	if err := l.machines[0].TakeRoom("one", Demand{Bytes: 5, Ahead: 6}, l); err == nil {
		t.Error("an upload begins although its rest does not fit")
	}
	want(0, 10, "")
	if _, err := l.machines[1].SetShare("one", Share{Round: 1, Bytes: 5}, nil); err == nil {
		t.Error("a set takes the share of an earlier round")
	}
}

func TestUploadsFitWhileASetHasNeverAnswered(t *testing.T) {
	t.Parallel()
	l := &setLocation{location: newLocation(t, Limits{StoredBytes: 900}), stored: [3]int64{600}, isCut: [3]bool{2: true}}
	var warnings [3]int
	defer func() {
		if warnings != [3]int{1, 0, 1} {
			t.Errorf("the sets have warned %v times, want once on each side of the cut", warnings)
		}
	}()
	for i, m := range l.machines {
		m.OnAssumedShare = func(string) { warnings[i]++ }
		tenant := m.enter("one")
		tenant.measure(l.Stored)
	}
	if err := errors.Join(l.upload(0, 1), l.upload(1, 199)); err != nil {
		t.Fatal(err)
	}
	before := l.unanswered
	for range 3 {
		if err := l.upload(0, 1); err == nil {
			t.Error("an upload takes the share of the silent set")
		}
	}
	if l.unanswered != before {
		t.Error("each refusal waits for the silent set")
	}
	for _, c := range []struct {
		bytes int64
		fits  bool
	}{{101, false}, {100, true}, {1, false}} {
		if l.machines[2].AssumeShare("one", 3); l.machines[2].TakeShare("one", Demand{Bytes: c.bytes}) != c.fits {
			t.Errorf("at the silent set: %+v", c)
		}
	}
}
