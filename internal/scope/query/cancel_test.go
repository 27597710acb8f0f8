package query_test

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
)

// delayedReplies runs an opening call at once, and loses its reply unless the caller waits for it.
type delayedReplies struct {
	*fakeRegions
	delay            time.Duration
	calls, snapshots atomic.Int32
}

func (d *delayedReplies) CallAt(ctx context.Context, location string, ref call.Ref, method string, body []byte) ([]byte, error) {
	var r scopequery.RowsRequest
	if json.Unmarshal(body, &r) == nil {
		d.snapshots.Add(map[scopequery.RowsOp]int32{scopequery.OpOpen: 1, scopequery.OpClose: -1}[r.Op])
	}
	reply, err := d.fakeRegions.CallAt(ctx, location, ref, method, body)
	if location != "" {
		return reply, err
	}
	d.calls.Add(1)
	if err := env.Sleep(ctx, env.RealClock(), d.delay); err != nil {
		return nil, err
	}
	return reply, err
}

// cancelQuery starts a query, and cancels it while the first replies are on their way.
func cancelQuery(t *testing.T, delay time.Duration, split bool) *delayedReplies {
	d := &delayedReplies{fakeRegions: newFakeRegions(t, region.Forward), delay: delay}
	c, r := d.request(allKeys, query.Options{})
	c.Directory, d.pageRows = d, 1
	route, err := c.Route(t.Context(), &r, true)
	d.must(err)
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(time.Millisecond, cancel)
	if !split {
		u := &scopequery.Union{Coordinator: c, Machine: fakeMachine{fakeRegions: d.fakeRegions}}
		if run, err := u.Start(ctx, r, func(r query.Request) (*query.Execution, error) { return d.engine.Start(ctx, r) }); err == nil {
			d.must(run.Close())
		}
	} else if gather, err := c.Open(ctx, route.Plan, &r); err == nil {
		gather.Close()
	}
	synctest.Wait()
	return d
}

func TestCancelledQueryLeavesNothingAtMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, split := range []bool{false, true} {
			if d := cancelQuery(t, 300*time.Millisecond, split); d.calls.Load() == 0 || d.snapshots.Load() != 0 || len(d.cursors) != 0 {
				t.Errorf("split %t: %d calls have left %d snapshots and %d cursors", split, d.calls.Load(), d.snapshots.Load(), len(d.cursors))
			}
		}
	})
}

func TestCancelledQueryGivesUpOnSilentMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if cancelQuery(t, time.Hour, false); time.Since(began) > 2*call.CancelGrace {
			t.Errorf("the query has waited for %v", time.Since(began))
		}
	})
}
