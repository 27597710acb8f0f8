package replication

import "testing"

// The input queue is FIFO at any pace of the consumer, and only events that are still queued count against its limit.
func TestInputQueueOrderAndLimit(t *testing.T) {
	t.Parallel()
	w := inputQueue{wake: make(chan struct{}, 1)}
	put, taken := 0, 0
	for round := range 300 {
		for range round % 7 {
			if w.put(input{call: nil, peer: string(rune(put))}, 0) {
				put++
			}
		}
		for range round % 5 {
			select {
			case <-w.wake:
			default:
				continue
			}
			if in, ok := w.take(); ok {
				if in.peer != string(rune(taken)) {
					t.Fatalf("event %d was dequeued at position %d", []rune(in.peer)[0], taken)
				}
				taken++
			}
		}
	}
	if left := put - taken; left == 0 || w.put(input{}, left) || !w.put(input{}, left+1) {
		t.Errorf("%d events wait: the limit does not count them", left)
	}
	for range put - taken + 1 {
		<-w.wake // fires as long as there are events
		w.take()
	}
	if _, more := w.take(); more {
		t.Error("there are events though all were taken")
	}
}

// A drained queue releases its large buffer, so that an idle fabric uses little memory.
func TestDrainedInputQueueReleasesBuffer(t *testing.T) {
	t.Parallel()
	w := inputQueue{wake: make(chan struct{}, 1)}
	for range inboxLimit {
		w.put(input{}, inboxLimit)
	}
	for range inboxLimit {
		w.take()
	}
	if cap(w.list) > maxIdleCapacity {
		t.Errorf("the drained queue keeps a capacity of %d events", cap(w.list))
	}
}
