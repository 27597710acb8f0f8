package machine

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/errcode"
	gateway "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
)

// These headers count only on a stream from another machine.
const (
	clientHeader = "Selvedge-Machine-Client"
	hopsHeader   = "Selvedge-Machine-Hops"
)

// maxHops ends a circle of machines that take each other for the owner. A handover adds one hop.
const maxHops = 8

// clients brings requests and MQTT connections to the owner.
type clients struct {
	cfg       *Config
	state     *state
	peers     *peers
	direct    *gateway.Front // for this machine's own clients
	forwarded *gateway.Front // for the requests that other machines pass on
}

func newClients(cfg *Config, s *state, ps *peers) *clients {
	c := &clients{cfg: cfg, state: s, peers: ps}
	c.direct = gateway.NewFront(cfg.Front, http.HandlerFunc(c.serveDirect), c.serveMQTT)
	c.forwarded = gateway.NewInnerFront(MaxMachines*cfg.Front.Connections, http.HandlerFunc(c.serveForwarded), cfg.Log)
	return c
}

// localGateway returns the gateway on this machine if it has the latest state of the location, or nil.
func (v *view) localGateway() *gateway.Server {
	if v.location == nil || v.owner.Confirm() != nil {
		return nil
	}
	return v.location.Gateway()
}

// notReady returns why a load balancer should avoid this machine, or nothing.
func (c *clients) notReady() string {
	v := c.state.load()
	if v.stopping || v.removed || v.drained && v.location == nil || v.replica == nil {
		return "this machine is not ready: " + v.unfit()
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

func (c *clients) serveDirect(w http.ResponseWriter, hr *http.Request) {
	if live, isProbe := gateway.HealthProbe(hr); isProbe {
		if reason := c.notReady(); reason != "" {
			writeHealth(w, live, reason)
			return
		}
	}
	c.route(w, hr, 0)
}

func (c *clients) serveForwarded(w http.ResponseWriter, hr *http.Request) {
	hops, _ := strconv.Atoi(hr.Header.Get(hopsHeader))
	hr.RemoteAddr = hr.Header.Get(clientHeader)
	hr.Header.Del(hopsHeader)
	hr.Header.Del(clientHeader)
	if hops > 2 {
		_ = env.Sleep(hr.Context(), c.cfg.Env.Clock, recheckInterval) // the machines will agree in a moment
	}
	c.route(w, hr, hops)
}

func (c *clients) route(w http.ResponseWriter, hr *http.Request, hops int) {
	var failure error
	reached := c.state.hold(hr.Context(), func(v *view) bool {
		if local := v.localGateway(); local != nil {
			return local.TryHTTP(&fencedReply{ResponseWriter: w, owner: v.owner}, hr)
		}
		owner := c.peers.owner(v)
		if owner == nil || hops >= maxHops {
			return false
		}
		err := owner.proxy.Forward(w, hr, http.Header{clientHeader: {hr.RemoteAddr}, hopsHeader: {strconv.Itoa(hops + 1)}})
		if errors.Is(err, gateway.ErrRepeatable) {
			return false
		}
		failure = err
		return true
	})
	switch {
	case !reached:
		writeError(w, errcode.Fail(errcode.ShuttingDown, noOwner).WithHelp("Nothing was written. Repeat the request, or use another location."))
	case errors.Is(failure, gateway.ErrBadBody):
		writeError(w, errcode.Fail(errcode.BadParameter, "%v", failure))
	case failure != nil:
		writeInDoubt(w)
	}
}

// serveMQTT returns when the connection has ended. A client that finds no owner is disconnected, and connects again.
func (c *clients) serveMQTT(conn net.Conn) {
	ctx := c.peers.ctx
	c.state.hold(ctx, func(v *view) bool {
		if local := v.localGateway(); local != nil {
			return local.TryMQTT(conn)
		}
		return c.peers.owner(v).pass(ctx, mqttStream, conn)
	})
}

func (c *clients) serveForwardedMQTT(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	c.state.hold(ctx, func(v *view) bool {
		local := v.localGateway()
		return local != nil && local.TryMQTT(conn) || c.peers.owner(v) != nil
	})
}
