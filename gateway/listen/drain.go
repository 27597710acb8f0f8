package listen

import (
	"context"
	"net"
	"time"
)

// Drain fails the reads of the Protocols, and waits until they have answered what they have read, or the context ends.
func (p *Port) Drain(ctx context.Context) {
	p.mu.Lock()
	p.stopReading()
	p.mu.Unlock()
	ctx, ended := context.WithCancel(ctx)
	go func() {
		defer ended()
		p.serving.Wait()
	}()
	<-ctx.Done()
}

func (p *Port) serve(protocol Protocol, c *prefixConn) {
	if !protocol.NoDrain {
		if !p.admit() {
			return
		}
		defer p.serving.Done()
		c.reading = p.reading
		defer context.AfterFunc(p.reading, func() { interruptRead(c) })()
	}
	protocol.ServeConn(p.open, c)
}

func (p *Port) admit() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reading.Err() != nil {
		return false
	}
	p.serving.Add(1)
	return true
}

func interruptRead(c net.Conn) { _ = c.SetReadDeadline(time.Unix(1, 0)) } // the read reports a closed connection
