package world

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Network is a TCP proxy that delays, counts and cuts the bytes between cities. It limits no rate and loses nothing.
type Network struct {
	delay   [Cities][Cities]time.Duration
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	bytes   atomic.Int64

	mu       sync.Mutex
	isolated int
	healed   chan struct{} // nil unless a city is cut off
}

// NewNetwork returns a network with the given one-way delays.
func NewNetwork(delay func(from, to int) time.Duration) *Network {
	ctx, stop := context.WithCancel(context.Background())
	n := &Network{ctx: ctx, stop: stop}
	for from := range Cities {
		for to := range Cities {
			n.delay[from][to] = delay(from, to)
		}
	}
	return n
}

// Close ends all listeners and connections.
func (n *Network) Close() {
	n.stop()
	n.running.Wait()
}

// Bytes returns the TCP payload that has arrived from another city so far.
func (n *Network) Bytes() int64 { return n.bytes.Load() }

// Cut separates a city from all others until heal is called. As on a real link, nobody is told: connections stall, and
// those that both ends keep open continue afterwards.
func (n *Network) Cut(city int) (heal func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	healed := make(chan struct{})
	n.isolated, n.healed = city, healed
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.healed = nil
		close(healed)
	}
}

// Route returns the address at which one city reaches a server in another, or in itself.
func (n *Network) Route(from, to int, server string) (string, error) {
	if from == to {
		return server, nil
	}
	return n.Listen(to, server, func(net.Conn) (int, bool) { return from, true })
}

// Listen returns one address of a server for callers in all cities, as a member of a cluster advertises it.
// origin tells the city of a caller. An unknown caller is refused, because its bytes would skip the delay.
func (n *Network) Listen(city int, server string, origin func(net.Conn) (int, bool)) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(n.ctx, func() { _ = listener.Close() })
	n.running.Go(func() {
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			n.running.Go(func() {
				defer func() { _ = caller.Close() }()
				if from, ok := origin(caller); ok {
					n.connect(caller, from, city, server)
				}
			})
		}
	})
	return listener.Addr().String(), nil
}

func (n *Network) connect(caller net.Conn, from, to int, address string) {
	// The handshake of TCP takes a round trip before the caller can send.
	if !n.travel(to, from, time.Now().Add(n.delay[from][to])) {
		return
	}
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	hangUp := func() { _, _ = caller.Close(), server.Close() }
	defer hangUp()
	defer context.AfterFunc(n.ctx, hangUp)()
	var both sync.WaitGroup
	both.Go(func() { n.carry(server, caller, from, to) })
	both.Go(func() { n.carry(caller, server, to, from) })
	both.Wait()
}

// segment is the result of one read. The last one of a direction has no data, so that a close is delayed too.
type segment struct {
	data []byte
	sent time.Time
}

// carry copies one direction of a connection, and closes the receiver at its end.
func (n *Network) carry(receiver, sender net.Conn, from, to int) {
	// The queue must hold all segments of one delay, or it would limit the rate.
	queue := make(chan segment, 4096)
	n.running.Go(func() {
		defer close(queue)
		for buffer := make([]byte, 32<<10); ; {
			size, err := sender.Read(buffer)
			queue <- segment{bytes.Clone(buffer[:size]), time.Now()}
			if err != nil {
				return
			}
		}
	})
	for s := range queue {
		if !n.travel(from, to, s.sent) || len(s.data) == 0 {
			continue
		}
		if from != to {
			n.bytes.Add(int64(len(s.data)))
		}
		_, _ = receiver.Write(s.data) // the other direction notices a failure
	}
	_ = receiver.Close()
}

// travel waits until what was sent at a time arrives. It reports false if the network is closed first.
func (n *Network) travel(from, to int, sent time.Time) bool {
	if from == to {
		return true
	}
	if !sleep(n.ctx, time.Until(sent.Add(n.delay[from][to]))) {
		return false
	}
	n.mu.Lock()
	healed, isolated := n.healed, n.isolated
	n.mu.Unlock()
	if healed == nil || from != isolated && to != isolated {
		return true
	}
	select {
	case <-healed:
		return sleep(n.ctx, n.delay[from][to])
	case <-n.ctx.Done():
		return false
	}
}

// sleep reports false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
