package replication

import "sync"

// inputQueue is the FIFO queue of events for the replication state machine. It keeps little memory while it is empty, because a
// location may hold many idle fabrics.
type inputQueue struct {
	mu   sync.Mutex
	list []input       // events before next are consumed
	next int           // index in list
	wake chan struct{} // buffered; signals that there may be events
}

// maxIdleCapacity is the largest buffer that an empty queue keeps.
const maxIdleCapacity = 16

// put adds an event. It returns false if limit events are queued; 0 means no limit.
func (w *inputQueue) put(in input, limit int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if limit > 0 && len(w.list)-w.next >= limit {
		return false
	}
	if w.next > 0 && len(w.list) == cap(w.list) {
		n := copy(w.list, w.list[w.next:])
		clear(w.list[n:])
		w.list, w.next = w.list[:n], 0
	}
	w.list = append(w.list, in)
	w.notify()
	return true
}

// take pops the oldest event, if there is one. The runner calls it after wake fires.
func (w *inputQueue) take() (in input, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == len(w.list) {
		return input{}, false
	}
	in, w.list[w.next] = w.list[w.next], input{}
	w.next++
	if w.next < len(w.list) {
		w.notify()
		return in, true
	}
	w.list, w.next = w.list[:0], 0
	if cap(w.list) > maxIdleCapacity {
		w.list = nil
	}
	return in, true
}

func (w *inputQueue) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}
