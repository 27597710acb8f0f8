package requests

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// maxRedirects is the limit of the Fetch Standard.
const maxRedirects = 20

// Fetch is an outgoing HTTP request that a user's function makes with JavaScript's fetch(). The function waits for the response, so
// unlike a queued Request it is not retried, and gets no idempotency key.
type Fetch struct {
	URL      string
	Method   string
	Headers  [][2]string // the names are in lower case
	Body     []byte
	Redirect string // follow, manual or error
}

// transportHeaders belong to the connection. As in browsers, a Fetch is sent without its own values for them.
var transportHeaders = []string{"accept-encoding", "connection", "content-length", "expect", "host", "keep-alive", "te", "trailer", "transfer-encoding", "upgrade"}

// Host returns the host of the URL, including any explicit port.
func (f *Fetch) Host() string { return (&Request{URL: f.URL}).Host() }

// Check refuses a request that is malformed, too large, or not for one of hosts.
func (f *Fetch) Check(hosts []string) error {
	host, err := (&Request{URL: f.URL}).host()
	switch {
	case err != nil:
		return err
	case !HostGranted(host, hosts):
		return fmt.Errorf("the function may not send requests to %q: deploy it with that in `hosts` (--host on the command line)", host)
	case !slices.Contains(methods, f.Method) && f.Method != http.MethodOptions:
		return errors.New("the method must be GET, POST, PUT, PATCH, DELETE, HEAD or OPTIONS")
	case len(f.Body) > MaxBodyBytes:
		return fmt.Errorf("the body has %d bytes: at most %d are allowed", len(f.Body), MaxBodyBytes)
	case len(f.Headers) > maxHeaders:
		return fmt.Errorf("the request has %d headers: at most %d are allowed", len(f.Headers), maxHeaders)
	}
	for _, h := range f.Headers {
		if !slices.Contains(transportHeaders, h[0]) && isBadHeader(value.Member{Name: h[0], Value: value.String(h[1])}) {
			return fmt.Errorf("the header %q has a character that HTTP does not allow", h[0])
		}
	}
	return nil
}

// Fetch sends a request. It checks each redirect like the request itself, and changes f to the last request. The caller
// closes the body of the response. Errors quote no path and no query.
func (s *Sender) Fetch(ctx context.Context, f *Fetch, hosts []string) (response *http.Response, redirected bool, err error) {
	for redirects := 0; redirects <= maxRedirects; redirects++ {
		if response, err = s.fetchOnce(ctx, f, hosts); err != nil {
			return nil, redirects > 0, err
		}
		location := response.Header.Get("Location")
		if !slices.Contains([]int{301, 302, 303, 307, 308}, response.StatusCode) || location == "" || f.Redirect == "manual" {
			return response, redirects > 0, nil
		}
		_ = response.Body.Close() // the body of a redirect is not used
		if err := f.followRedirect(response.StatusCode, location); err != nil {
			return nil, redirects > 0, err
		}
	}
	return nil, true, fmt.Errorf("more than %d redirects", maxRedirects)
}

func (s *Sender) fetchOnce(ctx context.Context, f *Fetch, hosts []string) (*http.Response, error) {
	if err := f.Check(hosts); err != nil {
		return nil, err
	}
	q, err := http.NewRequestWithContext(ctx, f.Method, escapeURL(f.URL), bytes.NewReader(f.Body))
	if err != nil {
		return nil, errors.New("the address of the request is malformed")
	}
	for _, h := range f.Headers {
		if !slices.Contains(transportHeaders, h[0]) {
			q.Header.Add(h[0], h[1])
		}
	}
	span := startFetchSpan(q, f, hosts)
	response, err := s.roundTrip(q)
	endFetchSpan(span, response, err)
	if err != nil {
		return nil, explainRefusal(err)
	}
	if response.StatusCode < 200 || response.StatusCode > 599 { // after 101 the body is the connection itself, which no timeout ends
		_ = response.Body.Close()
		return nil, fmt.Errorf("the answer has the status %d: want 200 to 599", response.StatusCode)
	}
	return response, nil
}

// followRedirect changes the request for a redirect, as the Fetch Standard does.
func (f *Fetch) followRedirect(status int, location string) error {
	if f.Redirect == "error" {
		return errors.New("the answer is a redirect, and the request has redirect: 'error'")
	}
	from, _ := url.Parse(escapeURL(f.URL)) // Check has parsed it
	to, err := from.Parse(location)
	if err != nil {
		return errors.New("the answer is a redirect to a malformed address")
	}
	var dropped []string
	if to.Scheme != from.Scheme || !strings.EqualFold(to.Host, from.Host) {
		dropped = []string{"authorization", "cookie", "proxy-authorization"}
	}
	if status == http.StatusSeeOther && f.Method != http.MethodHead || status < http.StatusSeeOther && f.Method == http.MethodPost {
		f.Method, f.Body = http.MethodGet, nil
		dropped = append(dropped, "content-encoding", "content-language", "content-location", "content-type")
	}
	f.URL, f.Headers = to.String(), slices.DeleteFunc(f.Headers, func(h [2]string) bool { return slices.Contains(dropped, h[0]) })
	return nil
}
