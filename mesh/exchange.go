package mesh

import (
	"container/heap"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Exchange carries the streams between the transports of one process in memory. Hundreds of locations have thousands of
// streams, and each would otherwise cost TCP, TLS, gRPC and four goroutines at both ends. Emulated delays and network
// partitions, pings and counters work as on other streams, but frames are neither compressed nor prioritized by class. RPCs
// still use the network. An Exchange is safe for concurrent use.
type Exchange struct {
	clock env.Clock
	wake  chan struct{} // buffered; signals an earlier deadline or Close
	done  chan struct{}

	mu         sync.Mutex
	transports map[string]*Transport
	due        duePipes
	closed     bool
}

// NewExchange starts the goroutine that delivers frames. Close stops it.
func NewExchange(clock env.Clock) *Exchange {
	e := &Exchange{clock: clock, wake: make(chan struct{}, 1), done: make(chan struct{}), transports: map[string]*Transport{}}
	go e.run()
	return e
}

// Close stops the exchange. The caller closes its transports first.
func (e *Exchange) Close() {
	e.mu.Lock()
	e.closed = true
	e.mu.Unlock()
	e.signal()
	<-e.done
}

// add registers a listening transport. It does nothing on a nil exchange.
func (e *Exchange) add(t *Transport) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.transports[t.cfg.Name] = t
}

func (e *Exchange) remove(t *Transport) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.transports[t.cfg.Name] == t {
		delete(e.transports, t.cfg.Name)
	}
}

// find returns the newest transport with a name, or nil. The exchange may be nil.
func (e *Exchange) find(name string) *Transport {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.transports[name]
}

func (e *Exchange) schedule(at time.Duration, p *pipe) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.due) == 0 || at < e.due[0].at {
		e.signal()
	}
	e.due = append(e.due, duePipe{at, p})
	heap.Fix(&e.due, len(e.due)-1)
}

func (e *Exchange) signal() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// next pops a pipe that is due, or returns how long to wait for one.
func (e *Exchange) next(now time.Duration) (p *pipe, wait time.Duration, open bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case len(e.due) == 0:
		return nil, time.Hour, !e.closed
	case e.due[0].at > now:
		return nil, e.due[0].at - now, !e.closed
	}
	return heap.Pop(&e.due).(*pipe), 0, !e.closed
}

func (e *Exchange) run() {
	defer close(e.done)
	timer := e.clock.Timer(time.Hour)
	defer timer.Stop()
	for {
		now := e.clock.Monotonic()
		p, wait, open := e.next(now)
		if !open {
			return
		}
		if p != nil {
			p.deliver(now)
			continue
		}
		timer.Reset(max(wait, time.Millisecond)) // frames due within a millisecond are delivered together
		select {
		case <-e.wake:
		case <-timer.C():
		}
	}
}

type duePipe struct {
	at   time.Duration
	pipe *pipe
}

// duePipes is a min-heap ordered by due time.
type duePipes []duePipe

func (d duePipes) Len() int           { return len(d) }
func (d duePipes) Less(i, j int) bool { return d[i].at < d[j].at }
func (d duePipes) Swap(i, j int)      { d[i], d[j] = d[j], d[i] }
func (d *duePipes) Push(x any)        { *d = append(*d, x.(duePipe)) }

func (d *duePipes) Pop() any {
	last := len(*d) - 1
	p := (*d)[last].pipe
	(*d)[last], *d = duePipe{}, (*d)[:last]
	return p
}
