package machine

import (
	"context"
	"net"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/errcode"
	gateway "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
)

// clientRouter lets clients connect to any machine of a location. The machines form a Raft group, whose leader (the owner) runs the
// database server, view.location. A follower answers only some reads, and requests for the fabrics that the leader has delegated to it
// to run. The router serves a request or MQTT connection through this machine's protocol handlers (its gateway) if it can, and
// otherwise proxies it. It decides from a view, an immutable snapshot of this machine's state.
type clientRouter struct {
	cfg       *Config
	state     *state
	peers     *peers
	direct    *gateway.Front // for this machine's own clients
	forwarded *gateway.Front // for the requests that other machines pass on
}

func newClientRouter(cfg *Config, s *state, ps *peers) *clientRouter {
	c := &clientRouter{cfg: cfg, state: s, peers: ps}
	c.direct = gateway.NewFront(cfg.Front, http.HandlerFunc(c.serveDirect), c.serveMQTT)
	c.forwarded = gateway.NewInnerFront(MaxMachines*cfg.Front.Connections, http.HandlerFunc(c.serveForwarded), cfg.Log)
	return c
}

// localGateway returns the gateway of the location's server if this machine runs it and is still the leader, or nil.
func (v *view) localGateway() *gateway.Server {
	if v.location == nil || v.owner.Confirm() != nil {
		return nil
	}
	return v.location.Gateway()
}

// gatewayFor returns the gateway on this machine that may be able to answer a request, or nil. The fence fails once another
// machine may have taken over.
func (v *view) gatewayFor(hr *http.Request) (*gateway.Server, fence) {
	if v.follower != nil && v.follower.Err() == nil && v.follower.Gateway().MayAnswer(hr) {
		return v.follower.Gateway(), v.follower
	}
	return v.localGateway(), v.owner
}

// notReadyReason returns why a load balancer should avoid this machine, or "".
func (c *clientRouter) notReadyReason() string {
	v := c.state.load()
	if v.stopping || v.removed || v.drained && v.location == nil || v.replica == nil {
		return "this machine is not ready: " + v.unfitReason()
	}
	if v.location != nil {
		return ""
	}
	owner := c.peers.reportOf(v.replica.Leader().ID)
	if owner == nil || !owner.Serving {
		return noOwner
	}
	if self, _ := memberByID(v.replica.Members(), v.self.ID); !self.Voter || !upToDate(c.state.report(), owner.Index) {
		return "this machine is catching up with the others"
	}
	return ""
}

const noOwner = "no machine serves the location: it is starting, or a majority of its machines is down or cut off from this one"

func (c *clientRouter) serveDirect(w http.ResponseWriter, hr *http.Request) {
	if live, isProbe := gateway.HealthProbe(hr); isProbe {
		if reason := c.notReadyReason(); reason != "" {
			writeHealth(w, live, reason)
			return
		}
	}
	c.route(w, hr, 0)
}

func (c *clientRouter) serveForwarded(w http.ResponseWriter, hr *http.Request) {
	hops, _ := strconv.Atoi(hr.Header.Get(hopsHeader))
	hr.RemoteAddr = hr.Header.Get(clientHeader)
	if hr.Header.Get(viaOwnerHeader) == "true" {
		hr = hr.WithContext(routing.ViaOwner(hr.Context())) // the leader has already authenticated the request
	}
	for _, name := range []string{hopsHeader, clientHeader, viaOwnerHeader} {
		hr.Header.Del(name)
	}
	if hops > 2 {
		_ = env.Sleep(hr.Context(), c.cfg.Env.Clock, recheckInterval<<(min(hops, maxHops)-3)) // back off until the machines agree on the route
	}
	c.route(w, hr, hops)
}

// route serves or forwards a request, and retries for a limited time while no machine takes it. A reply that begins after
// another machine has taken over is discarded: a read is then retried, and a write is reported as in doubt.
func (c *clientRouter) route(w http.ResponseWriter, hr *http.Request, hops int) {
	ctx, reason := hr.Context(), noOwner
	// The callback returns false to be retried.
	reached := c.state.retryUntilRouted(ctx, func(v *view) bool {
		local, fence := v.gatewayFor(hr)
		if local == nil {
			return c.forward(w, hr, c.peers.owner(v), hops, false)
		}
		reply := &fencedReply{ResponseWriter: w, fence: fence}
		if !local.TryHTTP(reply, hr) {
			return false
		}
		if reply.err == nil && reply.forwardRequest == nil {
			return true
		}
		clear(w.Header())
		if reply.forwardRequest != nil { // the gateway wrote no reply, and names the machine that should
			if hr = reply.forwardRequest.WithContext(ctx); reply.machine != routing.Owner {
				reason = "machine " + reply.machine + ", which runs the fabric, does not answer"
			}
			return c.forward(w, hr, c.peers.nextHop(c.state.load(), reply.machine), hops, v.location != nil)
		}
		if gateway.IsReadOnly(hr) {
			return false
		}
		c.writeInDoubt(w, hr)
		return true
	})
	if !reached {
		writeError(w, errcode.Fail(errcode.ShuttingDown, "%s", reason).WithHelp("Nothing was written. Repeat the request, or use another location."))
	}
}

// serveMQTT serves or proxies an MQTT connection until it ends. If there is no owner, the client is disconnected and must reconnect.
func (c *clientRouter) serveMQTT(conn net.Conn) {
	ctx := c.peers.ctx
	c.state.retryUntilRouted(ctx, func(v *view) bool {
		if local := v.localGateway(); local != nil {
			return local.TryMQTT(conn)
		}
		return c.peers.owner(v).proxyConn(ctx, mqttStream, conn)
	})
}

// serveForwardedMQTT takes a connection that was proxied here for the leader. If another machine leads, it closes the connection.
func (c *clientRouter) serveForwardedMQTT(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	c.state.retryUntilRouted(ctx, func(v *view) bool {
		local := v.localGateway()
		return local != nil && local.TryMQTT(conn) || c.peers.owner(v) != nil
	})
}

// serveDelegatedMQTT takes a connection that the owner has passed on, because its fabric runs here.
func (c *clientRouter) serveDelegatedMQTT(_ context.Context, conn net.Conn) {
	defer conn.Close()
	if follower := c.state.load().follower; follower != nil {
		follower.Gateway().TryMQTT(conn)
	}
}
