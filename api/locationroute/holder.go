package locationroute

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/mesh"
)

// A location that lacks the data for a request, for example because it is still copying the fabric, forwards the request to a holder:
// a location with a complete copy. This file is the holder's side of that RPC.

// These error codes mean that the holder has not run the request.
const (
	CodeDeclined = "declined"
	codeUnknown  = "unknown-method" // sent by earlier versions
)

// holderCatchUpTimeout is how long a holder waits to receive the writes that the caller has seen, before it lets the caller try another.
const holderCatchUpTimeout = 2 * time.Second

// Holder answers forwarded requests at a location that has the fabric.
type Holder struct {
	// Find returns this location's copy of a fabric (a database), or nil if it has no complete one. It also returns the system
	// fabric, which has the users and their permissions.
	Find func(id string) (local, system *fabric.Fabric)
	// Serve runs a request. It returns nil without effect when the location is shutting down.
	Serve func(context.Context, *Request) *Reply
}

// Answer handles the forwarding RPC (Method). from is the name of the calling location.
func (h Holder) Answer(ctx context.Context, from string, c HolderCall) (*Reply, error) {
	local, system := h.Find(c.Fabric)
	if local == nil {
		return nil, decline("it has no complete copy")
	}
	waitCtx, cancel := context.WithTimeout(ctx, holderCatchUpTimeout)
	defer cancel()
	if system.Await(waitCtx, c.System) != nil || local.Await(waitCtx, c.Seen) != nil { // catch up with the caller's version vectors
		return nil, decline("it lacks entries that %s has seen", from)
	}
	_, members := local.Known()
	if _, member := members.ByName(from); !member {
		return nil, decline("it does not know %s as a member", from)
	}
	if c.Request == nil { // the caller only asks whether this location can answer
		return &Reply{}, nil
	}
	if !c.Request.ReadOnly && local.WritesRefused() != nil {
		return nil, decline("it takes no writes")
	}
	c.Request.From, c.Request.Region = from, local.Scope.Region
	reply := h.Serve(ctx, c.Request)
	if reply == nil {
		return nil, decline("it is shutting down")
	}
	if err := reply.Err(); err != nil {
		return nil, decline("it %v", err)
	}
	reply.Seen = reply.Seen.Max(local.Seen())
	return reply, nil
}

func decline(format string, args ...any) error {
	return &mesh.CallError{Code: CodeDeclined, Message: fmt.Sprintf(format, args...)}
}

// DeclineCall returns the error of a forwarding RPC that has not run, so that the caller asks another holder.
func DeclineCall(reason string) error { return decline("%s", reason) }
