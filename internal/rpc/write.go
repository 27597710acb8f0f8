package rpc

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	// maxQueuedBytes bounds the copies in the queue. Large calls and replies are not copied, and do not count.
	maxQueuedBytes = 512 << 20
	// writeBytes is the size from which the queue begins another buffer, so that a long queue is never reallocated.
	writeBytes = 256 << 10
)

// transfer is the unsent part of a large call or reply.
type transfer struct {
	header
	name string
	rest []byte
}

// outbox is the queue of a connection.
type outbox struct {
	limit    int64
	ready    chan struct{} // wakes the writer
	framed   atomic.Int64  // bytes in buffers, including the one that is being written
	unframed atomic.Int64  // bytes in transfers

	mu        sync.Mutex
	full      [][]byte   // buffers of frames, oldest first
	open      []byte     // the frames after those
	transfers []transfer // served round-robin
	messages  int        // added since the last write
	lastBatch int        // the messages of the last write
	wanted    int        // while the writer lingers, the messages that wake it
}

func (o *outbox) add(h header, name string, body []byte) error {
	if queued := o.framed.Load(); queued > o.limit {
		return fmt.Errorf("the other machine reads too slowly: %d bytes wait to be sent", queued)
	}
	o.mu.Lock()
	rest := o.queueFrame(h, name, body)
	for h.kind == notifyFrame && rest != nil { // nothing may overtake a notification
		rest = o.queueFrame(h, name, rest)
	}
	o.queueTransfer(transfer{h, name, rest})
	o.messages++
	lingering := o.messages < o.wanted && len(o.open) < chunkBytes
	o.mu.Unlock()
	if lingering {
		return nil
	}
	select {
	case o.ready <- struct{}{}:
	default:
	}
	return nil
}

// queueFrame queues the first chunk of body. Like queueTransfer, it needs the lock.
func (o *outbox) queueFrame(h header, name string, body []byte) (rest []byte) {
	if len(o.open) >= writeBytes {
		o.full = append(o.full, o.open)
		o.open = make([]byte, 0, writeBytes+frameHeaderBytes+maxNameBytes+chunkBytes)
	}
	before := len(o.open)
	o.open, rest = appendFrame(o.open, h, name, body)
	o.framed.Add(int64(len(o.open) - before))
	return rest
}

func (o *outbox) queueTransfer(t transfer) {
	if t.rest != nil {
		o.transfers = append(o.transfers, t)
		o.unframed.Add(int64(len(t.rest)))
	}
}

func (o *outbox) removeTransfer(i int) transfer {
	t := o.transfers[i]
	o.transfers = slices.Delete(o.transfers, i, i+1)
	o.unframed.Add(-int64(len(t.rest)))
	return t
}

// cancelTransfer stops sending a large message.
func (o *outbox) cancelTransfer(h header) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.IndexFunc(o.transfers, func(t transfer) bool { return t.header == h }); i >= 0 {
		o.removeTransfer(i)
	}
}

// take returns the next buffer to write, which is empty if the queue is, and recycles spare, the buffer of the previous write.
// Each call also moves one chunk of a large transfer into the queue.
func (o *outbox) take(spare []byte) (frames []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.messages > 0 {
		o.lastBatch = o.messages
	}
	o.messages, o.wanted = 0, 0
	if len(o.transfers) > 0 {
		t := o.removeTransfer(0)
		t.rest = o.queueFrame(t.header, t.name, t.rest)
		o.queueTransfer(t)
	}
	if len(o.full) > 0 {
		frames, o.full[0] = o.full[0], nil
		o.full = o.full[1:]
		return frames
	}
	frames, o.open = o.open, spare[:0]
	return frames
}

func (c *Conn) write() error {
	var frames []byte
	for c.ctx.Err() == nil {
		if c.Queued() == 0 {
			select {
			case <-c.out.ready:
			case <-c.ctx.Done():
			}
			continue
		}
		c.awaitBatch()
		if frames = c.out.take(frames); len(frames) == 0 {
			continue
		}
		if _, err := c.netConn.Write(frames); err != nil {
			return err
		}
		c.out.framed.Add(-int64(len(frames)))
		c.wrote.Store(true)
	}
	return nil
}
