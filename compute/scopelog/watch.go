package scopelog

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/compute/live"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// batchInterval is the pause between the pages of a busy scope. It is far below the cooldown of a live query, and saves a wake-up per commit.
const batchInterval = 10 * time.Millisecond

// Followers lets all watches of one collection in one scope share a Reader. The zero value is ready for concurrent use.
type Followers struct {
	mu      sync.Mutex
	running map[followerKey]*follower
}

type followerKey struct {
	scope, collection string // an empty collection stands for all
	remote            bool
}

// follower signals the watches that a change can affect.
type follower struct {
	stop context.CancelFunc
	refs int // guarded by Followers.mu

	mu      sync.Mutex
	matcher *live.Matcher[*Watch]
}

// Watch signals the changes in other scopes that can affect one query. It also signals whenever it may have missed some: when it begins
// to follow an input, and while that cannot be read. So it never fails, and the query finds out whether it needs a missing scope.
type Watch struct {
	followers *Followers
	changed   chan<- struct{}
	reads     map[followerKey]live.ReadSet // guarded by followers.mu; nil after Close
}

// NewWatch returns a watch without inputs. The channel needs a buffer.
func (fs *Followers) NewWatch(changed chan<- struct{}) *Watch {
	return &Watch{followers: fs, changed: changed, reads: map[followerKey]live.ReadSet{}}
}

// Add follows further inputs. reads narrows their collections. The filter of a collection must be the same in each call.
func (w *Watch) Add(clock env.Clock, inputs []Input, reads live.ReadSet) {
	w.followers.mu.Lock()
	defer w.followers.mu.Unlock()
	for _, in := range inputs {
		if in.Collections == nil {
			w.add(clock, in, "", live.ReadSet{Everything: true})
		}
		for _, name := range in.Collections {
			in.Collections = []string{name}
			w.add(clock, in, name, live.ReadSet{Collections: map[string]live.Filter{name: reads.Collections[name]}, Redact: reads.Redact})
		}
	}
}

func (w *Watch) add(clock env.Clock, in Input, collection string, reads live.ReadSet) {
	fs, key := w.followers, followerKey{in.ID, collection, in.Open == nil}
	if _, watched := w.reads[key]; watched || w.reads == nil {
		return
	}
	f := fs.running[key]
	if f == nil {
		ctx, stop := context.WithCancel(context.Background())
		f = &follower{stop: stop, matcher: live.NewMatcher[*Watch]()}
		if fs.running == nil {
			fs.running = map[followerKey]*follower{}
		}
		fs.running[key] = f
		go f.run(ctx, clock, in)
	}
	f.refs++
	w.reads[key] = reads
	f.mu.Lock()
	defer f.mu.Unlock()
	f.matcher.Add(w, reads)
	w.signal()
}

// Close ends the watch. It may be called concurrently with Add.
func (w *Watch) Close() {
	fs := w.followers
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for key, reads := range w.reads {
		f := fs.running[key]
		f.mu.Lock()
		f.matcher.Remove(w, reads)
		f.mu.Unlock()
		if f.refs--; f.refs == 0 {
			f.stop()
			delete(fs.running, key)
		}
	}
	w.reads = nil
}

func (w *Watch) signal() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func (f *follower) run(ctx context.Context, clock env.Clock, in Input) {
	reader := &Reader{Input: in}
	read := func(ctx context.Context, at tail.Request) (tail.Page[Change], error) {
		if at.Position == "" {
			reader = &Reader{Input: in}
		}
		page, err := reader.Read(ctx, Request{Wait: at.Wait})
		out := tail.Page[Change]{Position: page.Position, More: page.Order < page.Newest && len(page.Changes) > 0}
		for _, c := range page.Changes {
			out.Entries = append(out.Entries, tail.Entry[Change]{Item: c})
		}
		return out, err
	}
	tail.Watcher[Change]{Clock: clock, Tail: read, Pause: batchInterval, Retry: backoff.Policy{Min: 50 * time.Millisecond, Max: 5 * time.Second}}.Run(ctx, f.dispatch)
}

func (f *follower) dispatch(changes []tail.Entry[Change], missed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if missed {
		f.matcher.ForEach((*Watch).signal)
	}
	for i := range changes {
		c := &changes[i].Item
		f.matcher.Match(&live.Change{Collection: c.Collection, Key: c.Key, Before: c.Before, After: c.Document, BeforeUnknown: c.Before == nil}, (*Watch).signal)
	}
}
