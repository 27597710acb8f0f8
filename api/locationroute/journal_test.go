package locationroute

import (
	"context"
	"testing"
	"time"
)

type scriptedJournal struct {
	records map[uint64]string
	saves   int
	full    bool
	err     error
}

func (j *scriptedJournal) Save(_ context.Context, hash uint64, member string, _ time.Duration) (bool, error) {
	if j.saves++; j.full {
		return false, nil
	}
	j.records[hash] = member
	return j.err == nil, j.err
}

func (j *scriptedJournal) Forget(hash uint64) { delete(j.records, hash) }

func (*scriptedJournal) Recall(uint64) (string, time.Duration, error) { return "", 0, nil }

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
		expect("unsaved", "fra", 1)
		s.cutOff = "fra"
		expect("unsaved", "in doubt", 1)
	})
}
