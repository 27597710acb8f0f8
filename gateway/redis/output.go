package redis

import (
	"net"
	"sync"
)

// maxUnsentBytes is how far the replies may be ahead of their client. Beyond it no more commands are read.
const maxUnsentBytes = 64 << 20

// output writes to a client in order. It has a goroutine only while it has a backlog. It is safe for concurrent use.
type output struct {
	socket net.Conn

	mu      sync.Mutex
	changed sync.Cond
	backlog []byte
	unsent  int // the backlog and the write in progress
	writing bool
	failed  bool
}

func (o *output) init(socket net.Conn) { o.socket, o.changed.L = socket, &o.mu }

// send returns when at most limit bytes are unsent, or false if a write has failed. With inline it may write by itself. Package listen
// fails the writes to a client that has stopped reading.
func (o *output) send(data []byte, inline bool, limit int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unsent += len(data)
	if inline && !o.writing {
		o.writing = true
		o.write(data)
		o.writeBacklog()
		return !o.failed
	}
	o.backlog = append(o.backlog, data...)
	if !o.writing {
		o.writing = true
		go func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.writeBacklog()
		}()
	}
	for o.unsent > limit && !o.failed {
		o.changed.Wait()
	}
	return !o.failed
}

func (o *output) unsentBytes() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unsent
}

func (o *output) writeBacklog() {
	for len(o.backlog) > 0 {
		data := o.backlog
		o.backlog = nil
		o.write(data)
	}
	o.writing = false
	o.changed.Broadcast()
}

// write releases the lock meanwhile.
func (o *output) write(data []byte) {
	if !o.failed {
		o.mu.Unlock()
		_, err := o.socket.Write(data)
		if err != nil {
			_ = o.socket.Close() // which ends a read too
		}
		o.mu.Lock()
		o.failed = err != nil
	}
	o.unsent -= len(data)
	o.changed.Broadcast()
}

// wait returns when everything is written, or has failed.
func (o *output) wait() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.writing {
		o.changed.Wait()
	}
}
