package machine

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"
	"sync"

	"github.com/selvedge-db/selvedge/errcode"
	gateway "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// A location can run on several machines, which form a Raft group. Its leader, called the owner, runs each fabric or delegates it to a
// follower. A client can connect to any machine, so this file proxies requests to the one that can answer them.

// These headers are trusted only on a connection from another machine.
const (
	clientHeader   = "Selvedge-Machine-Client"
	hopsHeader     = "Selvedge-Machine-Hops"
	viaOwnerHeader = "Selvedge-Machine-Via-Owner"
)

// maxHops breaks a forwarding loop between machines that disagree on where a request belongs. A change of leader, or a
// fabric's move between machines, adds hops.
const maxHops = 10

// ForwardHTTP implements routing.Peers. It proxies a request to the named machine. If it returns false, the caller can route the
// request again.
//
// A client's request, whose writer is a fencedReply, is only marked here. It is forwarded after the local API handler (the gateway)
// has returned, so that a leadership transfer does not wait for it.
func (m *Machine) ForwardHTTP(w http.ResponseWriter, hr *http.Request, machine string) bool {
	if reply, ok := w.(*fencedReply); ok {
		reply.forwardRequest, reply.machine = hr, machine
		return true
	}
	v := m.state.load()
	if m.clients.forward(w, hr, m.peers.nextHop(v, machine), 0, v.owning) {
		return true
	}
	m.state.awaitChange(hr.Context(), v, recheckInterval)
	return false
}

// ForwardMQTT implements routing.Peers. It proxies a connection to the named machine, and reports whether it could.
func (m *Machine) ForwardMQTT(ctx context.Context, conn net.Conn, machine string) bool {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if m.peers.byName(machine).proxyConn(ctx, delegateMQTTStream, conn) {
		return true
	}
	m.state.awaitChange(ctx, m.state.load(), recheckInterval)
	return false
}

// sendGoAway tells the other machines to stop forwarding to this one, and returns when no request is on its way here, or ctx ends.
// HTTP/1.1 has no GOAWAY frame, so a connection that looks idle here may already carry a write. If it were closed, the sender could
// not know whether the write was applied.
func (m *Machine) sendGoAway(ctx context.Context) {
	var calls sync.WaitGroup
	for _, address := range m.link.refuseHTTP() {
		// The call fails if that machine is down, or its version does not know the path. This machine stops anyway.
		calls.Go(func() {
			_, _ = m.peers.callAt(ctx, replicated.Member{Address: address}, goAwayPath, m.state.load().self.ID)
		})
	}
	calls.Wait()
}

// forward lets another machine answer a request. It returns false if the request can be routed again.
func (c *clientRouter) forward(w http.ResponseWriter, hr *http.Request, to *peer, hops int, fromOwner bool) bool {
	if to == nil || to.goingAway.Load() || hops >= maxHops {
		return false
	}
	err := to.proxy.Forward(w, hr, http.Header{clientHeader: {hr.RemoteAddr}, hopsHeader: {strconv.Itoa(hops + 1)}, viaOwnerHeader: {strconv.FormatBool(fromOwner)}})
	switch {
	case errors.Is(err, gateway.ErrRetryable):
		return false
	case errors.Is(err, gateway.ErrBadBody):
		writeError(w, errcode.Fail(errcode.BadParameter, "%v", err))
	case err != nil:
		if hr.Context().Err() == nil { // otherwise the client has given up
			c.cfg.Log.Warn("the outcome of a forwarded request is unknown", "to", nameOf(to.member.ID), "error", err)
		}
		c.writeInDoubt(w, hr)
	}
	return true
}
