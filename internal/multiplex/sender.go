package multiplex

import (
	"context"
	"io"
	"runtime"
	"sync"
)

// These limit the bytes that wait to be written. The limit for chunks is lower, so that a long reply leaves room for short ones.
const (
	maxQueuedBytes      = 256 << 10
	maxQueuedChunkBytes = 128 << 10
)

// sender coalesces the frames of many goroutines into few writes. It never waits for further frames.
type sender struct {
	wake chan struct{}

	mu         sync.Mutex
	queued     []byte
	spaceFreed chan struct{} // closed when the queue empties; nil unless a goroutine waits for that
	closed     bool
}

func newSender() *sender { return &sender{wake: make(chan struct{}, 1)} }

// send queues a frame, and waits while the queue is full. If it returns false, the frame will not be written.
func (s *sender) send(ctx context.Context, f frame, fields *Fields) bool {
	for {
		sent, room := s.trySend(f, fields)
		if room == nil {
			return sent
		}
		select {
		case <-room:
		case <-ctx.Done():
			return false
		}
	}
}

// trySend is send without the wait. If the queue is full, it returns a channel that signals room.
func (s *sender) trySend(f frame, fields *Fields) (sent bool, room <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false, nil
	}
	full := len(s.queued) >= maxQueuedBytes || f.kind == kindChunk && len(s.queued) >= maxQueuedChunkBytes
	if full && f.kind != kindCancel && f.kind != kindGoAway { // there is at most one of these for each part or connection
		if s.spaceFreed == nil {
			s.spaceFreed = make(chan struct{})
		}
		return false, s.spaceFreed
	}
	if len(s.queued) == 0 {
		signal(s.wake)
	}
	s.queued = appendFrame(s.queued, f, fields)
	return true, nil
}

// close refuses further frames, and lets run return once it has written the queued ones.
func (s *sender) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.releaseWaiters()
	signal(s.wake)
}

func (s *sender) releaseWaiters() {
	if s.spaceFreed != nil {
		close(s.spaceFreed)
		s.spaceFreed = nil
	}
}

// run writes until close or an error. If busy reports other requests in flight, it yields before a write, so that runnable
// goroutines can add their frames.
func (s *sender) run(w io.Writer, busy func() bool) (err error) {
	defer s.close()
	var batch []byte
	for closed := false; !closed && err == nil; {
		<-s.wake
		if busy() {
			runtime.Gosched()
		}
		s.mu.Lock()
		batch, s.queued, closed = s.queued, batch[:0], s.closed
		s.releaseWaiters()
		s.mu.Unlock()
		if len(batch) > 0 {
			_, err = w.Write(batch)
		}
	}
	return err
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
