package machine

import (
	"context"
	"net"

	"github.com/selvedge-db/selvedge/store/replicated"
)

// The mesh is the network between locations. A location of several machines must appear on it as one peer. Any of its machines accepts
// connections, but only the owner, the Raft leader among them, answers them.

// meshRouter routes connections from other locations to the owner, which terminates their TLS.
type meshRouter struct {
	state *state
	peers *peers
}

// route handles a connection that was accepted on this machine's mesh port. It offers it to the local listener (v.mesh), which is
// open only on the owner, and otherwise proxies it to the owner. Each attempt gets a fresh snapshot v of this machine's state.
func (r meshRouter) route(ctx context.Context, conn net.Conn) {
	if !r.state.retryUntilRouted(ctx, func(v *view) bool {
		return v.mesh.offer(ctx, conn) || r.peers.owner(v).proxyConn(ctx, meshStream, conn)
	}) {
		_ = conn.Close()
	}
}

// deliver takes a connection that another machine has passed on. If another machine is the owner by now, it closes the
// connection, and the other location reconnects.
func (r meshRouter) deliver(ctx context.Context, conn net.Conn) {
	taken := false
	r.state.retryUntilRouted(ctx, func(v *view) bool {
		taken = v.mesh.offer(ctx, conn)
		return taken || r.peers.owner(v) != nil
	})
	if !taken {
		_ = conn.Close()
	}
}

// meshNet is the fenced network of one owner. An owner that was deposed, for example while its process was paused, cannot send
// on it. Otherwise other locations would trust its stale answers, and mistake the new owner for a second server with the same identity.
type meshNet struct {
	cfg   *Config
	state *state
	owner *replicated.Owner
}

// Listen implements env.Net. The machine holds the port itself.
func (n meshNet) Listen(context.Context, string, string) (net.Listener, error) {
	q := newConnQueue(n.cfg.Listeners.Mesh.Addr())
	n.state.update(func(v *view) { v.mesh = q })
	return fencedListener{q, n.owner}, nil
}

// Dial implements env.Net.
func (n meshNet) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := n.cfg.Env.Net.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return fencedConn{conn, n.owner}, nil
}

type fencedListener struct {
	net.Listener
	owner *replicated.Owner
}

// Accept implements net.Listener.
func (l fencedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return fencedConn{conn, l.owner}, nil
}

type fencedConn struct {
	net.Conn
	owner *replicated.Owner
}

// Write sends only after confirming that this machine still holds the leader's lease.
func (c fencedConn) Write(data []byte) (int, error) {
	if err := c.owner.Confirm(); err != nil {
		return 0, err
	}
	return c.Conn.Write(data)
}
