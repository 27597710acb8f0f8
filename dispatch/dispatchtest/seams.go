package dispatchtest

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// seams injects faults into a planet. A fault between locations affects one tenant, and one between machines affects all.
type seams struct {
	stalled      sync.Map // the replicas that receive nothing
	interceptors sync.Map // by tenant

	nextFence atomic.Pointer[func(dispatch.Fence) error] // replaces the next call of Fence.Err
	nextReply atomic.Pointer[error]                      // replaces the next reply of a machine to a command
}

type replica struct{ location, tenant, fabric string }

// DropsFrame implements node.Seams.
func (s *seams) DropsFrame(location, tenant, fabric string) bool {
	_, stalled := s.stalled.Load(replica{location, tenant, fabric})
	return stalled
}

// stall stops the replication to a replica, which need not exist yet.
func (s *seams) stall(r replica) (resume func()) {
	s.stalled.Store(r, true)
	return func() { s.stalled.Delete(r) }
}

// arrival is a call of another location that has reached a member of a region.
type arrival struct {
	regioncall.Request
	member  string
	handler mesh.CallHandler
}

const regionMethod = "region"

func (a arrival) answer(ctx context.Context) ([]byte, error) {
	return a.handler(ctx, a.From, regionMethod, a.Encode())
}

func (arrival) decline() ([]byte, error) {
	return regioncall.EncodeReply(nil, regioncall.Declined("cannot be reached")), nil
}

type interceptor func(context.Context, arrival) ([]byte, error)

// intercept takes the calls to the tenant's regions until undo.
func (n *tenant) intercept(i interceptor) (undo func()) {
	n.seams.interceptors.Store(n.name, i)
	return func() { n.seams.interceptors.Delete(n.name) }
}

// WrapCalls implements node.Seams.
func (s *seams) WrapCalls(location string, handler mesh.CallHandler) mesh.CallHandler {
	return func(ctx context.Context, from, method string, body []byte) ([]byte, error) {
		request, err := regioncall.Decode(body)
		i, intercepted := s.interceptors.Load(request.Tenant)
		if method != regionMethod || err != nil || !intercepted {
			return handler(ctx, from, method, body)
		}
		return i.(interceptor)(ctx, arrival{request, location, handler})
	}
}

// WrapNet implements node.Seams.
func (*seams) WrapNet(_ string, network env.Net) env.Net { return network }

// WrapTransport implements node.Seams.
func (s *seams) WrapTransport(t dispatch.Transport) dispatch.Transport { return transport{t, s} }

type transport struct {
	dispatch.Transport
	seams *seams
}

func (t transport) Backend() (*dispatch.Backend, dispatch.Fence) {
	b, f := t.Transport.Backend()
	return b, fence{f, t.seams}
}

func (t transport) Peer(machine string) dispatch.Peer {
	if p := t.Transport.Peer(machine); p != nil {
		return peer{p, t.seams}
	}
	return nil
}

type fence struct {
	dispatch.Fence
	seams *seams
}

func (f fence) Err() error {
	if check := f.seams.nextFence.Swap(nil); check != nil {
		return (*check)(f.Fence)
	}
	return f.Fence.Err()
}

type peer struct {
	dispatch.Peer
	seams *seams
}

func (p peer) Call(ctx context.Context, message []byte) ([]byte, error) {
	reply, err := p.Peer.Call(ctx, message)
	if err != nil {
		return nil, err
	}
	if loss := p.seams.nextReply.Swap(nil); loss != nil {
		return nil, *loss
	}
	return reply, nil
}
