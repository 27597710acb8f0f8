package mqtt

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// session is one connected client. Only the read loop writes its settings.
type session struct {
	server        *Server
	conn          net.Conn
	peer          clientAddress
	attachment    *attachment // delays a move of the fabric to another machine; nil on a single machine
	in            *bufio.Reader
	version       byte
	clientID      string
	key           string        // its key in Server.sessions
	name          string        // its name among the subscriptions of streams
	tag           uint64        // a hash of the key, which marks the client's messages
	expirySeconds uint32        // seconds from the disconnect until the session expires, or mqttstore.Forever
	envelope      api.Envelope  // the client's credential and fabric
	call          api.Call      // lasts as long as the connection
	request       api.Request   // has pointers to envelope and call
	connectErr    error         // why CONNECT was refused
	idleTimeout   time.Duration // how long the client may send nothing; 0 for no limit
	registered    bool          // it is in Server.sessions, and uses the hub
	hub           *hub          // the state shared by all connections to the fabric
	publisher     *publisher    // nil until the session is open, like sender
	sender        *sender
	relay         *relay // set in place of conn and publisher if the session is the part of another in a region

	ctx        context.Context // ends with the connection; the cause says why
	stop       context.CancelCauseFunc
	done       chan struct{}  // closed when the session has released everything
	goroutines sync.WaitGroup // goroutines that end with ctx

	subjectFilters sync.Map // subscription.filter by Filter, for those that may name a data subject; an erasure reads it

	writeMu waitlock.Mutex
	protocolState
}

// errDisconnected ends a session whose client has sent DISCONNECT.
var errDisconnected = errors.New("the client has disconnected")

// readLoop reads packets until the connection ends.
func (n *session) readLoop() {
	n.goroutines.Go(n.watchAccess)
	for n.ctx.Err() == nil {
		p, err := n.readPacket()
		if err == nil {
			err = n.handlePacket(p)
		}
		if err != nil {
			n.stop(err)
		}
	}
}

// handlePacket handles a packet. An error ends the connection.
func (n *session) handlePacket(p *packets.Packet) error {
	switch p.FixedHeader.Type {
	case packets.Publish:
		return n.publisher.handlePublish(p)
	case packets.Pubrel:
		return n.publisher.enqueue(&inboundPacket{isPubrel: true, id: p.PacketID})
	case packets.Puback, packets.Pubrec, packets.Pubcomp:
		return n.sender.handleAck(p)
	case packets.Subscribe:
		return n.handleSubscribe(p)
	case packets.Unsubscribe:
		return n.handleUnsubscribe(p)
	case packets.Pingreq:
		return n.pong()
	case packets.Disconnect:
		return n.handleDisconnect(p)
	default:
		return packets.ErrProtocolViolation
	}
}

func (n *session) pong() error {
	defer n.enforceKeepAlive()()
	return n.write(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Pingresp}})
}

// write sends a packet.
func (n *session) write(p *packets.Packet) error {
	p.ProtocolVersion = n.version
	return n.writeAll(func(to *bytes.Buffer) error { return n.encodeNext(to, p) })
}

// maxWriteBytes is about how much one write to a socket carries.
const maxWriteBytes = 64 << 10

// writeAll sends in one write the packets that a function appends with encodeNext.
func (n *session) writeAll(appendPackets func(to *bytes.Buffer) error) error {
	out := n.server.buffers.Get().(*bytes.Buffer)
	defer func() {
		if out.Reset(); out.Cap() <= 4*maxWriteBytes {
			n.server.buffers.Put(out)
		}
	}()
	n.writeMu.Lock()
	defer n.writeMu.Unlock()
	if err := appendPackets(out); err != nil || out.Len() == 0 {
		return err
	}
	sent, err := n.conn.Write(out.Bytes())
	n.call.EndSend(n.ctx, sent, 0)
	return err
}

// close waits for the session's goroutines, stores what the next connection needs, and publishes the will.
func (n *session) close() {
	n.stop(errDisconnected)
	n.goroutines.Wait()
	if n.sender != nil {
		n.publisher.close()
		if err := n.sender.close(); err != nil {
			n.server.log.Warn("the end of an MQTT session was not stored", "client", n.clientID, "error", err)
		}
	}
	n.releaseWill()
	n.unregister()
}

// unregister lets another connection take over the session.
func (n *session) unregister() {
	s := n.server
	s.releaseHub(n.hub)
	s.mu.Lock()
	delete(s.sessions, n.key)
	s.mu.Unlock()
	close(n.done)
}

// detachedContext returns a context with the default deadline that does not end with the connection.
func (s *Server) detachedContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), s.service.Limits().Deadline)
}
