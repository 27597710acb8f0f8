package machine

import (
	"cmp"
	"context"
	"net"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/gateway/listen"
)

// Front is a server that outlives the services of its machine.
type Front interface {
	Serve(net.Listener) error
	Shutdown(context.Context)
}

// clientPorts lets clients connect to any machine of a location.
type clientPorts struct {
	state     *state
	peers     *peers
	direct    Front // for this machine's own clients
	forwarded Front // for the requests that other machines pass on
}

func newClientPorts(m *Machine, protocols []listen.Protocol) *clientPorts {
	c := &clientPorts{state: m.state, peers: m.peers}
	c.direct, c.forwarded = m.cfg.Fronts(m.dispatcher, c.notReadyReason, protocols)
	return c
}

// notReadyReason returns why a load balancer should avoid this machine, or "".
func (c *clientPorts) notReadyReason() string {
	v := c.state.load()
	if v.stopping || v.removed || v.drained && v.location == nil || v.replica == nil {
		return c.withAdvice("this machine is not ready: " + v.unfitReason())
	}
	if v.location != nil {
		return ""
	}
	owner := c.peers.reportOf(v.replica.Leader().ID)
	if owner == nil || !owner.Serving {
		return c.withAdvice(cmp.Or(c.state.cfg.Host.StartDelay(), dispatch.NoOwner))
	}
	if self, _ := memberByID(v.replica.Members(), v.self.ID); !self.Voter || !upToDate(c.state.report(), owner.Index) {
		return "this machine is catching up with the others"
	}
	return ""
}

// withAdvice adds the likely cause if other machines are refused for their version.
func (c *clientPorts) withAdvice(reason string) string {
	if advice := c.peers.link.tooOld.Reason(); advice != "" {
		return reason + "; " + advice
	}
	return reason
}
