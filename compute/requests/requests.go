// Package requests validates and sends the outgoing HTTP requests of user code in the database: functions and stream pipelines.
//
// # Guarantees
//
//   - A request goes to a host on that code's allowlist, and to no address of the location's own networks: see Allowed.
//   - Only Fetch follows redirects, under the same rules. The location adds no cookies or credentials of its own.
//   - The sizes of requests and answers are limited, and so is their duration.
//
// A retry must carry the same idempotency key, so that the receiver can detect the duplicate.
package requests

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Limits of a request and its answer.
const (
	maxURLBytes  = 4 << 10
	maxHeaders   = 50
	MaxBodyBytes = 1 << 20 // bytes
)

// KeyHeader names the header by which a receiver detects a repeated request.
const KeyHeader = "Idempotency-Key"

// Request is an outgoing HTTP request that a function or pipeline has queued.
type Request struct {
	URL     string
	Method  string
	Headers []value.Member // the values are strings
	Body    []byte
	Reply   string // the stream that gets the answer, or the sink.id of a pipeline; empty for none
	Sign    string // the name of the secret that signs each attempt; empty for none
}

// Value returns the stored form of the request.
func (r *Request) Value() value.Value {
	out := value.Object(value.Member{Name: "url", Value: value.String(r.URL)}, value.Member{Name: "method", Value: value.String(r.Method)},
		value.Member{Name: "headers", Value: value.Object(r.Headers...)}, value.Member{Name: "body", Value: value.String(string(r.Body))},
		value.Member{Name: "reply", Value: value.String(r.Reply)})
	if r.Sign != "" {
		out = out.With("sign", value.String(r.Sign))
	}
	return out
}

var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodHead}

// FromValue is the inverse of Request.Value.
func FromValue(v value.Value) (Request, error) {
	address, _ := v.Get("url")
	return readRequest(address.Str(), v.Without("url"), maxHeaders+1) // Read may have added Content-Type
}

// Read builds a request from a URL and options: method, headers, body (a string, or any JSON), reply and sign.
func Read(address string, options value.Value) (Request, error) {
	return readRequest(address, options, maxHeaders)
}

func readRequest(address string, options value.Value, headerLimit int) (Request, error) {
	r := Request{URL: address, Method: http.MethodGet}
	hasContentType := false
	for _, o := range options.Members() {
		valid := o.Value.Kind() == value.KindString
		switch o.Name {
		case "method":
			r.Method = strings.ToUpper(o.Value.Str())
			valid = slices.Contains(methods, r.Method)
		case "headers":
			r.Headers = o.Value.Members()
			valid = o.Value.Kind() == value.KindObject && len(r.Headers) <= headerLimit && !slices.ContainsFunc(r.Headers, isBadHeader)
			hasContentType = slices.ContainsFunc(r.Headers, func(h value.Member) bool { return strings.EqualFold(h.Name, "Content-Type") })
		case "body":
			if r.Body = []byte(o.Value.Str()); !valid {
				r.Body = value.AppendJSON(nil, o.Value)
			}
			valid = len(r.Body) <= MaxBodyBytes
		case "reply":
			r.Reply = o.Value.Str()
		case "sign":
			r.Sign = o.Value.Str()
			valid = valid && r.Sign != ""
		default:
			valid = false
		}
		if !valid {
			return r, fmt.Errorf("%s: want method (GET, POST, PUT, PATCH, DELETE or HEAD), headers (an object of up to %d strings), body (a string or JSON of up to %d bytes), reply (a stream) or sign (the name of a secret)",
				o.Name, maxHeaders, MaxBodyBytes)
		}
	}
	if _, given := options.Get("method"); !given && len(r.Body) > 0 {
		r.Method = http.MethodPost
	}
	if body, _ := options.Get("body"); len(r.Body) > 0 && body.Kind() != value.KindString && !hasContentType {
		r.Headers = append(slices.Clone(r.Headers), value.Member{Name: "Content-Type", Value: value.String("application/json")})
	}
	if _, err := r.host(); err != nil {
		return r, err
	}
	return r, r.checkHeaders()
}

// isBadHeader reports whether a header is malformed, or reserved for the sender.
func isBadHeader(h value.Member) bool {
	token := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("!#$%&'*+-.^_`|~", r)
	}
	reserved := []string{"host", "content-length", "transfer-encoding", "connection", "upgrade", "te", "trailer"}
	return h.Name == "" || strings.ContainsFunc(h.Name, func(r rune) bool { return !token(r) }) || slices.Contains(reserved, strings.ToLower(h.Name)) ||
		h.Value.Kind() != value.KindString || strings.ContainsFunc(h.Value.Str(), func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}

// Header returns the value that is sent for a header, and whether the request has that header.
func (r *Request) Header(name string) (text string, found bool) {
	for _, h := range r.Headers {
		if strings.EqualFold(h.Name, name) {
			text, found = h.Value.Str(), true
		}
	}
	return text, found
}

// checkHeaders refuses headers that would break the detection of duplicates or the signature.
func (r *Request) checkHeaders() error {
	if key, found := r.Header(KeyHeader); found && strings.TrimSpace(key) == "" {
		return errors.New("the header Idempotency-Key is empty: give it a value, or leave it out to get a generated one")
	}
	for _, name := range []string{idHeader, timestampHeader, signatureHeader} {
		if _, found := r.Header(name); found && r.Sign != "" {
			return fmt.Errorf("the location sets the header %s of a signed request: leave it out", name)
		}
	}
	return nil
}

// host validates the URL and returns its host, including any explicit port.
func (r *Request) host() (string, error) {
	u, err := url.Parse(escapeURL(r.URL))
	if err != nil || len(r.URL) > maxURLBytes || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil {
		return "", fmt.Errorf("the address of a request is https://HOST/PATH or http://HOST/PATH with up to %d bytes and without a password", maxURLBytes)
	}
	return strings.ToLower(u.Host), nil
}

// Host returns the request's host, including any explicit port.
func (r *Request) Host() string {
	host, _ := r.host() // Read has validated the URL
	return host
}

// CheckHost validates an entry of a host allowlist (grant): a name or an address, with a port unless it is the scheme's
// default. *.example.org matches all names below example.org.
func CheckHost(host string) error {
	name := strings.TrimPrefix(host, "*.")
	if u, err := url.Parse("https://" + name + "/"); err != nil || u.Host != name || u.Hostname() == "" || name != strings.ToLower(name) || strings.Contains(name, "*") {
		return fmt.Errorf("%.100q is not a host: want one as in api.example.org, *.example.org or localhost:8080", host)
	}
	return nil
}

// Granted reports whether the request's host matches one of hosts.
func (r *Request) Granted(hosts []string) bool {
	to, err := r.host()
	return err == nil && HostGranted(to, hosts)
}

// HostGranted reports whether a host in lower case matches one of hosts, which have the form of CheckHost.
func HostGranted(to string, hosts []string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool {
		suffix, isWildcard := strings.CutPrefix(host, "*")
		return to == host || isWildcard && strings.HasSuffix(to, suffix) && len(to) > len(suffix)
	})
}
