package machine

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
)

// tunnelKind is the kind of the streams that carry a protocol's clients to the owner, or from the owner to a follower.
func tunnelKind(protocol string, viaOwner bool) streamKind {
	if viaOwner {
		return streamKind("delegate-" + protocol)
	}
	return streamKind(protocol)
}

// CheckProtocols refuses an incomplete protocol, and one whose tunnels could be taken for other streams.
func CheckProtocols(protocols []listen.Protocol) error {
	taken := []streamKind{raftStream, controlStream, httpStream, commandStream, meshStream, followStream, setStream}
	for _, p := range protocols {
		if p.Name == "" || p.Detect == nil || p.ServeConn == nil {
			return fmt.Errorf("protocol %q needs a Name, Detect and ServeConn", p.Name)
		}
		toOwner, toFollower := tunnelKind(p.Name, false), tunnelKind(p.Name, true)
		if slices.Contains(taken, toOwner) || slices.Contains(taken, toFollower) {
			return fmt.Errorf("the name of protocol %q is in use: choose another", p.Name)
		}
		taken = append(taken, toOwner, toFollower)
	}
	return nil
}

// Tunnel implements dispatch.Peer.
func (p *peer) Tunnel(ctx context.Context, protocol string, viaOwner bool, conn net.Conn) error {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if !p.proxyConn(ctx, tunnelKind(protocol, viaOwner), conn) {
		return dispatch.ErrDeclined
	}
	return nil
}

// acceptTunnels starts to serve the clients of a protocol that other machines pass on.
func (m *Machine) acceptTunnels(ctx context.Context, p listen.Protocol) {
	for _, viaOwner := range []bool{false, true} {
		tunnels := m.link.listen(tunnelKind(p.Name, viaOwner))
		serve := func(ctx context.Context, conn net.Conn) { m.dispatcher.ServeTunnel(ctx, conn, viaOwner, p.ServeConn) }
		m.work.Go(func() { acceptAll(ctx, m.cfg.Env.Clock, tunnels, serve) })
	}
}
