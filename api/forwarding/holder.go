package forwarding

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/mesh"
)

// Codes of refusals that say that the holder has not run the request.
const (
	codeDeclined = "declined"
	codeUnknown  = "unknown-method" // of earlier versions
)

// holderWait is how long a holder waits for entries that the caller has seen, before it lets the caller try another holder.
const holderWait = 2 * time.Second

// Holder is a location as it answers forwarded requests.
type Holder struct {
	// Find gives a fabric that this location serves from its own copy, and the system fabric; nil for any other.
	Find func(id string) (held, system *fabric.Fabric)
	// Serve runs a request. It gives nil, and has done nothing, when the location is shutting down.
	Serve func(context.Context, *Request) *Reply
}

// Answer answers a call of Method from another location.
func (h Holder) Answer(ctx context.Context, from string, body []byte) ([]byte, error) {
	var c call
	if err := decode(body, &c); err != nil {
		return nil, decline("the call is malformed: %v", err)
	}
	held, system := h.Find(c.Fabric)
	if held == nil {
		return nil, decline("it has no complete copy")
	}
	within, cancel := context.WithTimeout(ctx, holderWait)
	defer cancel()
	if system.Await(within, c.System) != nil || held.Await(within, c.Seen) != nil {
		return nil, decline("it lacks entries that %s has seen", from)
	}
	_, members := held.Known()
	if _, member := members.ByName(from); !member {
		return nil, decline("it does not know %s as a member", from)
	}
	if c.Request == nil {
		return encode(&Reply{})
	}
	if !c.Request.ReadOnly && held.WritesRefused() != nil {
		return nil, decline("it takes no writes")
	}
	reply := h.Serve(ctx, c.Request)
	if reply == nil {
		return nil, decline("it is shutting down")
	}
	reply.Seen = reply.Seen.Max(held.Seen())
	return encode(reply)
}

func decline(format string, args ...any) error {
	return &mesh.CallError{Code: codeDeclined, Message: fmt.Sprintf(format, args...)}
}
