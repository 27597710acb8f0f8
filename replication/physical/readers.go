package physical

import (
	"context"
	"sync"
)

// reader is what the serving copy knows of a passive one. It is not stored.
type reader struct {
	position    Position
	complete    bool
	synchronous bool // writes wait for it
	idleRounds  int  // calls of ExpireReaders since its last request
}

type readers struct {
	mu      sync.Mutex
	bySet   map[string]reader
	changed chan struct{} // nil while nobody waits
}

func (r *readers) of(set string) reader {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.bySet[set]
}

func (r *readers) update(set string, change func(*reader)) {
	defer r.notify()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bySet == nil {
		r.bySet = map[string]reader{}
	}
	state := r.bySet[set]
	change(&state)
	r.bySet[set] = state
}

func (r *readers) remove(set string) { r.update(set, func(state *reader) { *state = reader{} }) }

func (r *readers) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.bySet)
}

func (r *readers) notify() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

func (r *readers) nextChange() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.changed
}

// awaited returns the synchronous readers that lack records before an offset.
func (r *readers) awaited(offset uint64) (sets []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for set, state := range r.bySet {
		if state.synchronous && state.position.Offset < offset {
			sets = append(sets, set)
		}
	}
	return sets
}

// Await waits until a condition on the copy's status or its readers holds.
func (c *Copy) Await(ctx context.Context, holds func() bool) error {
	for {
		changed := c.readers.nextChange()
		if holds() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// SetSynchronous says whether writes wait for a reader, until its next request says so itself.
func (c *Copy) SetSynchronous(set string, synchronous bool) {
	c.readers.update(set, func(r *reader) { r.synchronous = synchronous })
}

// Lag returns how many bytes of the log a reader lacked at its last request, and whether it had all pages.
func (c *Copy) Lag(set string) (bytes uint64, complete bool) {
	r, end := c.readers.of(set), c.Status().Position.Offset
	return end - min(end, r.position.Offset), r.complete
}

// replicatedWrite is a durable batch on its way to the synchronous readers.
type replicatedWrite struct {
	copy *Copy
	end  uint64
}

// Wait implements kv.Pending.
func (w replicatedWrite) Wait() error {
	cfg, readers := &w.copy.store.cfg, &w.copy.readers
	if len(readers.awaited(w.end)) == 0 {
		return nil
	}
	timer := cfg.Env.Clock.Timer(cfg.AckTimeout)
	defer timer.Stop()
	for changed := readers.nextChange(); len(readers.awaited(w.end)) > 0; changed = readers.nextChange() {
		select {
		case <-changed:
		case <-timer.C():
			for _, set := range readers.awaited(w.end) {
				w.copy.SetSynchronous(set, false)
			}
			return nil
		}
	}
	return nil
}
