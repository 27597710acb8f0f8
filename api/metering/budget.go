package metering

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/rows"
)

// Budget is an allowance of processor time within a tenant's, such as that of one end user.
type Budget interface {
	// Charge counts work, and returns the time until the budget allows more.
	Charge(work time.Duration) (wait time.Duration)
}

// maxThrottle is the longest single wait of a throttled query, which notices only between waits that it was killed.
const maxThrottle = time.Second

// charge charges the tenant and the budget, if there is one. It returns the budget's wait.
func (t *Tenant) charge(b Budget, work time.Duration) time.Duration {
	if work = t.meter.charge(t, work); b == nil {
		return 0
	}
	return b.Charge(work)
}

// Turn returns the handle through which a query of the request shares processor cores, or nil if the request is not metered.
// With throttle, a query that has exhausted the budget slows down to the budget's rate. A subtask of a request (BeginPart),
// such as one run of a live query, is never throttled, because other callers may share its result.
func (w *Work) Turn(throttle bool) rows.Turn {
	switch {
	case w.Tenant == nil:
		return nil
	case w.Budget == nil:
		return w.Tenant
	}
	return &budgetTurn{w.Tenant, w.Budget, throttle && w.class == Queries}
}

// budgetTurn is a rows.Turn that charges a Budget in addition to the tenant.
type budgetTurn struct {
	*Tenant
	budget   Budget
	throttle bool
}

// GiveWay implements rows.Turn. It charges the work done so far and yields the core. A throttled query that is over budget also sleeps.
func (t *budgetTurn) GiveWay(ctx context.Context, since time.Duration) time.Duration {
	next, wait := t.giveWay(ctx, t.budget, since)
	if wait == 0 || !t.throttle {
		return next
	}
	t.Pause()
	timer := t.meter.Timer(min(wait, maxThrottle))
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-ctx.Done():
	}
	t.Resume(ctx)
	return t.meter.Now()
}
