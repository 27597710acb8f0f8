package machine

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/errcode"
	gateway "github.com/selvedge-db/selvedge/gateway/http"
)

// These headers are trusted only on a stream from another machine.
const (
	clientHeader   = "Selvedge-Machine-Client"
	hopsHeader     = "Selvedge-Machine-Hops"
	viaOwnerHeader = "Selvedge-Machine-Via-Owner"
)

// maxHops breaks a forwarding loop between machines that disagree on where a request belongs. A change of leader (owner), or a
// fabric's move between machines, adds hops.
const maxHops = 10

// ForwardHTTP implements routing.Peers. The request of a client is forwarded only after the gateway has returned, so that
// a handover does not wait for it.
func (m *Machine) ForwardHTTP(w http.ResponseWriter, hr *http.Request, machine string) bool {
	if reply, ok := w.(*fencedReply); ok {
		reply.forward, reply.machine = hr, machine
		return true
	}
	v := m.state.load()
	if m.clients.forward(w, hr, m.peers.nextHop(v, machine), 0, v.owning) {
		return true
	}
	m.state.awaitChange(hr.Context(), v, recheckInterval)
	return false
}

// ForwardMQTT implements routing.Peers.
func (m *Machine) ForwardMQTT(ctx context.Context, conn net.Conn, machine string) bool {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if m.peers.byName(machine).proxyConn(ctx, delegateMQTTStream, conn) {
		return true
	}
	m.state.awaitChange(ctx, m.state.load(), recheckInterval)
	return false
}

// forward lets another machine answer a request. It returns false if the request can be routed again.
func (c *clientRouter) forward(w http.ResponseWriter, hr *http.Request, to *peer, hops int, fromOwner bool) bool {
	if to == nil || hops >= maxHops {
		return false
	}
	err := to.proxy.Forward(w, hr, http.Header{clientHeader: {hr.RemoteAddr}, hopsHeader: {strconv.Itoa(hops + 1)}, viaOwnerHeader: {strconv.FormatBool(fromOwner)}})
	switch {
	case errors.Is(err, gateway.ErrRepeatable):
		return false
	case errors.Is(err, gateway.ErrBadBody):
		writeError(w, errcode.Fail(errcode.BadParameter, "%v", err))
	case err != nil:
		if hr.Context().Err() == nil { // otherwise the client has given up
			c.cfg.Log.Warn("the outcome of a forwarded request is unknown", "to", nameOf(to.member.ID), "error", err)
		}
		writeInDoubt(w)
	}
	return true
}
