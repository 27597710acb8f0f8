package mqtt

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
)

// hub has what the connections to one fabric share. It ends with the last of them.
type hub struct {
	fabric any // its key in Server.hubs
	store  *mqttstore.Store
	users  int // guarded by Server.mu
	ctx    context.Context
	stop   context.CancelFunc
	work   sync.WaitGroup

	mu      sync.Mutex
	tails   map[mqttstore.Stream]*tail
	lanes   map[api.Envelope]*lane
	senders map[*sender]bool // those that have a goroutine
}

// useHub returns the hub of a caller's fabric. The caller holds Server.mu.
func (s *Server) useHub(c *api.Call) *hub {
	h := s.hubs[c.Fabric]
	if h == nil {
		h = &hub{fabric: c.Fabric, store: mqttstore.New(s.stores, c), tails: map[mqttstore.Stream]*tail{}, lanes: map[api.Envelope]*lane{},
			senders: map[*sender]bool{}}
		h.ctx, h.stop = context.WithCancel(context.Background())
		h.work.Go(h.watchStreams)
		s.hubs[h.fabric] = h
	}
	h.users++
	return h
}

func (s *Server) releaseHub(h *hub) {
	s.mu.Lock()
	h.users--
	last := h.users == 0
	if last {
		delete(s.hubs, h.fabric)
	}
	s.mu.Unlock()
	if last {
		h.stop()
		h.work.Wait()
	}
}

// watchStreams wakes all senders when a stream may have been created or dropped.
func (h *hub) watchStreams() {
	changed := make(chan struct{}, 1)
	defer h.store.WatchVersion(changed)()
	for {
		h.mu.Lock()
		for s := range h.senders {
			signal(s.woken)
		}
		h.mu.Unlock()
		select {
		case <-changed:
		case <-h.ctx.Done():
			return
		}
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

// useLane returns the commit queue that all connections with one credential share, regardless of their addresses.
func (h *hub) useLane(e api.Envelope) *lane {
	e.Address = ""
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lanes[e] == nil {
		h.lanes[e] = &lane{}
	}
	h.lanes[e].users++
	return h.lanes[e]
}

func (h *hub) releaseLane(e api.Envelope) {
	e.Address = ""
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lanes[e].users--; h.lanes[e].users == 0 {
		delete(h.lanes, e)
	}
}

// follow adds a feed to the tail of its stream. A new tail begins at end.
func (h *hub) follow(f *feed, end mqttstore.Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.tails[f.stream]; t != nil && t.add(f) {
		return
	}
	ctx, stop := context.WithCancel(h.ctx)
	t := &tail{stream: f.stream, stop: stop, position: end}
	t.add(f)
	h.tails[f.stream] = t
	h.work.Go(func() { t.run(ctx) })
}

// unfollow removes a feed without filters from its tail. The tail ends with its last feed.
func (h *hub) unfollow(f *feed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := f.tail
	if t.remove(f) {
		if t.stop(); h.tails[f.stream] == t {
			delete(h.tails, f.stream)
		}
	}
}
