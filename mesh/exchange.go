package mesh

import (
	"container/heap"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Exchange carries the streams between the transports of one process in memory. Hundreds of locations have thousands of streams, and the
// process would pay for TCP, TLS, gRPC and four goroutines at both ends of each. Delays, cuts, pings and counts are those of other streams;
// frames are neither compressed nor ordered by class. Calls go over the network. Safe for concurrent use.
type Exchange struct {
	clock env.Clock
	wake  chan struct{} // has room for one: something is due earlier, or the exchange is closed
	done  chan struct{}

	mu      sync.Mutex
	members map[string]*Transport
	due     duePipes
	closed  bool
}

// NewExchange starts the goroutine that hands frames over. Close ends it.
func NewExchange(clock env.Clock) *Exchange {
	e := &Exchange{clock: clock, wake: make(chan struct{}, 1), done: make(chan struct{}), members: map[string]*Transport{}}
	go e.run()
	return e
}

// Close ends the exchange, after its transports.
func (e *Exchange) Close() {
	e.mu.Lock()
	e.closed = true
	e.mu.Unlock()
	e.signal()
	<-e.done
}

// add makes a transport that listens known, if there is an exchange.
func (e *Exchange) add(t *Transport) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.members[t.cfg.Name] = t
}

func (e *Exchange) remove(t *Transport) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.members[t.cfg.Name] == t {
		delete(e.members, t.cfg.Name)
	}
}

// find gives the newest transport of a name, nil without one or without an exchange.
func (e *Exchange) find(name string) *Transport {
	if e == nil {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.members[name]
}

func (e *Exchange) plan(at time.Duration, p *pipe) {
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

// next takes a pipe that is due, or tells how long to wait for one.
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
			p.hand(now)
			continue
		}
		timer.Reset(max(wait, time.Millisecond)) // what is due within a millisecond goes together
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

// duePipes is a heap, the earliest first.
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
