package query_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/query"
)

// countingTurn is a fake turn: a request's permission to use a CPU core. taken is the number of resumes minus the number of pauses.
type countingTurn struct{ taken, pauses atomic.Int64 }

func (t *countingTurn) Pause()                 { t.taken.Add(-1); t.pauses.Add(1) }
func (t *countingTurn) Resume(context.Context) { t.taken.Add(1) }
func (t *countingTurn) GiveWay(_ context.Context, since time.Duration) time.Duration {
	return since
}

// A query releases its turn while it sleeps, and reacquires it before it returns.
func TestSleepingQueryReleasesItsTurn(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{})
	var turn countingTurn
	r := b.request("RETURN SLEEP(0.001)")
	r.Turn = &turn
	b.rows(r)
	if turn.taken.Load() != 0 || turn.pauses.Load() == 0 {
		t.Errorf("%d turns are left over after %d pauses", turn.taken.Load(), turn.pauses.Load())
	}
}
