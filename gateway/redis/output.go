package redis

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// maxUnsentBytes is how far the replies may be ahead of their client. Beyond it no more commands are read.
const maxUnsentBytes = 64 << 20

// inlinePatience is how long an inline write may keep the connection from reading.
const inlinePatience = 100 * time.Millisecond

// output writes to a client in order. An idle one has no goroutine. It is safe for concurrent use.
type output struct {
	socket    net.Conn
	clock     env.Clock
	readAhead func() (stop func()) // reads for a caller of send that waits in an inline write

	mu      sync.Mutex
	changed sync.Cond
	backlog []byte
	unsent  int // the backlog and the write in progress
	writing bool
	failed  bool

	inline      bool   // a caller of send is writing
	watched     bool   // watchInline is running
	stopReading func() // nil unless readAhead runs
}

func (o *output) init(socket net.Conn, clock env.Clock, readAhead func() (stop func())) {
	o.socket, o.clock, o.readAhead, o.changed.L = socket, clock, readAhead, &o.mu
}

// send returns when at most limit bytes are unsent, or false if a write has failed. With inline it may write by itself. Package listen
// fails the writes to a client that has stopped reading.
func (o *output) send(data []byte, inline bool, limit int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unsent += len(data)
	if inline && !o.writing {
		o.writeInline(data)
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

// writeInline saves the switch to another goroutine. It releases the lock meanwhile.
func (o *output) writeInline(data []byte) {
	o.writing, o.inline = true, true
	if !o.watched {
		o.watched = true
		go o.watchInline()
	}
	o.write(data)
	o.writeBacklog()
	stop := o.stopReading
	if o.inline, o.stopReading = false, nil; stop != nil {
		o.mu.Unlock()
		stop()
		o.mu.Lock()
	}
}

// watchInline prevents a deadlock with a client that sends a long pipeline before it reads. Its commands look like single ones if they
// arrive one by one.
func (o *output) watchInline() {
	_ = env.Sleep(context.Background(), o.clock, inlinePatience) // fails only when its context ends
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.watched = false; o.inline {
		o.stopReading = o.readAhead()
	}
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
