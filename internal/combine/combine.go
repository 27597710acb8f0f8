// Package combine lets concurrent callers share one expensive operation, such as a commit (flat combining). It starts no goroutine and adds no
// delay: the items that arrive during one operation share the next.
package combine

import (
	"errors"
	"sync"
)

// Queue runs one operation at a time. The zero value is ready for use.
type Queue[T any] struct {
	mu      sync.Mutex
	waiting []*call[T] // the first one runs the current operation
}

type call[T any] struct {
	item   T
	size   int
	wakeup chan struct{} // closed when the call is done, or has reached the head of the queue
	done   bool
	err    error
}

// errAborted is the result for the other callers of an operation that has panicked.
var errAborted = errors.New("a shared operation was aborted")

// Do queues an item and returns the result of the operation that included it; alone reports that it was the only item. The
// caller at the head of the queue calls its own run function on behalf of the others. That call receives the queued items in
// order of arrival, up to a total size of limit, and always at least one.
func (q *Queue[T]) Do(item T, size, limit int, run func([]T) error) (alone bool, err error) {
	own := &call[T]{item: item, size: size, wakeup: make(chan struct{})}
	q.mu.Lock()
	q.waiting = append(q.waiting, own)
	first := len(q.waiting) == 1
	q.mu.Unlock()
	if !first {
		if <-own.wakeup; own.done {
			return false, own.err
		}
	}
	items := q.nextBatch(limit)
	err = errAborted
	defer func() { q.finish(len(items), err) }()
	return len(items) == 1, run(items)
}

func (q *Queue[T]) nextBatch(limit int) (items []T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.waiting {
		if limit -= c.size; limit < 0 && len(items) > 0 {
			break
		}
		items = append(items, c.item)
	}
	return items
}

// finish ends the first count calls, and lets the next one run.
func (q *Queue[T]) finish(count int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.waiting[1:count] {
		c.done, c.err = true, err
		close(c.wakeup)
	}
	clear(q.waiting[:count])
	if q.waiting = q.waiting[count:]; len(q.waiting) > 0 {
		close(q.waiting[0].wakeup)
	}
}
