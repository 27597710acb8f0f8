package dispatch

import (
	"context"
	"errors"
	"net"
)

// The outcomes of an attempt, besides a result or an error for the client.
var (
	// ErrDeclined means that the request has certainly not run, and may be routed again.
	ErrDeclined = errors.New("the request was declined")
	// ErrInDoubt means that the request may have run, and that its reply is lost.
	ErrInDoubt = errors.New("the outcome of the request is unknown")
)

// Transport is a machine of a location, with its ways to the others.
type Transport interface {
	// Backend returns the backend that this machine runs, or nil. It does not wait.
	Backend() (*Backend, Fence)
	// Peer returns the next hop to a machine, or nil. The empty name stands for the owner.
	Peer(machine string) Peer
	// Pause waits briefly for the routes to change. It returns false if this machine keeps no more requests waiting.
	Pause(context.Context) bool
}

// Fence says whether a backend is still in charge. After a takeover its store fails all reads, which can show as any error or as
// missing data.
type Fence interface {
	// Confirm precedes a request. It may have to ask the other machines.
	Confirm(context.Context) error
	// Err follows a request, and fails once another machine may have taken over.
	Err() error
}

// Peer is another machine of this location.
type Peer interface {
	Name() string
	// Level returns the machine's feature level, or 0 if that is unknown.
	Level() uint32
	// Call passes a message to the machine's Dispatcher.Receive. Its error wraps ErrDeclined or ErrInDoubt.
	Call(ctx context.Context, message []byte) ([]byte, error)
	// Tunnel passes a client to the machine's Dispatcher.ServeTunnel, and returns when the connection or the context has ended. Its only
	// error is ErrDeclined, after which nothing was read or written.
	Tunnel(ctx context.Context, protocol string, viaOwner bool, conn net.Conn) error
	// Pool returns the connections on which a gateway sends its opaque requests. The first use of a protocol calls open.
	Pool(protocol string, open func(Dialer) Pool) Pool
}

// Dialer connects to a gateway on another machine.
type Dialer func(context.Context) (net.Conn, error)

// Pool holds connections to a peer.
type Pool interface {
	// RetireConnections returns when no request is on its way, so that a stopping peer can close them.
	RetireConnections()
}

// alone is the Transport and the Fence of a location of one machine.
type alone struct{ backend *Backend }

func (a alone) Backend() (*Backend, Fence)  { return a.backend, a }
func (alone) Peer(string) Peer              { return nil }
func (a alone) Pause(context.Context) bool  { return a.backend.open.Err() == nil }
func (alone) Confirm(context.Context) error { return nil }
func (alone) Err() error                    { return nil }
