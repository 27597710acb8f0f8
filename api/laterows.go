package api

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
)

// A row that an earlier version of the application writes after the switch is migrated in a later commit. A reader whose snapshot falls
// between the two waits and takes another. It does not wait for the backlog of a location that was away, and gets a warning instead.

// LateRowsWarning tells a caller that its snapshot had overdue rows. It names no key, so it may leave any region.
const LateRowsWarning = "rows of an earlier version of the application are still being migrated, and may have been read in their old form"

const (
	// lateRowPatience is how long after a row has become overdue readers wait for it.
	lateRowPatience     = 5 * time.Second
	lateRowPollInterval = 5 * time.Millisecond
)

type migrationKey struct{}

// ForMigration returns a context whose transactions do not wait for overdue rows, because they migrate them.
func ForMigration(ctx context.Context) context.Context {
	return context.WithValue(ctx, migrationKey{}, true)
}

// lateRowGate holds back the snapshots of one query, read or transaction.
type lateRowGate struct {
	service  *Service
	call     *Call
	deadline time.Duration            // monotonic; it bounds the wait if clocks differ
	passed   atomic.Pointer[[]string] // the collections whose overdue rows it has let through
}

// gateLateRows returns a context with a gate, which is nil if none is needed.
func gateLateRows(ctx context.Context, s *Service, c *Call) (context.Context, *lateRowGate) {
	if !c.Fabric.MayHaveOverdueRows() || ctx.Value(migrationKey{}) != nil {
		return ctx, nil
	}
	g := &lateRowGate{service: s, call: c}
	if c.speculative { // it runs again at the machine of the fabric
		return rowset.WithGate(ctx, g.pass), g
	}
	return rowset.WithGate(ctx, g.admit), g
}

// admit is a rowset.Gate.
func (g *lateRowGate) admit(o fabric.Overdue) (wait func(context.Context)) {
	s := g.service
	now := s.Monotonic()
	if g.deadline = cmp.Or(g.deadline, now+lateRowPatience); now >= g.deadline || s.Now() >= o.Since+lateRowPatience.Milliseconds() {
		return g.pass(o)
	}
	return func(ctx context.Context) {
		g.call.work.Wait(ctx, func() { // the migration may need its share of the processor
			if env.Sleep(ctx, s.Compute.Clock, lateRowPollInterval) != nil {
				g.deadline = now
			}
		})
	}
}

// pass is a rowset.Gate that never waits.
func (g *lateRowGate) pass(o fabric.Overdue) func(context.Context) {
	g.passed.Store(&o.Collections)
	return nil
}

// hasPassed reports whether the gate has let overdue rows through. g may be nil.
func (g *lateRowGate) hasPassed() bool { return g != nil && g.passed.Load() != nil }

// warn gives the call its warning if the gate has let overdue rows through. g may be nil.
func (g *lateRowGate) warn() {
	if g.hasPassed() {
		g.call.SawLateRows = true
	}
}

// watch extends the access check of a query, which follows its snapshot. It returns views, or a new one if that is nil.
func (g *lateRowGate) watch(r *query.Request, views *incompleteViews) *incompleteViews {
	if g == nil {
		return views
	}
	if j := g.call.joined; j != nil {
		if o, _ := j.state.Overdue(); len(o.Collections) > 0 { // the query reports a failure of the store
			g.pass(o)
		}
	}
	if views == nil {
		views = &incompleteViews{}
	}
	access, refuse := r.Access, r.Options.FailOnWarning
	r.Access = func(collection string, write bool) error {
		if err := access(collection, write); err != nil || !g.hasPassed() || !slices.Contains(*g.passed.Load(), collection) {
			return err
		}
		return views.note(Fail(errcode.LateRows, "%s", quote(collection)), refuse)
	}
	return views
}

func isLateRowsWarning(w query.Warning) bool { return w.Number == errcode.Lookup(errcode.LateRows).Num }

// needsSnapshot reports whether a read by key must pass the checks of openMigratedView. A missing collection may be a materialized query
// that is being replaced.
func needsSnapshot(f *fabric.Fabric, collection string) bool {
	c, exists := f.Collection(collection)
	if parent := parentOf(f); exists && parent != f && parent != nil && !c.Versions.Migrated { // a region copies the definition later
		original, ok := parent.Collection(collection)
		return c.Derived || ok && original.Versions.Migrated
	}
	return !exists || c.Derived || c.Versions.Migrated
}

// openMigratedView is openView for a read of one collection, whose overdue rows it waits for unless s is nil.
func openMigratedView(ctx context.Context, s *Service, c *Call, collection string) (*fabric.View, *policy.Rights, error) {
	gate := lateRowGate{service: s, call: c}
	for {
		v, rights, err := openView(c.Fabric, c.Rights)
		if err != nil {
			return nil, nil, err
		}
		o, err := v.Overdue()
		if err = cmp.Or(err, refuseUnbuiltIn(v, c, collection)); err != nil {
			shut(v)
			return nil, nil, AsError(err)
		}
		if s == nil || !slices.Contains(o.Collections, collection) {
			return v, rights, nil
		}
		wait := gate.admit(o)
		if gate.warn(); wait == nil {
			return v, rights, nil
		}
		shut(v)
		wait(ctx)
	}
}

// HasLateRowBacklog reports whether readers of a fabric or region get LateRowsWarning now.
func HasLateRowBacklog(f *fabric.Fabric, nowMs int64) bool {
	if !f.MayHaveOverdueRows() {
		return false
	}
	v := f.View()
	defer shut(v)
	o, _ := v.Overdue() // a failure of the store has a reason of its own
	return len(o.Collections) > 0 && nowMs >= o.Since+lateRowPatience.Milliseconds()
}

// awaitMigration keeps a member from serving its region to a location whose version expects a migration that the member does not know.
// The member could not tell which rows are overdue, and would take the writes of the new version for late ones.
func (s *Scopes) awaitMigration(ctx context.Context, f *fabric.Fabric, migratedAt int64) error {
	for waited := time.Duration(0); migratedAt > 0 && f.MigratedAt() < migratedAt; waited += scopeRetryInterval {
		if waited >= lateRowPatience || !s.sleepBeforeRetry(ctx) {
			return Fail(Overloaded, "%s serves the region, and has not switched to the active version of the application yet: try again", s.location)
		}
	}
	return nil
}
