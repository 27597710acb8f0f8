package mqtt

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
)

// A location may consist of several machines: a leader and its followers. Each fabric runs on one of them, and can move to another.
// An MQTT client's fabric is known only after its CONNECT packet has been read. So the leader records that packet and, if the fabric runs
// on a follower, replays it there and proxies the rest of the connection.

// clientAddress says where a client connects from.
type clientAddress struct {
	address netip.AddrPort
	local   bool // the client runs on the accepting machine, and is not a web page
}

func (o clientAddress) host() string { return o.address.Addr().Unmap().String() }

// notLocalMarker precedes the forwarded CONNECT of a client that is not local. The address alone is not enough, because a web
// page can connect from a loopback address. No MQTT packet begins with this byte.
const notLocalMarker = 0

// readConnect reads the first packet. In a location of several machines it also returns the bytes to replay at another one.
func (n *session) readConnect() (first *packets.Packet, replay []byte, err error) {
	if n.server.service.Routes == nil {
		first, err = readNewPacket(n.in, 0, maxConnectBytes)
		return first, nil, err
	}
	if api.IsViaOwner(n.ctx) {
		if head, err := n.in.Peek(1); err == nil && head[0] == notLocalMarker {
			_, _ = n.in.Discard(1)
			n.peer.local = false
		}
	}
	in := &recordingReader{from: n.in}
	if !n.peer.local {
		in.recorded = []byte{notLocalMarker}
	}
	first, err = readNewPacket(in, 0, maxConnectBytes)
	return first, in.recorded, err
}

// attach returns nil if this machine runs the client's fabric. A later move of the fabric then calls shutDown, and waits for detach.
func (n *session) attach(p *packets.ConnectParams, replay []byte, shutDown func()) error {
	backend := n.server.backend
	client := backend.Dispatcher.NewSession(n.peer.host())
	client.Envelope = n.envelopeOf(p)
	pinned, err := client.Attach(n.ctx, dispatch.Connection{
		Protocol:   protocolName,
		Conn:       &replayedConn{Conn: n.conn, in: io.MultiReader(bytes.NewReader(replay), n.in), client: n.peer.address},
		Operation:  connectOperation.ID,
		BlocksMove: p.WillFlag, // a move would publish the will, as if the device had failed
		Backend:    backend,
	})
	if e, ok := errors.AsType[*api.Error](err); ok && (e.Code == api.ShuttingDown || e.Code == api.DeadlineExceeded) {
		return packets.ErrServerUnavailable
	}
	if err != nil {
		return err
	}
	n.attachment = newAttachment(pinned.Lifetime, pinned.Release, shutDown)
	return nil
}

// syncAccess makes a follower catch up with the leader, and rechecks the client's permissions, which may just have been revoked.
func (n *session) syncAccess() error {
	routes := n.server.service.Routes
	if !routes.Follower() {
		return nil
	}
	if routes.Sync(n.ctx) != nil {
		return packets.ErrServerShuttingDown
	}
	_, err := n.server.checkAccess(n.ctx, n.copyCall(), &n.envelope)
	return err
}

// detach lets the fabric move, once the session has stored everything.
func (n *session) detach() {
	if n.attachment.isMoving() {
		n.server.wills.registry.Flush(&n.call)
	}
	n.attachment.release()
}

// attachment makes the move of a fabric wait for a connection and its delayed will. It is nil in a location of one machine.
type attachment struct {
	lifetime context.Context
	leave    func()
	refs     atomic.Int32
}

func newAttachment(lifetime context.Context, leave, onMove func()) *attachment {
	forget := context.AfterFunc(lifetime, onMove)
	a := &attachment{lifetime: lifetime, leave: func() { forget(); leave() }}
	a.retain()
	return a
}

func (a *attachment) retain() {
	if a != nil {
		a.refs.Add(1)
	}
}

func (a *attachment) release() {
	if a != nil && a.refs.Add(-1) == 0 {
		a.leave()
	}
}

func (a *attachment) isMoving() bool { return a != nil && a.lifetime.Err() != nil }

// moving returns a channel that is closed when the fabric begins to move.
func (a *attachment) moving() <-chan struct{} {
	if a == nil {
		return nil
	}
	return a.lifetime.Done()
}

// recordingReader keeps a copy of what is read.
type recordingReader struct {
	from     reader
	recorded []byte
}

// Read implements io.Reader.
func (r *recordingReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.recorded = append(r.recorded, p[:n]...)
	return n, err
}

// ReadByte implements io.ByteReader.
func (r *recordingReader) ReadByte() (byte, error) {
	b, err := r.from.ReadByte()
	if err == nil {
		r.recorded = append(r.recorded, b)
	}
	return b, err
}

// replayedConn is a client's connection, rewound to its first byte.
type replayedConn struct {
	net.Conn
	in     io.Reader
	client netip.AddrPort
}

// Read implements net.Conn.
func (c *replayedConn) Read(p []byte) (int, error) { return c.in.Read(p) }

// RemoteAddr returns the address of the client. The underlying WebSocket may have the address of a proxying machine instead.
func (c *replayedConn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.client) }

// PeerCertificates implements certifiedConn.
func (c *replayedConn) PeerCertificates() []*x509.Certificate {
	if certified, ok := c.Conn.(certifiedConn); ok {
		return certified.PeerCertificates()
	}
	return nil
}
