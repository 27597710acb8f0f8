package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/multiplex"
)

// newMultiplexPool returns the pool of connections that carry many calls at once, or nil if each call must be its own HTTP
// request. A program that supplies its own transport expects to see every call there.
func newMultiplexPool(cfg *Config, shared http.RoundTripper, clock env.Clock) *multiplex.Pool {
	transport, standard := shared.(*http.Transport)
	if cfg.DisableMultiplexing || cfg.HTTP != nil || !standard || transport.DisableKeepAlives {
		return nil
	}
	transport = transport.Clone()
	transport.MaxIdleConnsPerHost = -1 // a connection that was not upgraded is of no use
	transport.Protocols, transport.TLSNextProto = new(http.Protocols), nil
	transport.Protocols.SetHTTP1(true) // HTTP/2 has no upgrades
	if transport.TLSClientConfig != nil {
		transport.TLSClientConfig.NextProtos = nil
	}
	upgrade := &http.Request{Header: http.Header{}}
	cfg.authorise(upgrade)
	return multiplex.NewPool(transport, upgrade.Header, clock)
}

// attempt is one try of a call.
type attempt struct {
	*call
	client  *Client
	encoded []byte // the body
	session string
}

// roundTrip sends the call to the location a.at: over the multiplexed connection if possible, and otherwise as an ordinary request.
func (a attempt) roundTrip(ctx context.Context) (*http.Response, error) {
	c := a.client
	part := multiplex.Request{Body: a.encoded, Timeout: a.answerTimeout(c)}
	a.fill(&part.Fields)
	if a.mayMultiplex() {
		endpoint := c.multiplexed.Enter(a.address(), c.cfg.Fabric)
		defer endpoint.Leave()
		var reply multiplex.Reply
		switch err := endpoint.Do(ctx, &part, &reply); {
		case err == nil && reply.Status == http.StatusPermanentRedirect && reply.Fields[multiplex.Location] != "": // net/http follows it
		case err == nil:
			return responseOf(&reply), nil
		case errors.Is(err, multiplex.ErrNotRun):
		case errors.Is(err, multiplex.ErrBroken) && a.reads(): // net/http also retries a read that hit a stale connection
		default:
			return nil, transportError(ctx, a.at, err)
		}
	}
	attemptCtx, finish := c.withAnswerTimeout(ctx, a.call)
	var conns chosenConns
	attemptCtx = httptrace.WithClientTrace(attemptCtx, &httptrace.ClientTrace{GotConn: conns.check})
	for {
		request, err := a.request(attemptCtx, &part.Fields)
		if err != nil {
			return nil, finish(nil, err)
		}
		response, err := c.http.Do(request)
		if err != nil && conns.rejected.Swap(false) && !conns.accepted.Load() { // net/http repeats an unsent request itself, unless it saw the server's close first
			continue
		}
		if err = finish(response, err); err != nil {
			return nil, transportError(ctx, a.at, err)
		}
		return response, nil
	}
}

// mayMultiplex reports whether the call can share a connection. It cannot if its path is outside the fabric's API (absolute), or
// if it has no credentials, reports upload progress or has headers of its own.
func (a attempt) mayMultiplex() bool {
	return a.client.multiplexed != nil && !a.absolute && !a.anonymous && a.progress == nil && len(a.header) == 0 && multiplex.Eligible(a.method, a.path)
}

// bufferedResponse is a response whose body is in memory.
type bufferedResponse struct {
	bytes.Buffer
	response http.Response
}

// Close implements io.Closer.
func (*bufferedResponse) Close() error { return nil }

func responseOf(reply *multiplex.Reply) *http.Response {
	b := &bufferedResponse{Buffer: *bytes.NewBuffer(reply.Body)}
	b.response = http.Response{StatusCode: reply.Status, Header: reply.Fields.Header(), Body: b}
	return &b.response
}

// readBody reads and closes the body of a response.
func readBody(response *http.Response) ([]byte, error) {
	if buffered, ok := response.Body.(*bufferedResponse); ok {
		return buffered.Bytes(), nil
	}
	defer response.Body.Close()
	return io.ReadAll(io.LimitReader(response.Body, maxAnswer))
}
