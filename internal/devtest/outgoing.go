package devtest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
)

// request is an outgoing HTTP request, as the kit gets it.
type request struct {
	ID       int         `json:"id"`
	Location string      `json:"location"`
	Method   string      `json:"method"`
	URL      string      `json:"url"`
	Headers  http.Header `json:"headers"`
	Body     []byte      `json:"body"`
}

// answer is the kit's response to a request. It has no status if the test has no handler for the URL, or the handler has failed.
type answer struct {
	ID      int         `json:"id"`
	Status  int         `json:"status"`
	Headers [][2]string `json:"headers"`
	Body    []byte      `json:"body"`
	Error   string      `json:"error"`
}

// outgoing has the requests in flight.
type outgoing struct {
	show func(*request)

	mu     sync.Mutex
	lastID int
	open   map[int]openRequest
}

type openRequest struct {
	url      string
	answered chan *answer
}

func newOutgoing(show func(*request)) *outgoing {
	return &outgoing{show: show, open: map[int]openRequest{}}
}

// begin numbers a request and shows it to the kit. It is in flight until end is called.
func (o *outgoing) begin(r *request) (answered <-chan *answer, end func()) {
	open := openRequest{r.URL, make(chan *answer, 1)}
	o.mu.Lock()
	o.lastID++
	r.ID, o.open[o.lastID] = o.lastID, open
	o.mu.Unlock()
	o.show(r)
	return open.answered, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.open, r.ID)
	}
}

// deliver drops an answer for which nothing waits any more.
func (o *outgoing) deliver(a *answer) {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case o.open[a.ID].answered <- a:
	default:
	}
}

// inFlight returns the URL of a request in flight, or "".
func (o *outgoing) inFlight() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, open := range o.open {
		return open.url
	}
	return ""
}

// interceptor is the transport of one location. Only requests for the planet's own locations reach the network.
type interceptor struct {
	planet   *planet
	location string
	direct   http.RoundTripper
}

func (i *interceptor) RoundTrip(q *http.Request) (*http.Response, error) {
	p := i.planet
	isOwn := p.serving.Load() && slices.ContainsFunc(p.dev.Locations(), func(l api.Location) bool { return l.URL == "http://"+q.URL.Host })
	if isOwn && strings.HasPrefix(q.URL.Path, "/_dev/oidc/") { // the location reads the keys of the issuer
		return i.direct.RoundTrip(q)
	}
	body, err := io.ReadAll(cmp.Or[io.ReadCloser](q.Body, http.NoBody))
	if err != nil {
		return nil, err
	}
	answered, end := p.outgoing.begin(&request{Location: i.location, Method: q.Method, URL: q.URL.String(), Headers: q.Header, Body: body})
	defer end()
	var a *answer
	select {
	case a = <-answered:
	case <-q.Context().Done():
		return nil, context.Cause(q.Context())
	case <-p.ctx.Done():
		return nil, errors.New("the test is over")
	}
	switch {
	case a.Error != "":
		return nil, errors.New(a.Error)
	case a.Status == 0 && !isOwn:
		return nil, fmt.Errorf("the test does not answer requests to %s: call answer of the test kit", q.URL.Host)
	case a.Status == 0:
		own := q.Clone(q.Context())
		if len(body) > 0 {
			own.Body = io.NopCloser(bytes.NewReader(body))
		}
		return i.direct.RoundTrip(own)
	}
	header := http.Header{}
	for _, h := range a.Headers {
		header.Add(h[0], h[1])
	}
	return &http.Response{StatusCode: a.Status, Status: fmt.Sprintf("%d %s", a.Status, http.StatusText(a.Status)), Header: header,
		Body: io.NopCloser(bytes.NewReader(a.Body)), ContentLength: int64(len(a.Body)), Request: q}, nil
}

// loopback is a network that stays on this machine, for the protocols other than HTTP. It resolves no names, because that may ask a server.
type loopback struct{ env.Net }

// To implements env.Restrictable. A dev planet allows all addresses that Dial does.
func (l loopback) To(func(netip.Addr) bool) env.Net { return l }

func (l loopback) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if to, err := netip.ParseAddr(host); err != nil || !to.IsLoopback() {
		return nil, fmt.Errorf("a test connects only to this machine, not to %s: run the server at 127.0.0.1", address)
	}
	return l.Net.Dial(ctx, network, net.JoinHostPort(host, port))
}
