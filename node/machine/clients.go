package machine

import (
	"context"
	"net"

	"github.com/selvedge-db/selvedge/dispatch"
)

// Front is a server that outlives the services of its machine.
type Front interface {
	Serve(net.Listener) error
	Shutdown(context.Context)
}

// clientRouter lets clients connect to any machine of a location.
type clientRouter struct {
	state     *state
	peers     *peers
	direct    Front // for this machine's own clients
	forwarded Front // for the requests that other machines pass on
}

func newClientRouter(m *Machine) *clientRouter {
	c := &clientRouter{state: m.state, peers: m.peers}
	c.direct, c.forwarded = m.cfg.Fronts(m.dispatcher, c.notReadyReason, c.serveMQTT)
	return c
}

type mqttGateway interface{ TryMQTT(net.Conn) bool }

// localGateway returns the gateway of the location's server if this machine runs it and is still the leader, or nil.
func (v *view) localGateway() mqttGateway {
	if v.location == nil || v.owner.Confirm() != nil {
		return nil
	}
	return v.location.Backend().Gateway(string(httpStream)).(mqttGateway)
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
		return dispatch.NoOwner
	}
	if self, _ := memberByID(v.replica.Members(), v.self.ID); !self.Voter || !upToDate(c.state.report(), owner.Index) {
		return "this machine is catching up with the others"
	}
	return ""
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
		follower.Backend().Gateway(string(httpStream)).(mqttGateway).TryMQTT(conn)
	}
}
