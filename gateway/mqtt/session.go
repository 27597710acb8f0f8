package mqtt

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
)

// session is a client that is connected. What has no lock belongs to the goroutine that reads.
type session struct {
	server     *Server
	conn       net.Conn
	in         *bufio.Reader
	version    byte
	client     string // its id
	key        string // in Server.sessions
	name       string // of the subscriptions that outlive the connection
	outlives   bool   // its filters are stored, in those subscriptions
	expires    uint32 // seconds that they do; forever for any time
	envelope   api.Envelope
	call       api.Call      // of the connection as a whole
	longest    int           // packet that the client takes; 0 for any
	silence    time.Duration // that the client may keep; 0 for any
	will       *api.Publication
	registered bool              // it is in Server.sessions
	accepted   bool              // CONNACK was sent, or tried
	previous   map[uint16]flight // what the previous connection left; nil when that is not known
	feeds      map[string]*feed

	ctx  context.Context // ends with the connection; the cause says why
	stop context.CancelCauseFunc
	done chan struct{}  // closed when nothing of the session is left
	work sync.WaitGroup // goroutines that end with ctx

	writing sync.Mutex
	out     bytes.Buffer

	flights
	publisher
}

// errParted is the end of a session that its client wanted.
var errParted = errors.New("the client has disconnected")

// follow reads packets until the connection ends.
func (n *session) follow() {
	n.work.Go(n.watch)
	for n.ctx.Err() == nil {
		var until time.Time
		if n.silence > 0 {
			until = n.server.in(n.silence)
		}
		_ = n.conn.SetReadDeadline(until)
		p, err := read(n.in, n.version, n.server.longest())
		if errors.Is(err, errTooLarge) {
			err = packets.ErrPacketTooLarge
		}
		if err == nil {
			err = n.take(p)
		}
		if err != nil {
			n.stop(err)
		}
	}
}

// take handles a packet. An error ends the connection.
func (n *session) take(p *packets.Packet) error {
	switch p.FixedHeader.Type {
	case packets.Publish:
		return n.publish(p)
	case packets.Pubrel:
		n.release(p.PacketID)
		return n.answer(packets.Pubcomp, p.PacketID, packets.CodeSuccess)
	case packets.Puback, packets.Pubrec, packets.Pubcomp:
		return n.acknowledge(p)
	case packets.Subscribe:
		return n.subscribe(p)
	case packets.Unsubscribe:
		return n.unsubscribe(p)
	case packets.Pingreq:
		return n.write(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Pingresp}})
	case packets.Disconnect:
		if p.ReasonCode != packets.CodeDisconnectWillMessage.Code {
			n.will = nil
		}
		if p.Properties.SessionExpiryIntervalFlag && n.outlives {
			n.expires = p.Properties.SessionExpiryInterval
		}
		return errParted
	default:
		return packets.ErrProtocolViolation
	}
}

// write sends a packet.
func (n *session) write(p *packets.Packet) error {
	p.ProtocolVersion = n.version
	n.writing.Lock()
	defer n.writing.Unlock()
	n.out.Reset()
	if err := encode(&n.out, p); err != nil {
		return err
	}
	if n.longest > 0 && n.out.Len() > n.longest {
		return errTooLarge
	}
	sent, err := n.conn.Write(n.out.Bytes())
	n.call.Sent(n.ctx, sent, 0)
	if n.out.Cap() > chunk {
		n.out = bytes.Buffer{}
	}
	return err
}

func (n *session) answer(kind byte, id uint16, code packets.Code) error {
	p := &packets.Packet{FixedHeader: packets.FixedHeader{Type: kind}, PacketID: id, ReasonCode: code.Code}
	if kind == packets.Pubrel {
		p.FixedHeader.Qos = 1 // its flags are fixed
	}
	return n.write(p)
}

// beside is the call for another goroutine than the one that reads.
func (n *session) beside() *api.Call {
	return &api.Call{Identity: n.call.Identity, Rights: n.call.Rights, Tenant: n.call.Tenant, FabricName: n.call.FabricName, Fabric: n.call.Fabric}
}

// lookAgain is how often the credential of a quiet client is checked. A change of rights is noticed at once.
const lookAgain = 15 * time.Second

// watch ends the session when its credential or the rights of the caller change.
func (n *session) watch() {
	call := n.beside()
	for {
		changed := n.server.service.UntilRightsChange()
		err := api.Again(n.ctx, n.server.service, call, n.envelope)
		if err == nil && call.Fabric != n.call.Fabric {
			err = packets.ErrServerBusy // the location has opened the fabric anew
		}
		if err != nil {
			n.stop(err)
			return
		}
		turn, cancel := context.WithTimeout(changed, lookAgain)
		select {
		case <-turn.Done():
		case <-n.ctx.Done():
		}
		cancel()
		if n.ctx.Err() != nil {
			return
		}
	}
}

// lastWords is how long a client may take to hear why the connection ends.
const lastWords = time.Second

// hangUp closes the connection. Clients of MQTT 5 are told why.
func (n *session) hangUp() {
	_ = n.conn.SetWriteDeadline(n.server.in(lastWords)) // also of a write under way, which holds the lock
	cause := context.Cause(n.ctx)
	if n.version == 5 && !errors.Is(cause, errParted) && !errors.Is(cause, io.EOF) {
		code := codeOf(cause)
		if errors.Is(cause, context.Canceled) {
			code = packets.ErrServerShuttingDown
		}
		if code.Code >= packets.ErrUnspecifiedError.Code {
			_ = n.write(&packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Disconnect}, ReasonCode: code.Code})
		}
	}
	_ = n.conn.Close()
}

// leave ends what belongs to the session, and publishes its will.
func (n *session) leave() {
	n.stop(errParted)
	for _, f := range n.feeds {
		f.halt()
	}
	n.drain()
	n.work.Wait()
	ctx, cancel := n.server.patience()
	defer cancel()
	if n.will != nil {
		if err := n.commit([]incoming{{Publication: *n.will}}); err != nil {
			n.server.log.Warn("the will of an MQTT client was not published", "client", n.client, "error", err)
		}
	}
	n.remember(ctx)
	s := n.server
	s.mu.Lock()
	delete(s.sessions, n.key)
	n.suspend()
	s.mu.Unlock()
	close(n.done)
}

// patience is the time for what outlives a connection.
func (s *Server) patience() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), s.service.Limits().Deadline)
}
