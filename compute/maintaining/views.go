// Package maintaining keeps the materialized queries of a fabric up to date at one location (package materialized says how).
//
// The definitions replicate with the fabric, as options of the collection Catalogue. The rows do not: each location has them in a local
// collection with the name of the query, and makes them from the documents that it has. So they are exact wherever documents have
// merged.
//
// # Guarantees
//
//   - The place in the log of this location, what each document contributed, and the rows change in one commit. A crash loses nothing and
//     counts nothing twice.
//   - Transactions are taken in whole, in the order in which this location applied them, once the first build is complete.
//   - A fabric without materialized queries has no goroutine here.
//   - If one location makes a collection and another one a materialized query of the same name at the same moment, the collection keeps the name
//     and the query gets another one (yield.go).
//
// # Shapes
//
// Beside the collection with the rows there is another one, named after it with Prefix in front. Its documents are "p", the place in the log and in
// the build; "d" and the key of a document, what that one contributed; and "g" and the key of a group, its totals.
package maintaining

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/dispatch"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
)

// WholeAtOnce is how many queries run again as a whole at once at a location.
const WholeAtOnce = 2

// Config is what keeping materialized queries takes.
type Config struct {
	Fabric  *fabric.Fabric
	Area    string                       // of the fabric in the engine
	Queries *query.Engine                // its limits hold for each step of the upkeep
	Hidden  func(collection string) bool // names collections that no query reads; nil for none
	// Turn waits for a turn on the processor, which the tenant pays for. The end is told how much of the time was settled with the turn itself.
	// Nil is for one that nobody else waits for.
	Turn  func(ctx context.Context) (turn rows.Turn, end func(settled time.Duration))
	Whole chan struct{} // has an element for each query of the location that runs as a whole, and room for as many as may at once; nil for two of the fabric
	Clock env.Clock
	Log   *slog.Logger // nil for none
}

// Views keeps the materialized queries of one fabric. It is safe for concurrent use.
type Views struct {
	cfg     Config
	store   rows.Store // made when there is something to keep up to date
	shown   rows.Store // what the queries see of it
	watches dispatch.Book
	schema  atomic.Pointer[schema.Schema]     // as it was looked at last
	known   atomic.Pointer[fabric.Collection] // the catalogue in it
	groups  atomic.Uint64                     // of commits that became durable
	stirred chan struct{}                     // holds an element when the catalogue has changed
	ctx     context.Context
	stop    context.CancelFunc
	work    sync.WaitGroup

	mu      sync.Mutex
	open    map[string]*view
	changed chan struct{} // closed when definitions were followed
	began   bool
	closed  bool
}

// New makes the keeper of a fabric's materialized queries. It begins with Look.
func New(cfg Config) *Views {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Hidden == nil {
		cfg.Hidden = func(string) bool { return false }
	}
	if cfg.Turn == nil {
		cfg.Turn = func(context.Context) (rows.Turn, func(time.Duration)) { return nil, func(time.Duration) {} }
	}
	if cfg.Whole == nil {
		cfg.Whole = make(chan struct{}, WholeAtOnce)
	}
	v := &Views{cfg: cfg, stirred: make(chan struct{}, 1), open: map[string]*view{}, changed: make(chan struct{})}
	v.watches.Without = func(name string) bool { // no materialized query reads them, and those that read anything must not wake themselves
		in, there := cfg.Fabric.Collection(name)
		return there && in.Derived
	}
	v.ctx, v.stop = context.WithCancel(context.Background())
	return v
}

// Look sees to it that changes of the definitions are followed. It is to be called whenever something became durable, and costs next to
// nothing when no definition has changed.
func (v *Views) Look() {
	if v.groups.Add(1)%mostBehind == 0 {
		v.readOn()
	}
	all := fabric.SchemaOf(v.cfg.Fabric)
	if v.schema.Swap(all) == all {
		return
	}
	catalogue, _ := all.Collection(Catalogue)
	same := v.known.Swap(catalogue) == catalogue
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed || same && !v.taken(all) {
		return
	}
	if !v.began {
		v.began, v.store, v.shown = true, rowset.New(v.cfg.Fabric, rowset.Options{}), rowset.New(v.cfg.Fabric, rowset.Options{Hidden: v.cfg.Hidden})
		v.work.Go(v.run)
	}
	select {
	case v.stirred <- struct{}{}:
	default:
	}
}

// mostBehind is after how many groups of commits incremental queries read on in the log though nothing has changed for them: the log does not
// wait for them.
const mostBehind = 100

func (v *Views) readOn() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, one := range v.open {
		select {
		case one.behind <- struct{}{}:
		default:
		}
	}
}

// Close ends the upkeep.
func (v *Views) Close() {
	v.mu.Lock()
	v.closed = true
	v.mu.Unlock()
	v.stop()
	v.work.Wait()
}

// run starts and ends the upkeep of materialized queries as their definitions come and go.
func (v *Views) run() {
	for {
		select {
		case <-v.stirred:
		case <-v.ctx.Done():
			return
		}
		for !v.reconcile() {
			if env.Sleep(v.ctx, v.cfg.Clock, again) != nil {
				return
			}
		}
	}
}

// reconcile does what the definitions say; false when some of it has to be tried again.
func (v *Views) reconcile() (done bool) {
	err := v.yield()
	if err != nil {
		v.cfg.Log.Warn("a materialized query hides the documents of a collection with the same name", "fabric", v.cfg.Fabric.Name(), "error", err)
	}
	defined, done := Definitions(v.cfg.Fabric), err == nil
	v.mu.Lock()
	var ended []*view
	for name, one := range v.open {
		if d, ok := defined[name]; !ok || d.Query != one.defined.Query {
			one.stop()
			ended = append(ended, one)
			delete(v.open, name)
		}
	}
	v.mu.Unlock()
	for _, one := range ended {
		<-one.done
	}
	if err := v.clear(defined); err != nil {
		v.cfg.Log.Warn("a materialized query that was dropped is still there", "fabric", v.cfg.Fabric.Name(), "error", err)
		done = false
	}
	for name, d := range defined {
		one, _ := v.wait(name)
		if one != nil {
			one.index(d.Indexes)
			continue
		}
		one = v.begin(name, d)
		v.mu.Lock()
		v.open[name] = one
		v.mu.Unlock()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.changed)
	v.changed = make(chan struct{})
	return done && !v.taken(fabric.SchemaOf(v.cfg.Fabric)) // Look does not know the queries that have just begun
}

// clear drops the collections of materialized queries that are not defined any more, or otherwise.
func (v *Views) clear(defined map[string]Definition) error {
	state := v.cfg.Fabric.View()
	all := state.Collections()
	_ = state.Close() // it was only read
	var failed error
	for i := range all {
		in := &all[i]
		if !in.Derived {
			continue
		}
		if d, ok := defined[of(in.Name)]; ok && d.marks(in) {
			continue
		}
		err := v.cfg.Fabric.SchemaUpdate(v.ctx, fabric.DropCollection(in.Name))
		if fabric.CodeOf(err) != fabric.CollectionNotFound {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// find gives the materialized query of a name, nil for none.
func (v *Views) find(name string) *view {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.open[name]
}

// State tells how far a materialized query is at this location; false when its upkeep has not begun.
func (v *Views) State(name string) (State, bool) {
	one := v.find(name)
	if one == nil {
		return State{}, false
	}
	one.mu.Lock()
	defer one.mu.Unlock()
	return one.state, true
}

// Behind says whether Await would wait for a materialized query.
func (v *Views) Behind(name string) bool {
	one := v.find(name)
	if one == nil {
		return false
	}
	one.mu.Lock()
	defer one.mu.Unlock()
	return one.lacks(fabric.NewestOrder(v.cfg.Fabric))
}

// AllBehind lists the materialized queries that Await would wait for.
func (v *Views) AllBehind() (names []string) {
	newest := fabric.NewestOrder(v.cfg.Fabric)
	v.mu.Lock()
	defer v.mu.Unlock()
	for name, one := range v.open {
		one.mu.Lock()
		if one.lacks(newest) {
			names = append(names, name)
		}
		one.mu.Unlock()
	}
	return names
}

// Await returns when all that was durable here at the time of the call is in the rows of some materialized queries. It does not wait for those that
// are being built for the first time, that run again as a whole, or that cannot go on.
func (v *Views) Await(ctx context.Context, names []string) error {
	newest := fabric.NewestOrder(v.cfg.Fabric)
	for _, name := range names {
		if one := v.find(name); one != nil {
			if err := one.awaitAll(ctx, newest); err != nil {
				return err
			}
		}
	}
	return nil
}

// AwaitBuilt returns when the rows of a materialized query are complete, or when they cannot be.
func (v *Views) AwaitBuilt(ctx context.Context, name string) error {
	for {
		one, changed := v.wait(name)
		d, defined := Definitions(v.cfg.Fabric)[name]
		if !defined {
			return nil
		}
		if one != nil && one.defined.Query == d.Query {
			return one.await(ctx, func() bool { return one.state.Complete || one.state.Fault != "" })
		}
		select {
		case <-changed:
		case <-v.ctx.Done():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// AwaitDropped returns when the rows of a materialized query that is not defined any more are gone.
func (v *Views) AwaitDropped(ctx context.Context, name string) error {
	for {
		_, changed := v.wait(name)
		if in, there := v.cfg.Fabric.Collection(name); !there || !in.Derived {
			return nil
		}
		select {
		case <-changed:
		case <-v.ctx.Done():
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// wait gives a materialized query, nil for none, and a channel that is closed when definitions were followed again.
func (v *Views) wait(name string) (*view, <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.open[name], v.changed
}
