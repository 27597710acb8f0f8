package livequery

import (
	"context"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/fabric"
)

// A live query keeps a client's result up to date, so it must learn of the writes that can affect it. Each query registers what it reads
// in a Watch. One dispatcher per fabric follows the change feed for all of them, and wakes the watches that a change matches.

// Dispatchers holds one dispatcher for each watched fabric. The zero value is ready for concurrent use.
type Dispatchers struct {
	Ignore func(collection string) bool // selects collections whose changes are not signalled; nil for none

	mu       sync.Mutex
	byFabric map[*fabric.Fabric]*dispatcher
}

// dispatcher reads the change feed of one fabric, and signals the watches that each change can affect. It measures progress in
// commit groups: the consecutively numbered batches of a location's group commit. Feed.LastOrder is the last one fully read.
type dispatcher struct {
	owner  *Dispatchers
	fabric *fabric.Fabric
	stop   context.CancelFunc
	refs   int // guarded by owner.mu

	mu              sync.Mutex
	matcher         *live.Matcher[*Watch]
	err             error         // why it has ended
	dispatchedGroup uint64        // all commit groups up to this number were dispatched
	startedGroup    uint64        // the newest group whose dispatch has begun
	advanced        chan struct{} // closed when dispatchedGroup rises or the dispatcher fails; nil without waiters
	done            <-chan struct{}
}

// Watch signals the changes that can affect one query.
type Watch struct {
	dispatcher *dispatcher
	changed    chan struct{} // holds an element when something has changed

	// Guarded by dispatcher.mu.
	reads          live.ReadSet
	signalledGroup uint64 // the newest commit group that may have a change for the watch
}

// Open begins to watch a fabric. The watch matches all changes until Narrow is called.
func (ds *Dispatchers) Open(f *fabric.Fabric) (*Watch, error) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	d := ds.byFabric[f]
	if d == nil || d.failure() != nil {
		d = &dispatcher{owner: ds, fabric: f, matcher: live.NewMatcher[*Watch]()}
		feed, err := d.openFeed()
		if err != nil {
			return nil, err
		}
		var ctx context.Context
		ctx, d.stop = context.WithCancel(context.Background())
		d.done, d.dispatchedGroup = ctx.Done(), feed.LastOrder()
		if ds.byFabric == nil {
			ds.byFabric = map[*fabric.Fabric]*dispatcher{}
		}
		ds.byFabric[f] = d
		go d.run(ctx, feed)
	}
	d.refs++
	w := &Watch{dispatcher: d, reads: live.ReadSet{Everything: true}, changed: make(chan struct{}, 1)}
	d.mu.Lock()
	defer d.mu.Unlock()
	w.signalledGroup = max(d.dispatchedGroup, d.startedGroup) // the caller reads earlier groups from the log
	d.matcher.Add(w, w.reads)
	return w, nil
}

// Close ends the watch.
func (w *Watch) Close() {
	d := w.dispatcher
	d.owner.mu.Lock()
	defer d.owner.mu.Unlock()
	d.mu.Lock()
	d.matcher.Remove(w, w.reads)
	d.mu.Unlock()
	if d.refs--; d.refs > 0 {
		return
	}
	d.stop()
	if d.owner.byFabric[d.fabric] == d {
		delete(d.owner.byFabric, d.fabric)
	}
}

// Narrow restricts the watch to what a query reads.
func (w *Watch) Narrow(r live.ReadSet) {
	w.dispatcher.mu.Lock()
	defer w.dispatcher.mu.Unlock()
	w.dispatcher.matcher.Remove(w, w.reads)
	w.reads = r
	w.dispatcher.matcher.Add(w, r)
}

// Changed returns a channel that has an element after a change, or after the watch has failed.
func (w *Watch) Changed() <-chan struct{} { return w.changed }

// Err returns the error that ended the watch, or nil.
func (w *Watch) Err() error { return w.dispatcher.failure() }

// MayHaveChanges reports whether the commit groups in the range (after, upTo] may contain a change for the watch. A reader that
// follows the log itself can sleep as long as they contain none.
func (w *Watch) MayHaveChanges(after, upTo uint64) bool {
	w.dispatcher.mu.Lock()
	defer w.dispatcher.mu.Unlock()
	return after < upTo && (after < w.signalledGroup || w.dispatcher.dispatchedGroup < upTo)
}

// Await returns when all changes up to a durable commit group were dispatched, or when the dispatcher has ended.
func (w *Watch) Await(ctx context.Context, group uint64) error {
	d := w.dispatcher
	for {
		d.mu.Lock()
		if d.dispatchedGroup >= group || d.err != nil {
			d.mu.Unlock()
			return nil
		}
		if d.advanced == nil {
			d.advanced = make(chan struct{})
		}
		advanced := d.advanced
		d.mu.Unlock()
		select {
		case <-advanced:
		case <-d.done:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// signal records that a commit group may have a change for the watch.
func (w *Watch) signal(group uint64) {
	w.signalledGroup = max(w.signalledGroup, group)
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (d *dispatcher) failure() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// openFeed opens the change feed of the watched collections.
func (d *dispatcher) openFeed() (*fabric.Feed, error) {
	now, err := fabric.ParseToken("now")
	if err != nil {
		return nil, fmt.Errorf("following changes: %w", err)
	}
	return d.fabric.Core().ChangesOnly(now, func(collection string) bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return d.matcher.HasReaders(collection) && (d.owner.Ignore == nil || !d.owner.Ignore(collection))
	})
}

func (d *dispatcher) run(ctx context.Context, feed *fabric.Feed) {
	for {
		m, found, err := feed.Poll()
		switch {
		case err != nil:
		case found:
			d.dispatch(m.Changes, feed.LastOrder()+1) // the feed counts a group only when all of it was read
		default:
			d.advance(feed.LastOrder())
			err = feed.Wait(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		if fabric.CodeOf(err) == fabric.HistoryGone {
			// A snapshot from another location has replaced the data, so all queries must run again.
			if feed, err = d.openFeed(); err == nil {
				d.restart(feed.LastOrder())
				continue
			}
		}
		if err != nil {
			d.fail(err)
			return
		}
	}
}

// advance records that all commit groups up to this one were dispatched.
func (d *dispatcher) advance(group uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dispatchedGroup = group
	d.wake()
}

func (d *dispatcher) wake() {
	if d.advanced != nil {
		close(d.advanced)
		d.advanced = nil
	}
}

// restart signals to all watches that anything may have changed up to a commit group.
func (d *dispatcher) restart(group uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dispatchedGroup = group
	d.matcher.ForEach(func(w *Watch) { w.signal(group) })
	d.wake()
}

func (d *dispatcher) fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = err
	d.matcher.ForEach(func(w *Watch) { w.signal(0) })
	d.wake()
}

func (d *dispatcher) dispatch(changes []fabric.FeedChange, group uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dispatchedGroup, d.startedGroup = max(d.dispatchedGroup, group-1), group
	d.wake()
	hit := func(w *Watch) { w.signal(group) }
	for i := range changes {
		c := &changes[i]
		// Document is nil if the document has changed again. The later change has that text in Before.
		d.matcher.Match(&live.Change{Collection: c.Collection, Key: c.Key, Before: c.Before, After: c.Document, BeforeUnknown: c.Before == nil}, hit)
	}
}
