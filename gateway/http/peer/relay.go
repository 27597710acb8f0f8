package peer

import (
	"bytes"
	"context"
	"encoding/gob"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
)

// RelayHeader marks a request whose body is a Request in gob. The owner passes the request of another location to a follower in this way,
// because it and its Reply have fields that plain HTTP cannot carry. The status 421 means that it has had no effect.
const RelayHeader = "Selvedge-Machine-Relay"

// HandlerHeader names the function that the owner has found for a path, when the fabric runs on a follower.
const HandlerHeader = "Selvedge-Machine-Handler"

type relaysKey struct{}

// Relays returns how often Relay has passed a request on. That is the value of RelayHeader, and bounds a loop between replica sets.
func Relays(ctx context.Context) int {
	count, _ := ctx.Value(relaysKey{}).(int)
	return count
}

// Relay lets a follower, or the replica set to which the scope has moved, answer the request of another location.
func Relay(ctx context.Context, to dispatch.Destination, r *Request) (*Reply, error) {
	var body bytes.Buffer
	if err := gob.NewEncoder(&body).Encode(r); err != nil {
		return nil, err
	}
	var connected atomic.Bool
	hr, err := http.NewRequestWithContext(withConnected(ctx, &connected), http.MethodPost, "http://localhost/", &body)
	if err != nil {
		return nil, err
	}
	hr.Header = machineHeaders(r.Remote, to, 0)
	hr.Header.Set(RelayHeader, strconv.Itoa(Relays(ctx)+1))
	answer, err := proxyOf(to.Peer).transport.RoundTrip(hr)
	if err != nil {
		return nil, outcomeOf(err, connected.Load())
	}
	defer answer.Body.Close()
	reply := new(Reply)
	switch answer.StatusCode {
	case http.StatusMisdirectedRequest:
		return nil, dispatch.ErrDeclined
	case http.StatusOK:
		err = gob.NewDecoder(answer.Body).Decode(reply)
	default:
		reply.Status, reply.Header = answer.StatusCode, answer.Header
		reply.Body, err = io.ReadAll(answer.Body)
	}
	if err != nil {
		return nil, outcomeOf(err, true)
	}
	return reply, nil
}

// ServeRelayed answers a request with RelayHeader, if it is expected and comes from an owner. After an error nothing has happened.
func ServeRelayed(w http.ResponseWriter, hr *http.Request, expected bool, serve func(context.Context, *Request) *Reply) error {
	var request Request
	var reply *Reply
	if expected && api.IsViaOwner(hr.Context()) && gob.NewDecoder(hr.Body).Decode(&request) == nil {
		count, _ := strconv.Atoi(hr.Header.Get(RelayHeader)) // Relay has written it
		reply = serve(context.WithValue(hr.Context(), relaysKey{}, count), &request)
	}
	if reply == nil {
		return api.Fail(api.Misdirected, "the header %s is reserved for the machines of a location", RelayHeader).
			WithTitle("reserved header").WithHelp("Send the request without this header.")
	}
	_ = gob.NewEncoder(w).Encode(reply) // the owner detects a truncated reply
	return nil
}
