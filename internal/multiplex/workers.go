package multiplex

import (
	"net/http"
	"sync"
)

// workerPool reuses goroutines, because growing a new stack costs about as much as a point read. A part (one multiplexed
// request) never waits for a worker.
type workerPool struct {
	mu     sync.Mutex
	idle   []chan *part // the most recently used is last
	closed bool
}

func (w *workerPool) run(p *part) {
	w.mu.Lock()
	last := len(w.idle) - 1
	if last < 0 {
		w.mu.Unlock()
		go w.work(p)
		return
	}
	next := w.idle[last]
	w.idle = w.idle[:last]
	w.mu.Unlock()
	next <- p
}

func (w *workerPool) work(p *part) {
	next, header, buffer := make(chan *part, 1), http.Header{}, []byte(nil)
	for ; p != nil; p = <-next {
		p.header, p.buffer = header, buffer
		p.serve()
		clear(header)
		if buffer = p.buffer[:0]; !w.park(next) {
			return
		}
	}
}

func (w *workerPool) park(next chan *part) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || len(w.idle) >= maxParts {
		return false
	}
	w.idle = append(w.idle, next)
	return true
}

func (w *workerPool) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.idle {
		close(next)
	}
	w.idle, w.closed = nil, true
}
