// Package matview keeps materialized views, which the API calls materialized queries, up to date at one location. A user names a
// query, say the revenue per customer, and then reads its result like a collection while the orders keep changing.
//
// The definitions replicate with the fabric, as options of the collection Catalogue. The rows do not: each location computes
// them from its own documents, into a local collection with the name of the query. Locations with equal documents have equal
// rows.
//
// Package materialized plans how a view is maintained. An incremental view reads the log of commits, and feeds the changes through a
// dataflow graph (package circuit). Any other view needs full refreshes, which rerun the whole query.
//
// A geo-partitioned collection keeps its documents in one child fabric per region. Each child has its own Views, which reads the
// definitions from the parent fabric (regions.go).
//
// # Guarantees
//
//   - The position in the log, the dataflow state and the rows change in one commit. A crash loses nothing and
//     counts nothing twice.
//   - Transactions are applied whole, in the order in which this location applied them, while State.Complete is true.
//     It is false during a build, and between the commits into which a large change is split.
//   - A fabric without materialized queries has no goroutine here.
//   - If one location makes a collection and another one a materialized query of the same name at the same moment, the collection keeps the name
//     and the query gets another one (collision.go).
//
// # Storage
//
// Each incremental query has a local state table that goes with its collection (writer.go). A query with rows and no usable state
// is rebuilt in that table, and its old rows stay readable until the new ones replace them (swap.go).
package matview

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/circuitrunner"
	"github.com/selvedge-db/selvedge/compute/livequery"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
)

// MaxRefreshes is how many full refreshes may run at a location at the same time.
const MaxRefreshes = 2

// Config configures Views.
type Config struct {
	Fabric  *fabric.Fabric
	Area    string                       // identifies the fabric in the query engine
	Queries *query.Engine                // its limits apply to each maintenance step
	Hidden  func(collection string) bool // names collections that no query reads; nil for none
	// Turn waits for a CPU slot, whose time is charged to the tenant. end releases the slot; its argument is the time that was
	// already charged through cpuSlot. Nil means no waiting.
	Turn         func(ctx context.Context) (cpuSlot rows.Turn, end func(charged time.Duration))
	CheckGrowth  func() error  // fails while the tenant stores so much that views must not grow; nil for no limit
	RefreshSlots chan struct{} // limits the full refreshes of the location; nil allows MaxRefreshes for this fabric
	Scopes       func() Scopes // nil if no other scope has rows
	Clock        env.Clock
	Log          *slog.Logger // nil for none
}

// Views maintains the materialized queries of one fabric. It is safe for concurrent use.
type Views struct {
	cfg            Config
	visibleStore   rows.Store                        // without the hidden collections; created with the first definition
	watches        livequery.Dispatchers             // wake views when their inputs change
	followers      scopelog.Followers                // do the same for spanning views
	schema         atomic.Pointer[schema.Schema]     // as of the last Notify
	catalogue      atomic.Pointer[fabric.Collection] // holds the definitions; as of the last Notify
	builtCatalogue atomic.Pointer[fabric.Collection] // the last catalogue whose queries had all finished their first build
	commitGroups   atomic.Uint64                     // counts durable group commits
	switchedAt     atomic.Int64                      // see HasSwitched
	dirty          chan struct{}                     // holds an element when the catalogue has changed
	ctx            context.Context
	stop           context.CancelFunc
	work           sync.WaitGroup

	mu        sync.Mutex
	running   map[string]*view
	redefined map[string]bool // the queries that have changed since the last AwaitSwitch
	changed   chan struct{}   // closed and replaced after each reconcile
	started   bool
	closed    bool
}

// New returns the Views of a fabric. Maintenance begins with the first Notify.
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
	if cfg.RefreshSlots == nil {
		cfg.RefreshSlots = make(chan struct{}, MaxRefreshes)
	}
	v := &Views{cfg: cfg, dirty: make(chan struct{}, 1), running: map[string]*view{}, redefined: map[string]bool{}, changed: make(chan struct{})}
	v.watches.Ignore = func(name string) bool {
		// A view that watches all collections must not be woken by the Derived ones, which hold the rows of views.
		coll, exists := cfg.Fabric.Collection(name)
		return exists && coll.Derived
	}
	v.ctx, v.stop = context.WithCancel(context.Background())
	return v
}

// Notify starts a reconcile if the definitions have changed. Call it after each durable group commit; it is cheap otherwise.
func (v *Views) Notify() {
	if v.commitGroups.Add(1)%advanceEveryGroups == 0 {
		v.wakeIdle()
	}
	all := v.cfg.Fabric.Schema()
	if v.schema.Swap(all) == all {
		return
	}
	parent, err := scope.DefiningFabric(v.cfg.Fabric) // the parent if this is a region, or else the fabric itself
	if err != nil {
		return // the parent is unavailable; FollowParent calls Notify when it is back
	}
	catalogue, _ := parent.Collection(Catalogue)
	sameDefinitions := v.catalogue.Swap(catalogue) == catalogue
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closed || sameDefinitions && !v.hasCollision(all) {
		return
	}
	if !v.started {
		v.started, v.visibleStore = true, rowset.New(v.cfg.Fabric, rowset.Options{Hidden: v.cfg.Hidden})
		v.work.Go(v.run)
	}
	select {
	case v.dirty <- struct{}{}:
	default:
	}
}

// advanceEveryGroups is how often, in group commits, idle incremental views are woken to advance their position in the log.
// Otherwise log truncation, which does not wait for them, could overtake them.
const advanceEveryGroups = 100

func (v *Views) wakeIdle() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, w := range v.running {
		w.wakeUp()
	}
}

// Close stops all maintenance and waits for it.
func (v *Views) Close() {
	v.mu.Lock()
	v.closed = true
	v.mu.Unlock()
	v.stop()
	v.work.Wait()
}

// run reconciles whenever the definitions change, and retries after a failure.
func (v *Views) run() {
	for {
		select {
		case <-v.dirty:
		case <-v.ctx.Done():
			return
		}
		for failures := 1; !v.reconcile(); failures++ {
			if env.Sleep(v.ctx, v.cfg.Clock, retryPolicy().Delay(failures)) != nil {
				return
			}
		}
	}
}

// reconcile starts and stops views to match the definitions. It returns false if it has to be repeated.
func (v *Views) reconcile() (done bool) {
	err := v.resolveCollisions()
	if err != nil {
		v.cfg.Log.Warn("a materialized query hides the documents of a collection with the same name", "fabric", v.cfg.Fabric.Name(), "error", err)
	}
	done = err == nil
	defined, err := v.definitions()
	if err != nil {
		return false
	}
	v.mu.Lock()
	var ended []*view
	for name, w := range v.running {
		if d, ok := defined[name]; !ok || !d.hasSameRows(&w.definition) || w.hasLostRows() {
			w.stop()
			ended, v.redefined[name] = append(ended, w), ok
			delete(v.running, name)
		}
	}
	v.mu.Unlock()
	for _, w := range ended {
		<-w.status.done
	}
	if err := v.dropObsolete(defined); err != nil {
		v.cfg.Log.Warn("cannot delete the rows of a dropped materialized query", "fabric", v.cfg.Fabric.Name(), "error", err)
		done = false
	}
	for name, d := range defined {
		w, _ := v.findAndWatch(name)
		if w != nil {
			w.setIndexes(d.Indexes)
			continue
		}
		w = v.startView(name, d)
		v.mu.Lock()
		v.running[name] = w
		v.mu.Unlock()
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.changed)
	v.changed = make(chan struct{})
	// Look for name collisions again: Notify checks only running views, so it missed those that have just started.
	return done && !v.hasCollision(v.cfg.Fabric.Schema())
}

// dropObsolete drops the collections of materialized queries whose definitions were removed, and those in which older releases kept
// their state. It replaces those whose definitions were changed.
func (v *Views) dropObsolete(defined map[string]Definition) error {
	snapshot := v.cfg.Fabric.View()
	all := snapshot.Collections()
	_ = snapshot.Close() // it was only read
	var errs error
	for i := range all {
		coll := &all[i]
		if !coll.Derived {
			continue
		}
		change := fabric.DropCollection(coll.Name)
		if d, ok := defined[coll.Name]; ok && d.owns(coll) {
			continue
		} else if ok {
			change = replaceCollection(d.collectionSpec(coll.Name))
		}
		err := circuitrunner.DropTable(v.ctx, v.cfg.Fabric, TableOf(coll)) // the fabric would delete it later, maybe after a purge
		if err == nil {
			err = v.cfg.Fabric.SchemaUpdate(v.ctx, change)
		}
		if fabric.CodeOf(err) != fabric.CollectionNotFound {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

// find returns the view of a name, or nil.
func (v *Views) find(name string) *view {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.running[name]
}

// State returns the state of a materialized query at this location, or false if its maintenance has not begun.
func (v *Views) State(name string) (State, bool) {
	w := v.find(name)
	if w == nil {
		return State{}, false
	}
	return w.status.get(), true
}

// IsBehind reports whether Await would wait for a materialized query.
func (v *Views) IsBehind(name string) bool {
	w := v.find(name)
	lagsBehindLog := w != nil && (w.isAwaitedInRounds() || w.status.isBehind(v.cfg.Fabric.NewestOrder()))
	return lagsBehindLog || slices.Contains(v.Unbuilt(), name)
}

// ListBehind lists the materialized queries that Await would wait for.
func (v *Views) ListBehind() (names []string) {
	names = v.Unbuilt()
	lastCommit := v.cfg.Fabric.NewestOrder()
	v.mu.Lock()
	defer v.mu.Unlock()
	for name, w := range v.running {
		if w.isAwaitedInRounds() || w.status.isBehind(lastCommit) {
			names = append(names, name)
		}
	}
	return names
}

// Await returns when the rows of the named queries include all that was durable here at the time of the call. It does not wait
// for a query that needs full refreshes or has failed. It waits for the first build of any query.
// For spanning views, see awaitRound.
func (v *Views) Await(ctx context.Context, names []string) error {
	// lastCommit is a local sequence number, valid only for this core. Installing a snapshot from another location replaces the core
	// and restarts the numbers.
	core := v.cfg.Fabric.Core()
	lastCommit := v.cfg.Fabric.NewestOrder()
	for _, name := range names {
		if slices.Contains(v.Unbuilt(), name) {
			if err := v.AwaitBuilt(ctx, name); err != nil {
				return err
			}
		}
		if w := v.find(name); w != nil && w.isAwaitedInRounds() {
			if err := w.awaitRound(ctx); err != nil {
				return err
			}
		} else if w != nil {
			if err := w.status.awaitOrder(ctx, core, lastCommit); err != nil {
				return err
			}
		}
	}
	return nil
}

// AwaitBuilt returns when the rows of a materialized query are complete, or when its build has failed.
func (v *Views) AwaitBuilt(ctx context.Context, name string) error {
	for {
		w, changed := v.findAndWatch(name)
		all, err := v.definitions()
		d, defined := all[name]
		if !defined {
			return err
		}
		if w != nil && w.definition.hasSameRows(&d) {
			return w.status.awaitBuilt(ctx)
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

// AwaitDropped returns when the rows of a dropped materialized query are gone.
func (v *Views) AwaitDropped(ctx context.Context, name string) error {
	for {
		_, changed := v.findAndWatch(name)
		if coll, exists := v.cfg.Fabric.Collection(name); !exists || !coll.Derived {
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

// findAndWatch is find, and also returns a channel that is closed after the next reconcile.
func (v *Views) findAndWatch(name string) (*view, <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.running[name], v.changed
}
