package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/dispatch"
	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/value"
)

// liveRuns are the live queries of a location. Equal ones of callers with equal rights share their runs.
type liveRuns struct {
	watches dispatch.Book
	mu      sync.Mutex
	open    map[liveKey]*liveRun
	naming  []string // functions that read what their arguments name
}

// liveKey is what live queries have in common that share their runs.
type liveKey struct {
	fabric       *fabric.Fabric
	tenant       string
	text, bind   string
	options      string
	every        time.Duration
	rights, user string // the user only if the query asks who it is
	strong       bool
}

// liveRun runs a query for those who take part. One of them at a time has the turn: it waits for changes, and runs the query on its own
// goroutine.
type liveRun struct {
	runs  *liveRuns
	key   liveKey
	users int // under runs.mu
	watch *dispatch.Watch
	turn  chan struct{} // holds an element while somebody has the turn
	asked chan struct{} // holds one when somebody waits for a first result

	mu      sync.Mutex
	begun   uint64 // runs so far
	result  liveResult
	changed chan struct{} // closed when there is another result

	// Of the one who has the turn:
	due         bool          // something has changed since the last run
	rest, again time.Duration // no run before the first, and one at the second at the latest; 0 for none
	reads       live.Reads
}

// liveResult is what a run gave. Numbers rise, and are those of the runs.
type liveResult struct {
	number uint64
	rows   []string
	before uint64 // number of the result before it, and what has changed since that
	splice []live.Splice
}

// since gives the changes since a result that somebody has.
func (r *liveResult) since(number uint64, rows []string) []live.Splice {
	if number == r.before {
		return r.splice
	}
	return live.Changes(rows, r.rows)
}

// join takes part in the run for the rights that the caller has at present.
func (l *LiveQuery) join() error {
	c := l.call
	key := liveKey{fabric: c.Fabric, tenant: c.Tenant, rights: c.Rights.Fingerprint(), strong: c.level.strong, every: l.every}
	if l.who {
		key.user = c.Identity.Name() + " " + c.Identity.Bearer()
	}
	if l.run == nil {
		key.text, key.bind, key.options = l.request.Text, string(value.AppendJSON(nil, l.request.Bind)), fmt.Sprint(l.request.Options)
		return l.service.live.enter(l, key)
	}
	key.text, key.bind, key.options = l.run.key.text, l.run.key.bind, l.run.key.options
	if key == l.run.key {
		return nil
	}
	return l.service.live.enter(l, key)
}

// enter takes a live query from its run to another one.
func (r *liveRuns) enter(l *LiveQuery, key liveKey) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.left {
		return l.life.Err()
	}
	run := r.open[key]
	if run == nil || run.watch.Err() != nil {
		watch, err := r.watches.Open(key.fabric)
		if err != nil {
			return AsError(err)
		}
		run = &liveRun{runs: r, key: key, watch: watch, turn: make(chan struct{}, 1), asked: make(chan struct{}, 1), changed: make(chan struct{})}
		if r.open == nil {
			r.open = map[liveKey]*liveRun{}
		}
		r.open[key] = run
	}
	run.users++
	r.drop(l.run)
	l.run = run
	run.mu.Lock()
	l.seen = run.begun // an earlier run may lack what the caller has written
	run.mu.Unlock()
	run.ask()
	return nil
}

// leave ends the part of a live query.
func (r *liveRuns) leave(l *LiveQuery) {
	r.mu.Lock()
	defer r.mu.Unlock()
	l.left = true
	r.drop(l.run)
}

func (r *liveRuns) drop(run *liveRun) {
	if run == nil {
		return
	}
	if run.users--; run.users > 0 {
		return
	}
	run.watch.Close()
	if r.open[run.key] == run {
		delete(r.open, run.key)
	}
}

func (r *liveRun) ask() {
	select {
	case r.asked <- struct{}{}:
	default:
	}
}

// now gives the newest result, and a channel that is closed when there is another one.
func (r *liveRun) now() (liveResult, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.result, r.changed
}

// lead waits until the query has to run again, and runs it for all. The caller has the turn.
func (r *liveRun) lead(ctx context.Context, l *LiveQuery) error {
	if have, _ := r.now(); have.number > l.seen {
		return nil
	}
	if err := r.wait(ctx, l.service.clock); err != nil {
		return err
	}
	select {
	case <-r.watch.Due(): // this run sees it
	default:
	}
	r.mu.Lock()
	r.begun++
	number := r.begun
	r.mu.Unlock()
	began := l.service.clock.Monotonic()
	rows, read, err := l.execute()
	if err != nil { // others may be luckier
		r.due = true
		r.ask()
		if !r.key.strong && l.life.Err() == nil && fabric.CodeOf(err) == fabric.Timeout {
			return nil // the run has only waited for its snapshot to be durable; the caller leads another one
		}
		return err
	}
	ended := l.service.clock.Monotonic()
	r.due, r.rest = false, ended+max(livePause, liveRest*(ended-began))
	if l.every > 0 {
		r.again = ended + l.every
	}
	r.narrow(l, read)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result = liveResult{number: number, rows: rows, before: r.result.number, splice: live.Changes(r.result.rows, rows)}
	close(r.changed)
	r.changed = make(chan struct{})
	return nil
}

// wait returns when something has changed that the query reads, or when somebody waits for a first result.
func (r *liveRun) wait(ctx context.Context, clock env.Clock) error {
	for {
		now := clock.Monotonic()
		r.due = r.due || r.again != 0 && now >= r.again
		until := r.again
		if r.due {
			if until = r.rest; now >= until {
				return nil
			}
		}
		if asked, err := r.pause(ctx, clock, until-now); asked || err != nil {
			return err
		}
	}
}

// pause waits until something happens, or for a time; not above 0 is for ever. It tells whether somebody waits for a first result.
func (r *liveRun) pause(ctx context.Context, clock env.Clock, most time.Duration) (asked bool, err error) {
	var over <-chan time.Time
	if most > 0 {
		timer := clock.Timer(most)
		defer timer.Stop()
		over = timer.C()
	}
	select {
	case <-r.asked:
		return true, nil
	case <-r.watch.Due():
		r.due = true
	case <-over:
	case <-ctx.Done():
		return false, ctx.Err()
	}
	return false, orNil(r.watch.Err())
}

// readsAnything tells whether a query may read what its data name.
func (r *liveRuns) readsAnything(text string) bool {
	r.mu.Lock()
	if r.naming == nil {
		for _, f := range query.Functions() {
			if f.Reads {
				r.naming = append(r.naming, f.Name)
			}
		}
	}
	naming := r.naming
	r.mu.Unlock()
	text = strings.ToUpper(text)
	return slices.ContainsFunc(naming, func(name string) bool { return strings.Contains(text, name) })
}

// narrow watches what the query has read, and no more.
func (r *liveRun) narrow(l *LiveQuery, read map[string]bool) {
	if r.reads.Everything || r.reads.Collections != nil && !slices.ContainsFunc(slices.Collect(maps.Keys(read)), func(name string) bool {
		_, known := r.reads.Collections[name]
		return !known
	}) {
		return
	}
	r.due = r.reads.Collections != nil // what it reads for the first time was not watched
	r.reads = live.Reads{Collections: map[string][]live.Condition{}, Everything: r.runs.readsAnything(r.key.text)}
	conditions := map[string][]live.Condition{}
	if !l.request.Options.FailOnWarning { // else it can fail for any document
		conditions = live.ConditionsOf(l.request.Text, l.request.Bind)
	}
	for name := range read {
		r.reads.Collections[name] = nil
		if l.call.Rights == nil || l.call.Rights.Collection(name).SeesAll() { // a hidden field is null
			r.reads.Collections[name] = conditions[name]
		}
	}
	r.watch.Narrow(r.reads)
}

// execute gives the rows of the query now, and the collections that it has read.
func (l *LiveQuery) execute() (rows []string, read map[string]bool, err error) {
	s := l.service
	ctx, cancel := context.WithTimeout(l.life, liveTime)
	defer cancel()
	one := *l.call // the call itself is a stream, which has no part of the processor
	defer l.call.work.Beside(ctx, &one.work)()
	request := l.request
	var mu sync.Mutex // a query reads on several goroutines
	read = map[string]bool{}
	run, err := s.start(ctx, &one, s.asked(&one, &request, func(collection string, write bool) error {
		if write {
			return Fail(BadParameter, "a live query only reads, this one writes to %s", quote(collection))
		}
		mu.Lock()
		read[collection] = true
		mu.Unlock()
		return one.reach(collection, false)
	}))
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = run.Close() }() // it only frees
	bytes := 0
	for more := true; more; {
		var text []byte
		var n int
		if text, n, more, err = run.Next(ctx, nil, 1); err != nil {
			return nil, nil, s.failedQuery(ctx, &one, nil, err)
		}
		if n == 0 {
			break
		}
		if bytes += len(text); len(rows) == liveRows || bytes > liveBytes {
			return nil, nil, Fail(ResourceLimit, "the result of a live query has at most %d rows and 8 MiB: add FILTER or LIMIT", liveRows)
		}
		rows = append(rows, string(text))
	}
	return rows, read, nil
}
