package query

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/union"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Machine gives a Union the regions that this machine runs. Several goroutines may use it at once.
type Machine interface {
	// Open takes a snapshot that is fresh enough for some collections. It returns nil if another machine runs the region.
	Open(ctx context.Context, region string, collections []string, hint Hint) (*Scope, error)
	// Sample is union.Source.Sample.
	Sample(ctx context.Context, region string) rows.Snapshot
	// OwnMark is ReadMark for the region in which the reader runs. With current it ignores the snapshot of an open transaction.
	OwnMark(hint Hint, current bool) (Mark, []string, error)
	// Restrict applies those rights of the reader that a member cannot look up.
	Restrict(ctx context.Context, remote rows.Snapshot) (rows.Snapshot, error)
}

// Union lets one reader see placed collections whole, by bringing their rows to it. It serves the queries that cannot be split
// into parts, and transactions. It implements query.Scopes.
type Union struct {
	*Coordinator
	Machine   Machine
	Own       string              // the region in which the reader runs, or ""
	Scanned   map[string][]string // see Route
	Pruned    map[string][]string // the same for a query without a Route; Scanned overrides it
	Turn      rows.Turn
	OnConfirm func() // runs on the reader's goroutine before a result is shown or committed; may be nil

	Writes  bool     // set by a query that has tried to write Own, and cleared when it begins again
	OwnOnly []string // collections of which the reader sees only the rows of Own
	// Observe, unless nil, wraps the snapshots of the other regions.
	Observe func(region string, s rows.Snapshot) rows.Snapshot

	planned  query.Planned // zero unless PlanLocal has accepted the query
	options  query.Options
	text     string
	bind     value.Value
	ctx      atomic.Pointer[context.Context]
	crossed  atomic.Bool // it has asked for a region other than Own
	noSpill  atomic.Bool // it has asked for a region whose rows must stay off this disk
	outdated atomic.Bool // a read has failed that new snapshots would allow
	unready  []union.IndexError
	latest   *scopeSet
	scanning []string // the regions whose marks were last compared

	mu          sync.Mutex // guards the rest
	collections []string   // all that the reader is known to read
	sessions    []Session
	omitted     []query.Warning
}

// Extend implements union.Extend.
func (u *Union) Extend(ctx context.Context, open func() (rows.Snapshot, error)) (*union.Snapshot, error) {
	if u.ctx.Load() == nil { // the context of a repeated transaction ends with its wait
		u.Use(ctx)
	}
	set := &scopeSet{Union: u, forecast: u.Moves.forecast()}
	var mark Mark
	var hidden []string
	var err error
	if u.Own != "" {
		mark, hidden, set.ownErr = u.Machine.OwnMark(set.forecast.hint, false)
	}
	if set.own, err = open(); err != nil {
		return nil, err
	}
	if u.Own != "" {
		set.opened = []*openScope{{name: u.Own, Scope: &Scope{Snapshot: union.Hide(set.own, hidden), Moves: mark}}}
		set.noteSecret(u.Own)
	}
	u.latest, u.omitted, u.Writes = set, nil, false
	s := union.New(set.own, set)
	s.Unready = u.unready
	return s, nil
}

// Attach makes a query read the union.
func (u *Union) Attach(ctx context.Context, r *query.Request) (err error) {
	u.Use(ctx)
	u.options, u.text, u.bind, u.Turn = r.Options, r.Text, r.Bind, r.Turn
	r.Store, r.Scopes, r.Planned = union.Store{Own: r.Store, Extend: u.Extend}, u, &u.planned
	if own := r.Transaction; own != nil {
		r.Transaction, err = union.Extend(u.Extend).Transaction(ctx, func(context.Context) (rows.Transaction, error) { return own, nil })
	}
	return err
}

// Start runs a query over the union. It begins again when a region turns out to lack an index or a recent enough state, unless the
// query writes in a transaction that outlives it.
func (u *Union) Start(ctx context.Context, r query.Request, start func(query.Request) (*query.Execution, error)) (*query.Execution, error) {
	for attempt := 0; ; attempt++ {
		attached := r
		if err := u.Attach(ctx, &attached); err != nil {
			return nil, err
		}
		run, err := start(attached)
		if err == nil && r.Options.Stream && u.Scanned != nil {
			if err = run.Prefetch(ctx, 1); err != nil {
				_ = run.Close() // Close only frees resources
			}
		}
		if err == nil {
			return run, nil
		}
		u.Close()
		again := u.outdated.Swap(false)
		if index, ok := errors.AsType[*union.IndexError](err); ok {
			u.unready, again = append(u.unready, *index), true
			err = errcode.Fail(errcode.RegionUnreachable, "%v", index)
		}
		t, inTransaction := attached.Transaction.(interface{ Wrote() bool })
		if !again || inTransaction && (t.Wrote() || attempt >= promptMoveAttempts) || attempt == maxMoveAttempts || ctx.Err() != nil {
			return nil, err
		}
		if errcode.From(err).Code == errcode.SubjectMoving {
			if err := u.AwaitMoves(ctx, attempt); err != nil {
				return nil, err
			}
		}
	}
}

// AwaitMoves prepares the next attempt of a read that has failed with errcode.SubjectMoving, or fails if there is to be none.
func (u *Union) AwaitMoves(ctx context.Context, attempt int) error {
	defer u.idle()()
	return u.prepareRetry(ctx, u.scanning, attempt)
}

// Crossed reports whether the reader has asked for a region other than Own.
func (u *Union) Crossed() bool { return u.crossed.Load() }

// Use implements query.Scopes.
func (u *Union) Use(ctx context.Context) { u.ctx.Store(&ctx) }

func (u *Union) context() context.Context { return *u.ctx.Load() }

// idle gives up the processor until its result is called.
func (u *Union) idle() (resume func()) {
	if u.Turn == nil {
		return func() {}
	}
	u.Turn.Pause()
	return func() { u.Turn.Resume(u.context()) }
}

// expect notes a collection, and returns all for which new snapshots must be fresh enough.
func (u *Union) expect(collection string) []string {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !slices.Contains(u.collections, collection) {
		u.collections = append(u.collections, collection)
	}
	return slices.Clip(u.collections)
}

func (u *Union) staleError(collection string) error {
	u.outdated.Store(true)
	return errcode.Fail(errcode.RegionUnreachable, "the snapshot of a region is too old for %s: repeat the request without streaming its result", collection)
}

func (u *Union) warnIncomplete(view string) error {
	e := errcode.Fail(errcode.IncompleteRows, "%q", view)
	if u.options.FailOnWarning {
		return e
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if w := (query.Warning{Number: errcode.Lookup(e.Code).Num, Message: e.Message}); !slices.Contains(u.omitted, w) {
		u.omitted = append(u.omitted, w)
	}
	return nil
}

// TakeSessions returns what the reads since the last call add to the caller's session.
func (u *Union) TakeSessions() (sessions []Session) {
	u.mu.Lock()
	defer u.mu.Unlock()
	sessions, u.sessions = u.sessions, nil
	return sessions
}

// Warnings implements query.Scopes.
func (u *Union) Warnings() []query.Warning {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Clone(u.omitted)
}

// WithholdsText implements query.Scopes.
func (u *Union) WithholdsText() bool { return (u.Scanned != nil || u.crossed.Load()) && !u.StoresAll() }

// Close implements query.Scopes.
func (u *Union) Close() {
	if u.latest != nil {
		u.latest.Release()
	}
}
