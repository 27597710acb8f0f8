package locationroute

import (
	"context"
	"errors"
	"testing"
	"time"
)

type scriptedJournal struct {
	records map[uint64]string
	earlier map[uint64]string // the records of an earlier process
	saves   int
	full    bool
	err     error
}

func (j *scriptedJournal) Save(_ context.Context, hash uint64, member string, _ time.Duration) error {
	if j.saves++; j.full {
		return errors.New("the disk is full")
	}
	j.records[hash] = member
	return j.err
}

func (j *scriptedJournal) Forget(hash uint64) { delete(j.records, hash) }

func (j *scriptedJournal) Recall(hash uint64) (string, time.Duration, error) {
	return j.earlier[hash], keyTTL, nil
}

func TestJournalHasTheKeysThatMayHaveRun(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		j := &scriptedJournal{records: map[uint64]string{}}
		s.router.bindings.table.journal = j
		expect := func(key, want string, saves int) {
			s.t.Helper()
			j.saves = 0
			if s.expect(key, want); j.saves != saves || len(j.records) != 1 {
				s.t.Errorf("key %q: %d saves, want %d; records %v", key, j.saves, saves, j.records)
			}
		}
		expect("first", "fra", 1)
		s.pass(time.Second)
		expect("first", "fra", 0)
		s.stale = 2
		expect("declined", "", 2)
		j.err = context.DeadlineExceeded
		expect("late", "", 1) // no other member is tried
		s.pass(saveMargin)
		expect("first", "in doubt", 1)
		j.full = true
		expect("unsaved", "", 1) // after a restart its repeat could go to lon
	})
}

func TestKeysOfASoleMemberOutlastARestart(t *testing.T) {
	t.Parallel()
	inScriptedRegion(t, func(s *scriptedRegion) {
		j := &scriptedJournal{records: map[uint64]string{}}
		s.router.bindings.table.journal = j
		for _, key := range []string{"a", "b"} {
			if _, err := s.router.Call(s.t.Context(), s, []string{"lon"}, key); err != nil || j.saves != 1 {
				s.t.Fatalf("key %q: %d saves, %v", key, j.saves, err)
			}
		}
		if prefix := s.router.journalPrefix; j.records[keyHash(prefix)] != "lon" { // later versions read it
			s.t.Fatalf("the empty key of %q has no record: %v", prefix, j.records)
		}
		s = newScriptedRegion(s.t, s.router.clock) // the region has gained fra, which is nearer
		s.router.bindings.table.journal = &scriptedJournal{records: map[uint64]string{}, earlier: j.records}
		s.expect("a", "lon")
		s.cutOff = "lon"
		s.expect("b", "in doubt")
		s.pass(keyTTL)
		s.expect("c", "fra")
	})
}
