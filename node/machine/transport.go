package machine

import (
	"context"
	"net"
	"sync"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/dispatch"
)

// transport implements dispatch.Transport. It decides from a view, a snapshot of this machine's state.
type transport struct {
	state *state
	peers *peers
	sets  *Sets
}

func (m *Machine) transport() dispatch.Transport {
	t := transport{m.state, m.peers, m.sets}
	if m.cfg.WrapTransport != nil {
		return m.cfg.WrapTransport(t)
	}
	return t
}

func (t transport) Backend() (*dispatch.Backend, dispatch.Fence) {
	switch v := t.state.load(); {
	case v.location != nil:
		return v.location.Backend(), ownerFence{v}
	case v.follower != nil:
		return v.follower.Backend(), followerFence{v}
	}
	return nil, nil
}

func (t transport) Peer(machine string) dispatch.Peer {
	var p *peer
	if set, isSet := machineroute.SetOf(machine); isSet {
		p = t.sets.owner(set)
	} else {
		p = t.peers.nextHop(t.state.load(), machine)
	}
	if p != nil && !p.goingAway.Load() {
		return p
	}
	return nil
}

func (t transport) Pause(ctx context.Context) bool {
	v := t.state.load()
	if !v.refusing {
		t.state.awaitChange(ctx, v, recheckInterval)
	}
	return !v.refusing
}

type ownerFence struct{ *view }

func (f ownerFence) Err() error { return f.owner.Err() }

func (f ownerFence) Confirm(ctx context.Context) error {
	if f.owner.HasLease() {
		return f.Err()
	}
	confirmed := make(chan error, 1)
	go func() { confirmed <- f.owner.Confirm() }() // without a majority it returns only when this machine steps down
	select {
	case err := <-confirmed:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

type followerFence struct{ *view }

func (f followerFence) Err() error                    { return f.follower.Err() }
func (f followerFence) Confirm(context.Context) error { return f.Err() }

// Name implements dispatch.Peer.
func (p *peer) Name() string { return nameOf(p.member.ID) }

// Level implements dispatch.Peer.
func (p *peer) Level() uint32 {
	if r := p.lastKnown.Load(); r != nil {
		return r.Level
	}
	return 0
}

// Pool implements dispatch.Peer.
func (p *peer) Pool(protocol string, open func(dispatch.Dialer) dispatch.Pool) dispatch.Pool {
	pool, known := p.pools.Load(protocol)
	if !known {
		pool, _ = p.pools.LoadOrStore(protocol, open(func(ctx context.Context) (net.Conn, error) { return p.dialConn(ctx, streamKind(protocol)) }))
	}
	return pool.(dispatch.Pool)
}

// retireConnections returns when no request is on its way to the peer.
func (p *peer) retireConnections() {
	var retiring sync.WaitGroup
	for _, pool := range p.pools.Range {
		retiring.Go(pool.(dispatch.Pool).RetireConnections)
	}
	p.retireCommands()
	retiring.Wait()
}
