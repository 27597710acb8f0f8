package mqtt

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/internal/env"
	scopetail "github.com/selvedge-db/selvedge/internal/scope/tail"
)

// hub holds the state that the connections to one fabric share. It stops when the last of them closes.
type hub struct {
	fabric     any // its key in Server.hubs
	store      *mqttstore.Store
	refs       int // guarded by Server.mu
	ctx        context.Context
	stop       context.CancelFunc
	goroutines sync.WaitGroup

	regionChanges atomic.Uint64 // counts the changes of the list of regions

	mu           sync.Mutex
	tails        map[mqttstore.Stream]*tail
	commitQueues map[api.Envelope]*commitQueue // for group commit, keyed by the request metadata that holds the credential
	senders      map[*sender]bool              // a sender delivers messages to one client; these are the ones whose goroutine is running
}

// acquireHub returns the hub of a call's fabric, and adds a reference that releaseHub drops. The caller holds Server.mu.
func (s *Server) acquireHub(c *api.Call) *hub {
	h := s.hubs[c.Fabric]
	if h == nil {
		h = &hub{fabric: c.Fabric, store: mqttstore.New(s.stores, c), tails: map[mqttstore.Stream]*tail{}, commitQueues: map[api.Envelope]*commitQueue{},
			senders: map[*sender]bool{}}
		h.ctx, h.stop = context.WithCancel(context.Background())
		regions := s.service.Scopes.Caller(c)
		h.goroutines.Go(func() { h.watchStreams(s.clock, regions) })
		s.hubs[h.fabric] = h
	}
	h.refs++
	return h
}

func (s *Server) releaseHub(h *hub) {
	s.mu.Lock()
	h.refs--
	last := h.refs == 0
	if last {
		delete(s.hubs, h.fabric)
	}
	s.mu.Unlock()
	if last {
		h.stop()
		h.goroutines.Wait()
	}
}

// watchStreams wakes all senders when a stream or a region may have been created or dropped.
func (h *hub) watchStreams(clock env.Clock, regions *api.RegionCaller) {
	changed := make(chan struct{}, 1)
	defer h.store.WatchVersion(changed)()
	var version any
	var known []string
	for h.ctx.Err() == nil {
		current := h.store.Version()
		wake, placed := current != version, h.store.HasPlaced()
		version = current
		if placed {
			if readable, hidden, err := regions.Regions(nil); err == nil && !slices.Equal(known, slices.Concat(readable, hidden)) {
				known, wake = slices.Concat(readable, hidden), true
				h.regionChanges.Add(1)
			}
		}
		if wake || !placed {
			h.wakeSenders()
		}
		if placed { // regions announce no change
			waitFor(h.ctx, clock, scopetail.RefreshInterval, changed)
			continue
		}
		select {
		case <-changed:
		case <-h.ctx.Done():
		}
	}
}

func (h *hub) wakeSenders() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.senders {
		signal(s.wakeup)
	}
}

func (h *hub) setSender(s *sender, running bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if running {
		h.senders[s] = true
	} else {
		delete(h.senders, s)
	}
}

// acquireCommitQueue returns the commit queue that all connections with one credential share, regardless of their addresses.
func (h *hub) acquireCommitQueue(e api.Envelope) *commitQueue {
	e.Address = ""
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.commitQueues[e] == nil {
		h.commitQueues[e] = &commitQueue{}
	}
	h.commitQueues[e].refs++
	return h.commitQueues[e]
}

func (h *hub) releaseCommitQueue(e api.Envelope) {
	e.Address = ""
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.commitQueues[e].refs--; h.commitQueues[e].refs == 0 {
		delete(h.commitQueues, e)
	}
}

// attachToTail adds a feed (one client's cursor) to the tail (the shared live reader) of its stream. A new tail begins at end.
func (h *hub) attachToTail(f *feed, end mqttstore.Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.tails[f.stream]; t != nil && t.add(f) {
		return
	}
	ctx, stop := context.WithCancel(h.ctx)
	t := &tail{stream: f.stream, stop: stop, position: end}
	t.add(f)
	h.tails[f.stream] = t
	h.goroutines.Go(func() { t.run(ctx) })
}

// detachFromTail removes a feed, which must have no filters left, from its tail. The tail stops when its last feed is removed.
func (h *hub) detachFromTail(f *feed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := f.tail
	if t.remove(f) {
		if t.stop(); h.tails[f.stream] == t {
			delete(h.tails, f.stream)
		}
	}
}
