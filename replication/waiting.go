package replication

import "sync"

// waiting holds events from those who bring them until the machine takes them, in order. It has no room of its own while there
// are none: a location may hold many fabrics in which nothing happens.
type waiting struct {
	mu   sync.Mutex
	list []input       // those before next are taken
	next int           // in list
	wake chan struct{} // has room for one: there may be events
}

// keptInputs is how many places stay for the next events once all are taken.
const keptInputs = 16

// put adds an event; false when there are limit of them, 0 for no limit.
func (w *waiting) put(in input, limit int) bool {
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

// take gives the oldest event; false without one. It is called when wake has fired.
func (w *waiting) take() (in input, ok bool) {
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
	if cap(w.list) > keptInputs {
		w.list = nil
	}
	return in, true
}

func (w *waiting) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}
