package dispatch

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/region"
)

// ErrTunnelled means that another machine has served a connection to its end.
var ErrTunnelled = errors.New("the connection was served by another machine")

// Connection is a client whose state must live on the machine that runs its fabric. It takes at most three tunnels: to the owner, which
// throttles passwords, to the owner of another replica set, and from there to a follower.
type Connection struct {
	Protocol string // the name under which the gateway has registered with package listen
	// Conn reads from the client's first byte again, because the gateway at the end of a tunnel starts over. It is untouched unless it
	// is tunnelled.
	Conn       net.Conn
	Operation  string // names a refused connection in the audit log
	BlocksMove bool   // only a forced move may end it
	// Backend is set by a gateway that already holds one, and stops with it. The connection is refused if another has replaced it.
	Backend *Backend
}

// Attachment keeps a connection on this machine. A move of its fabric, or the stop of its backend, ends Lifetime and waits for Release.
type Attachment struct {
	Backend  *Backend
	Lifetime context.Context
	Release  func() // may be called more than once
}

// Attach authenticates the session, and pins its fabric on this machine. If another machine runs the fabric, it tunnels the connection
// there until it ends, and returns ErrTunnelled. It checks no rights. The context must derive from that of the gateway's ServeConn.
func (s *Session) Attach(ctx context.Context, c Connection) (*Attachment, error) {
	var f machineroute.Fabric
	var identifiedBy *Backend // a retry does not hash the password again
	return s.dispatcher.attach(ctx, &c, s.Deadline, func(b *Backend, fence Fence) (_ *Attachment, err error) {
		if identifiedBy != b {
			f, err = s.identify(ctx, b, c.Operation)
		}
		if fence.Err() != nil {
			return nil, ErrDeclined
		}
		if err != nil {
			return nil, err
		}
		identifiedBy = b
		pinned, err := b.pin(f, c.BlocksMove)
		if err != nil || c.Backend != nil {
			return pinned, err
		}
		return b.hold(pinned.Lifetime, pinned.Release)
	})
}

// AttachToBackend precedes Attach in a gateway that needs a backend to read the client's credential. It takes the connection as far as
// the owner, or holds the backend of the follower to which the owner has tunnelled it. The Lifetime derives from ctx.
func (d *Dispatcher) AttachToBackend(ctx context.Context, protocol string, conn net.Conn) (*Attachment, error) {
	return d.attach(ctx, &Connection{Protocol: protocol, Conn: conn}, "", func(b *Backend, _ Fence) (*Attachment, error) {
		return b.hold(ctx, func() {})
	})
}

func (d *Dispatcher) attach(ctx context.Context, c *Connection, deadline string, try func(*Backend, Fence) (*Attachment, error)) (*Attachment, error) {
	var attachment *Attachment
	here := func(b *Backend, fence Fence) (err error) {
		switch {
		case b.Starting.Load():
			return errStarting()
		case c.Backend != nil && c.Backend != b:
			return errMisrouted()
		case b.Service.Routes.Follower() && !api.IsViaOwner(ctx):
			return &api.Elsewhere{Machine: machineroute.Owner}
		}
		attachment, err = try(b, fence)
		if to := api.ElsewhereOf(err); to != nil && api.IsViaOwner(ctx) {
			// Tunnels count no hops, so two sets that disagree during a move would pass the client back and forth.
			if set, isSet := machineroute.SetOf(to.Machine); isSet && !b.Service.Routes.InSet(set) {
				return errMisrouted()
			}
		}
		return err
	}
	forward := func(ctx context.Context, to Destination) error {
		if !to.ViaOwner && (c.Backend != nil || ctx.Value(tunnelKey{}) != nil) { // a way back to the owner could be a loop
			return errMisrouted()
		}
		return cmp.Or(to.Peer.Tunnel(ctx, c.Protocol, to.ViaOwner, c.Conn), ErrTunnelled)
	}
	err := d.Route(ctx, &Trip{Repeatable: true, Deadline: deadline}, here, forward)
	return attachment, err
}

func errMisrouted() error {
	return api.Fail(api.ShuttingDown, "this machine has stopped running the fabric, or has lost the machine that owns the location").WithHelp("Connect again.")
}

// identify authenticates the session to learn its tenant. It neither opens the fabric nor counts a request, and audits only a refusal.
func (s *Session) identify(ctx context.Context, b *Backend, id string) (machineroute.Fabric, error) {
	op := &operation.Spec{ID: id, Right: operation.Authenticated, Scope: operation.OfNothing, Unmetered: true, Regional: operation.ByHeader}
	ctx, cancel, err := b.Service.WithDeadline(ctx, op, s.Deadline)
	if err != nil {
		return machineroute.Fabric{}, err
	}
	defer cancel()
	if b.Service.Routes.Sync(ctx) != nil {
		return machineroute.Fabric{}, errMisrouted()
	}
	e := s.Envelope
	e.Fabric, e.Address = cmp.Or(e.Fabric, api.SystemFabric), s.throttledAddress()
	name := e.Fabric
	if e.Region != "" {
		name = region.FabricName(name, e.Region)
	}
	r := api.Request{Operation: op, Envelope: &e, Call: new(api.Call), Peer: s.Client, NotFoundIsRefusal: true}
	err = b.Service.Open(ctx, &r)
	r.Close(err)
	return machineroute.Fabric{Tenant: r.Call.Tenant, Name: name}, err
}

// pin makes a move of a fabric wait for the attachment, or returns an *api.Elsewhere.
func (b *Backend) pin(f machineroute.Fabric, blocksMove bool) (*Attachment, error) {
	visit, unblock := new(machineroute.Visit), func() {}
	if routes := b.Service.Routes; routes != nil {
		if err := api.EnterRoute(routes, visit, f, machineroute.NeedWritable); err != nil {
			return nil, err
		}
		if blocksMove { // while the visit is short, so that a move which has just begun sees it
			unblock = routes.MarkBusy(f)
		}
	}
	return &Attachment{Backend: b, Lifetime: visit.MarkLongLived(), Release: sync.OnceFunc(func() {
		unblock()
		visit.Leave()
	})}, nil
}

// hold makes Drain wait for the attachment. It calls release with Release, or at once if it fails.
func (b *Backend) hold(ctx context.Context, release func()) (*Attachment, error) {
	if !b.enter() {
		release()
		return nil, ErrDeclined
	}
	lifetime, cancel := b.UntilDrain(ctx)
	return &Attachment{Backend: b, Lifetime: lifetime, Release: sync.OnceFunc(func() {
		cancel()
		release()
		b.leave()
	})}, nil
}

type tunnelKey struct{}

// ServeTunnel passes a connection from Peer.Tunnel to its gateway's ServeConn. It closes it afterwards, or when the context ends.
func (d *Dispatcher) ServeTunnel(ctx context.Context, conn net.Conn, viaOwner bool, serveConn func(context.Context, net.Conn)) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer d.recoverPanic("tunnel", new(error))
	if viaOwner {
		ctx = api.ViaOwner(ctx)
	}
	serveConn(context.WithValue(ctx, tunnelKey{}, true), conn)
}
