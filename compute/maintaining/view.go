package maintaining

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/dispatch"
	"github.com/selvedge-db/selvedge/compute/materialized"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// again is how long to wait after something could not be done.
const again = time.Second

// State tells how far a materialized query is at a location.
type State struct {
	Incremental bool    // changes of documents are taken in one by one; else the query runs again
	Because     string  // why it has to run again
	Complete    bool    // false while the rows are built for the first time, or anew
	Progress    float64 // of that, in percent
	Fault       string  // why it is not up to date
	LeftOut     string  // documents or rows that could not be taken in, and why
}

// view is one materialized query at this location. Its rows are written by its own goroutine alone.
type view struct {
	views   *Views
	name    string
	defined Definition
	plan    *materialized.Plan
	fabric  *fabric.Fabric
	ctx     context.Context
	stop    context.CancelFunc
	done    chan struct{} // closed when its goroutine has ended
	behind  chan struct{} // holds an element when it has to read on though nothing has changed for it

	// Of its goroutine:
	built int               // documents that were taken in since the build began
	left  map[string]string // what is left out, and why
	// A change that was read late has no text when a later one has replaced it. Then the rows are those of no moment before that one is read, too.
	replaced bool   // there were such changes in this step
	owed     uint64 // the later ones have numbers up to this

	mu      sync.Mutex
	state   State
	order   uint64          // all that this location has applied up to this number is in the rows
	emptied bool            // the rows were complete, and are rebuilt because the source was dropped: readers wait for that
	watch   *dispatch.Watch // tells of changes that can concern an incremental query; nil before the first
	wake    chan struct{}
	indexes []fabric.IndexSpec
}

// begin starts the upkeep of a materialized query.
func (v *Views) begin(name string, d Definition) *view {
	one := &view{views: v, name: name, defined: d, fabric: v.cfg.Fabric, done: make(chan struct{}), behind: make(chan struct{}, 1),
		wake: make(chan struct{}), indexes: d.Indexes}
	one.ctx, one.stop = context.WithCancel(v.ctx)
	v.work.Go(func() {
		defer close(one.done)
		one.run()
	})
	return one
}

func (v *view) run() {
	var err error
	if v.plan, err = materialized.Analyse(v.defined.Query); err != nil {
		v.tell(func(s *State) { s.Fault = "the query cannot be materialized by this location: " + err.Error() })
		return
	}
	for v.ctx.Err() == nil {
		incremental, because := v.way()
		v.tell(func(s *State) { s.Incremental, s.Because = incremental, because })
		if incremental {
			err = v.follow(v.ctx)
		} else {
			err = v.repeat(v.ctx)
		}
		if v.ctx.Err() != nil {
			return
		}
		if err == nil || fabric.CodeOf(err) == fabric.HistoryGone { // the fabric has a new copy, or the source another kind
			continue
		}
		v.fail(err)
		if env.Sleep(v.ctx, v.views.cfg.Clock, again) != nil {
			return
		}
	}
}

// fail notes why the rows are not up to date.
func (v *view) fail(err error) {
	v.tell(func(s *State) { s.Fault = err.Error() })
	v.views.cfg.Log.Warn("a materialized query is not up to date", "fabric", v.fabric.Name(), "query", v.name, "error", err)
}

// way says whether changes can be taken in one by one.
func (v *view) way() (incremental bool, because string) {
	if v.plan.Source == "" {
		return false, v.plan.Because
	}
	if in, ok := v.fabric.Collection(v.plan.Source); ok && !in.HoldsDocuments() {
		return false, v.plan.Source + " holds no documents"
	}
	return true, ""
}

// tell changes the state, and wakes who waits for it.
func (v *view) tell(change func(*State)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	change(&v.state)
	close(v.wake)
	v.wake = make(chan struct{})
}

// caughtUp notes that the rows are complete, with everything up to a number.
func (v *view) caughtUp(order uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.emptied = false; order <= v.order && v.state.Complete {
		return
	}
	v.order, v.state.Complete, v.state.Progress = max(v.order, order), true, 100
	close(v.wake)
	v.wake = make(chan struct{})
}

// mostLeft is how many things that are left out are remembered.
const mostLeft = 100

// leave notes that something is left out, and mend that it is not any more.
func (v *view) leave(what string, err error) {
	if v.left == nil {
		v.left = map[string]string{}
	}
	if len(v.left) < mostLeft {
		v.left[what] = err.Error()
	}
	v.tellLeft()
}

// mend is explained above.
func (v *view) mend(what string) {
	if _, there := v.left[what]; there {
		delete(v.left, what)
		v.tellLeft()
	}
}

// recall takes what is left out from the stored place.
func (v *view) recall(place value.Value) {
	v.left = map[string]string{}
	left, _ := place.Get("left")
	for _, m := range left.Members() {
		v.left[strings.Clone(m.Name)] = strings.Clone(m.Value.Str())
	}
	v.tellLeft()
}

func (v *view) tellLeft() {
	text := ""
	if left := slices.Sorted(maps.Keys(v.left)); len(left) > 0 {
		text = left[0] + " is left out: " + v.left[left[0]]
		if n := len(left) - 1; n > 0 {
			text += fmt.Sprintf(" (and %d more)", n)
		}
	}
	v.tell(func(s *State) { s.LeftOut = text })
}

// await returns when something is true. It is asked under the lock.
func (v *view) await(ctx context.Context, holds func() bool) error {
	for {
		v.mu.Lock()
		now, wake := holds(), v.wake
		v.mu.Unlock()
		if now {
			return nil
		}
		select {
		case <-wake:
		case <-v.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// lacks says whether a reader who wants everything up to a number has to wait for the rows. It is asked under the lock.
func (v *view) lacks(order uint64) bool {
	return v.order < order && (v.state.Complete || v.emptied) && v.state.Incremental && v.state.Fault == "" && (v.watch == nil || v.watch.Lacks(v.order, order))
}

// awaitAll returns when everything up to a number is in the rows, or when lacks gives another reason not to wait.
func (v *view) awaitAll(ctx context.Context, order uint64) error {
	v.mu.Lock()
	watch, lacks := v.watch, v.lacks(order)
	v.mu.Unlock()
	if lacks && watch != nil {
		if err := watch.Await(ctx, order); err != nil {
			return err
		}
	}
	return v.await(ctx, func() bool { return !v.lacks(order) })
}

// memory is the collection with what this location remembers.
func (v *view) memory() string { return Prefix + v.name }

// make sees to it that the collections are there. Rows of the other way have other keys, and go.
func (v *view) make(ctx context.Context) error {
	in, there := v.fabric.Collection(v.name)
	if there && !in.Derived {
		return fmt.Errorf("this location has another collection %s: drop that one, or give the materialized query another name", v.name)
	}
	if there {
		_, placed, err := v.fabric.Get(ctx, v.memory(), placeKey)
		if err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
			return err
		}
		if incremental, _ := v.way(); placed != incremental {
			for _, name := range []string{v.name, v.memory()} {
				if err := v.fabric.SchemaUpdate(ctx, fabric.DropCollection(name)); err != nil && fabric.CodeOf(err) != fabric.CollectionNotFound {
					return err
				}
			}
		}
	}
	for _, name := range []string{v.memory(), v.name} { // the rows last: where they are, there is a memory of them
		if _, there := v.fabric.Collection(name); there {
			continue
		}
		spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Model: "DOC", Local: true, System: name != v.name,
			Extra: map[string]string{schema.ExtraMaterialized: v.defined.mark()}}
		if _, err := v.fabric.CreateCollection(ctx, spec, nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
			return err
		}
	}
	if v.plan.Forgets() {
		if _, _, err := v.fabric.CreateIndex(ctx, v.memory(), byGroup()); err != nil {
			return err
		}
	}
	return v.adjust(ctx)
}

// index says which indexes there are to be.
func (v *view) index(list []fabric.IndexSpec) {
	v.mu.Lock()
	v.indexes = list
	v.mu.Unlock()
	if _, there := v.fabric.Collection(v.name); there {
		if err := v.adjust(v.ctx); err != nil && v.ctx.Err() == nil {
			v.views.cfg.Log.Warn("the indexes of a materialized query are not those that are defined", "fabric", v.fabric.Name(), "query", v.name, "error", err)
		}
	}
}

// adjust makes and drops indexes.
func (v *view) adjust(ctx context.Context) error {
	v.mu.Lock()
	wanted := map[string]fabric.IndexSpec{}
	for _, x := range v.indexes {
		wanted[x.Name] = x
	}
	v.mu.Unlock()
	in, there := v.fabric.Collection(v.name)
	if !there {
		return nil
	}
	var failed error
	for _, x := range in.Indexes {
		if _, ok := wanted[x.Name]; !ok {
			_, err := v.fabric.DropIndex(ctx, v.name, x.Name)
			failed = errors.Join(failed, err)
		}
	}
	for name, x := range wanted {
		if _, there := in.IndexNamed(name); !there {
			_, _, err := v.fabric.CreateIndex(ctx, v.name, x)
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
