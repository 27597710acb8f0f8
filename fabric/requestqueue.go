package fabric

import "sync"

// requestQueue holds requests between their callers and the sequencing goroutine.
type requestQueue struct {
	mu     sync.Mutex
	list   []*request
	remote *remoteWork // nil for none
	closed bool
	wake   chan struct{} // signals new work or the close; capacity 1
}

// remoteWork merges entries of other locations into a group of local commits.
type remoteWork struct {
	run    func(core *Core, wall int64)
	sealed chan struct{} // closed when readers can see the group
	hasRun bool          // false if the group had no room
}

// put adds a request. It refuses the request if the queue is closed.
func (q *requestQueue) put(r *request) (open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	q.list = append(q.list, r)
	q.notify()
	return true
}

// putRemote adds work for the next group. It refuses the work if the queue is closed, or already has some.
func (q *requestQueue) putRemote(w *remoteWork) (taken bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || q.remote != nil {
		return false
	}
	q.remote = w
	q.notify()
	return true
}

func (q *requestQueue) notify() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take returns all that is queued, and whether more may follow. The queue reuses spare as its next buffer.
func (q *requestQueue) take(spare []*request) (list []*request, remote *remoteWork, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	list, remote = q.list, q.remote
	q.list, q.remote = spare[:0], nil
	return list, remote, !q.closed
}

// isDrained reports whether the queue is open and empty.
func (q *requestQueue) isDrained() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list) == 0 && q.remote == nil && !q.closed
}

func (q *requestQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.notify()
}
