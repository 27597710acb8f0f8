package apptest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

// breakingRelay is a proxy between MQTT clients and a location. It breaks the connection the first time it sees each packet of
// a session, in either direction, and forwards the packet when it is resent. It rotates through the kinds of breakage.
type breakingRelay struct {
	port     int
	location string

	mu       sync.Mutex
	sessions map[string]*relayHistory // by client id
	breaks   map[packetKind]int
}

// packetKind is the key under which the relay counts breaks for its coverage check.
type packetKind struct {
	version    byte
	fromClient bool
	name       string
}

// relayHistory is what the relay has seen of one session.
type relayHistory struct {
	messages map[relayExchange]string // the payload of the last PUBLISH with each packet id
	broken   map[string]bool          // the packets at which a connection was broken
	dropped  int                      // how many of them belong to messages
}

type relayExchange struct {
	publishedByClient bool
	id                uint16
}

// breakage is what the relay does with a packet.
type breakage int

const (
	forwardPacket  breakage = iota
	dropPacket              // both sides lose the connection
	truncatePacket          // the same after half of the packet
	leaveHalfOpen           // only the client loses the connection, so its next one takes the session over
)

func startBreakingRelay(t *testing.T, locationPort int) *breakingRelay {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	r := &breakingRelay{port: listener.Addr().(*net.TCPAddr).Port, location: fmt.Sprintf("127.0.0.1:%d", locationPort),
		sessions: map[string]*relayHistory{}, breaks: map[packetKind]int{}}
	var work sync.WaitGroup
	work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			work.Go(func() { r.serve(t.Context(), conn) })
		}
	})
	t.Cleanup(func() { _ = listener.Close(); work.Wait() })
	return r
}

// serve relays one connection of a client.
func (r *breakingRelay) serve(ctx context.Context, near net.Conn) {
	defer func() { _ = near.Close() }()
	far, err := net.Dial("tcp", r.location)
	if err != nil {
		return
	}
	closeBoth := func() { _, _ = near.Close(), far.Close() }
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	nearIn := bufio.NewReader(near)
	hello, raw, err := readMQTT(nearIn, 0)
	if err != nil {
		return
	}
	var mu sync.Mutex // makes a break end both directions at once
	broken := false
	pass := func(p *packets.Packet, raw []byte, to net.Conn) bool {
		mu.Lock()
		defer mu.Unlock()
		if broken {
			return false
		}
		how := r.decide(hello, p, to == far)
		switch how {
		case forwardPacket:
			_, _ = to.Write(raw) // a failure shows in the other direction
		case truncatePacket:
			_, _ = to.Write(raw[:len(raw)/2])
			closeBoth()
		case dropPacket:
			closeBoth()
		case leaveHalfOpen:
			_ = near.Close()
		}
		broken = how != forwardPacket
		return !broken
	}
	pump := func(in *bufio.Reader, to net.Conn) {
		for {
			if p, raw, err := readMQTT(in, hello.ProtocolVersion); err != nil || !pass(p, raw, to) {
				return
			}
		}
	}
	if !pass(hello, raw, far) {
		return
	}
	var upstream sync.WaitGroup
	upstream.Go(func() { pump(nearIn, far) })
	pump(bufio.NewReader(far), near)
	_ = near.Close()
	upstream.Wait()
	_, _ = io.Copy(io.Discard, far) // the location ends a half-open connection
}

// decide records a packet of the session that began with hello, and returns what happens to it.
func (r *breakingRelay) decide(hello, p *packets.Packet, fromClient bool) breakage {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.sessions[hello.Connect.ClientIdentifier]
	if h == nil {
		h = &relayHistory{messages: map[relayExchange]string{}, broken: map[string]bool{}}
		r.sessions[hello.Connect.ClientIdentifier] = h
	}
	kind := packetKind{hello.ProtocolVersion, fromClient, packets.PacketNames[p.FixedHeader.Type]}
	var message string
	switch p.FixedHeader.Type {
	case packets.Publish:
		message = string(p.Payload)
		h.messages[relayExchange{fromClient, p.PacketID}] = message
	case packets.Pubrel:
		message = h.messages[relayExchange{fromClient, p.PacketID}]
	case packets.Puback, packets.Pubrec, packets.Pubcomp:
		message = h.messages[relayExchange{!fromClient, p.PacketID}]
	}
	name := fmt.Sprint(kind, message)
	if p.FixedHeader.Type == packets.Connack { // it is also lost now and then while messages are in flight
		name = fmt.Sprint(kind, h.dropped/7)
	}
	if h.broken[name] {
		return forwardPacket
	}
	h.broken[name] = true
	if message != "" {
		h.dropped++
	}
	r.breaks[kind]++
	return dropPacket + breakage(r.breaks[kind]%3)
}

// checkCoverage checks that each kind of packet was broken in each of the three ways, with both protocol versions.
func (r *breakingRelay) checkCoverage(t *testing.T) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	total := 0
	for fromClient, own := range map[bool][]byte{true: {packets.Connect, packets.Subscribe, packets.Disconnect}, false: {packets.Connack, packets.Suback}} {
		for _, packet := range append(own, packets.Publish, packets.Puback, packets.Pubrec, packets.Pubrel, packets.Pubcomp) {
			for _, version := range []byte{4, 5} {
				kind := packetKind{version, fromClient, packets.PacketNames[packet]}
				if total += r.breaks[kind]; r.breaks[kind] < 3 {
					t.Errorf("the relay broke %d connections at %+v", r.breaks[kind], kind)
				}
			}
		}
	}
	t.Logf("the relay broke %d connections", total)
}
