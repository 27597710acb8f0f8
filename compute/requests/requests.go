// Package requests has the HTTP requests that functions send.
//
// # Guarantees
//
//   - A request goes to a host that the owner of the function has granted, and to no address of the location's own networks: see Public.
//   - Redirects are not followed. Nothing of the location goes along, neither cookies nor credentials.
//   - Requests, answers and the time for both have limits.
//
// Who sends a request again after an error gives it the same key, by which the receiver recognizes it.
package requests

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Limits of a request and its answer.
const (
	urlMost     = 4 << 10
	headersMost = 50
	BodyMost    = 1 << 20 // bytes
	patience    = 30 * time.Second
)

// Request is what a function sends.
type Request struct {
	URL     string
	Method  string
	Headers []value.Member // texts
	Body    []byte
	Reply   string // the stream that gets the answer; empty for none
}

// Value is the request as it is stored.
func (r *Request) Value() value.Value {
	return value.Object(value.Member{Name: "url", Value: value.String(r.URL)}, value.Member{Name: "method", Value: value.String(r.Method)},
		value.Member{Name: "headers", Value: value.Object(r.Headers...)}, value.Member{Name: "body", Value: value.String(string(r.Body))},
		value.Member{Name: "reply", Value: value.String(r.Reply)})
}

var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodHead}

// Stored reads what Value gave.
func Stored(v value.Value) (Request, error) {
	address, _ := v.Get("url")
	return Read(address.Str(), v.Without("url"))
}

// Read reads an address and options: method, headers, body (a text, or any JSON) and reply.
func Read(address string, options value.Value) (Request, error) {
	r := Request{URL: address, Method: http.MethodGet}
	typed := false
	for _, o := range options.Members() {
		fits := o.Value.Kind() == value.KindString
		switch o.Name {
		case "method":
			r.Method = strings.ToUpper(o.Value.Str())
			fits = slices.Contains(methods, r.Method)
		case "headers":
			r.Headers = o.Value.Members()
			fits = o.Value.Kind() == value.KindObject && len(r.Headers) <= headersMost && !slices.ContainsFunc(r.Headers, badHeader)
			typed = slices.ContainsFunc(r.Headers, func(h value.Member) bool { return strings.EqualFold(h.Name, "Content-Type") })
		case "body":
			if r.Body = []byte(o.Value.Str()); !fits {
				r.Body = value.AppendJSON(nil, o.Value)
			}
			fits = len(r.Body) <= BodyMost
		case "reply":
			r.Reply = o.Value.Str()
		default:
			fits = false
		}
		if !fits {
			return r, fmt.Errorf("%s: want method (GET, POST, PUT, PATCH, DELETE or HEAD), headers (an object of up to %d texts), body (a text or JSON of up to %d bytes) or reply (a stream)",
				o.Name, headersMost, BodyMost)
		}
	}
	if _, given := options.Get("method"); !given && len(r.Body) > 0 {
		r.Method = http.MethodPost
	}
	if body, _ := options.Get("body"); len(r.Body) > 0 && body.Kind() != value.KindString && !typed {
		r.Headers = append(slices.Clone(r.Headers), value.Member{Name: "Content-Type", Value: value.String("application/json")})
	}
	_, err := r.host()
	return r, err
}

// badHeader tells whether a header cannot be sent, or is not the function's to set.
func badHeader(h value.Member) bool {
	token := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("!#$%&'*+-.^_`|~", r)
	}
	reserved := []string{"host", "content-length", "transfer-encoding", "connection", "upgrade", "te", "trailer", "idempotency-key"}
	return h.Name == "" || strings.ContainsFunc(h.Name, func(r rune) bool { return !token(r) }) || slices.Contains(reserved, strings.ToLower(h.Name)) ||
		h.Value.Kind() != value.KindString || strings.ContainsFunc(h.Value.Str(), func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}

// host gives the host with its port, if that is named.
func (r *Request) host() (string, error) {
	u, err := url.Parse(r.URL)
	if err != nil || len(r.URL) > urlMost || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil {
		return "", fmt.Errorf("the address of a request is https://HOST/PATH or http://HOST/PATH with up to %d bytes and without a password", urlMost)
	}
	return strings.ToLower(u.Host), nil
}

// Host is where the request goes, with the port if that is named.
func (r *Request) Host() string {
	host, _ := r.host() // was looked at when the request was read
	return host
}

// CheckHost refuses what is no host to be granted: a name or address, with a port if it is not that of the scheme. *.example.org stands for all
// names below example.org.
func CheckHost(host string) error {
	name := strings.TrimPrefix(host, "*.")
	if u, err := url.Parse("https://" + name + "/"); err != nil || u.Host != name || u.Hostname() == "" || name != strings.ToLower(name) || strings.Contains(name, "*") {
		return fmt.Errorf("%.100q is no host: want one as in api.example.org, *.example.org or localhost:8080", host)
	}
	return nil
}

// Granted says whether the request goes to one of the hosts.
func (r *Request) Granted(hosts []string) bool {
	to, err := r.host()
	return err == nil && slices.ContainsFunc(hosts, func(host string) bool {
		below, all := strings.CutPrefix(host, "*")
		return to == host || all && strings.HasSuffix(to, below) && len(to) > len(below)
	})
}

// Answer is what came back.
type Answer struct {
	Status int
	Type   string // of the content
	Body   []byte
	// Location is where a redirect points.
	Location string
}

// Accepted reports whether the receiver has taken the request. After a redirect it has not.
func (a *Answer) Accepted() bool { return a.Status/100 == 2 }

// Redirect is the end of the error text for a redirect, and empty for other answers.
func (a *Answer) Redirect() string {
	if a.Location == "" {
		return ""
	}
	return fmt.Sprintf("; redirects are not followed: change the address to %.300q", a.Location)
}

// Sender sends requests.
type Sender struct{ http *http.Client }

// NewSender makes one. It connects to public addresses, and to others that are in one of the networks.
func NewSender(networks []netip.Prefix) *Sender {
	allowed := func(to netip.Addr) bool {
		to = to.Unmap().WithZone("")
		return Public(to) || slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(to) })
	}
	transport := &http.Transport{DialContext: env.NetTo(allowed).Dial, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 4, IdleConnTimeout: patience, MaxResponseHeaderBytes: 64 << 10}
	return &Sender{&http.Client{Transport: transport, Timeout: patience, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
}

// Close closes connections that are not used.
func (s *Sender) Close() { s.http.CloseIdleConnections() }

// ErrLater is in errors after which the same request may succeed.
var ErrLater = errors.New("the request is to be sent again")

// Send sends a request and gives the answer. The key names it for the receiver.
func (s *Sender) Send(ctx context.Context, r *Request, key string) (Answer, error) {
	q, err := http.NewRequestWithContext(ctx, r.Method, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return Answer{}, fmt.Errorf("request: %w", err)
	}
	for _, h := range r.Headers {
		q.Header.Set(h.Name, h.Value.Str())
	}
	q.Header.Set("Idempotency-Key", key)
	got, err := s.http.Do(q)
	if errors.Is(err, env.ErrNotAllowed) {
		return Answer{}, fmt.Errorf("%w: it is not public, and not in functions.networks of the configuration", err)
	}
	if err != nil {
		return Answer{}, fmt.Errorf("%w: %w", ErrLater, err)
	}
	defer func() { _ = got.Body.Close() }()
	a := Answer{Status: got.StatusCode, Type: got.Header.Get("Content-Type")}
	if a.Status/100 == 3 {
		a.Location = strings.ToValidUTF8(got.Header.Get("Location"), "\uFFFD")
	}
	a.Body, err = io.ReadAll(io.LimitReader(got.Body, BodyMost+1))
	switch {
	case err != nil:
		return a, fmt.Errorf("%w: reading the answer: %w", ErrLater, err)
	case len(a.Body) > BodyMost:
		return a, fmt.Errorf("the answer has more than %d bytes", BodyMost)
	case a.Status >= 500, a.Status == http.StatusRequestTimeout, a.Status == http.StatusTooEarly, a.Status == http.StatusTooManyRequests:
		return a, fmt.Errorf("%w: the answer is %s", ErrLater, got.Status)
	}
	return a, nil
}
