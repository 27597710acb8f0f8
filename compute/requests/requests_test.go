package requests_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

func options(t *testing.T, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// TestOnlyPublicAddressesAreAllowedByDefault checks which addresses count as public. It opens no connection.
func TestOnlyPublicAddressesAreAllowedByDefault(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"8.8.8.8": true, "2606:4700::1111": true, "1.1.1.1": true, "::ffff:8.8.8.8": true,
		"127.0.0.1": false, "::1": false, "10.1.2.3": false, "172.16.0.1": false, "192.168.1.1": false, "169.254.169.254": false, "fe80::1": false, "fd00::1": false,
		"0.0.0.0": false, "::": false, "100.64.0.1": false, "224.0.0.1": false, "255.255.255.255": false, "::ffff:127.0.0.1": false, "::ffff:10.0.0.1": false,
		"64:ff9b::7f00:1": false, "2002:7f00:1::": false, "::7f00:1": false, "198.18.0.1": false, "ff02::1": false,
	} {
		if got := requests.Allowed(netip.MustParseAddr(text), nil); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}

func TestRead(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{}`:                                  `{"body":"","headers":{},"method":"GET","reply":"","url":"https://a.example/x"}`,
		`{"body":{"a":1}}`:                    `{"body":"{\"a\":1}","headers":{"Content-Type":"application/json"},"method":"POST","reply":"","url":"https://a.example/x"}`,
		`{"method":"put","body":"text"}`:      `{"body":"text","headers":{},"method":"PUT","reply":"","url":"https://a.example/x"}`,
		`{"headers":{"X-A":"b"},"reply":"r"}`: `{"body":"","headers":{"X-A":"b"},"method":"GET","reply":"r","url":"https://a.example/x"}`,
	} {
		r, err := requests.Read("https://a.example/x", options(t, text))
		if got := r.Value().String(); err != nil || got != want {
			t.Errorf("%s: %s, %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{`{"method":"TRACE"}`, `{"headers":{"Host":"b"}}`, `{"headers":{"X":1}}`, `{"headers":{"X":"a\r\nB: c"}}`, `{"headers":{"a b":"c"}}`, `{"mode":"cors"}`, `{"reply":1}`,
		`{"sign":""}`, `{"headers":{"idempotency-key":" "}}`, `{"sign":"key","headers":{"Webhook-Id":"1"}}`} {
		if _, err := requests.Read("https://a.example/x", options(t, text)); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
	for _, address := range []string{"", "a.example", "ftp://a.example/", "https:///x", "https://user:secret@a.example/", "file:///etc/passwd", "https://a.example/" + strings.Repeat("x", 5000)} {
		if _, err := requests.Read(address, value.Object()); err == nil {
			t.Errorf("%.30s is accepted", address)
		}
	}
}

func TestGranted(t *testing.T) {
	t.Parallel()
	hosts := []string{"api.example.org", "*.example.com", "localhost:8080"}
	for address, want := range map[string]bool{
		"https://api.example.org/x": true, "https://API.example.org": true, "https://api.example.org:444/": false, "https://example.org/": false,
		"https://a.example.com/": true, "https://a.b.example.com/": true, "https://example.com/": false, "https://.example.com/": false, "https://badexample.com/": false,
		"http://localhost:8080/": true, "http://localhost/": false, "https://api.example.org.evil.example/": false,
	} {
		r := requests.Request{URL: address}
		if got := r.Granted(hosts); got != want {
			t.Errorf("%s: %v, want %v", address, got, want)
		}
	}
	for host, valid := range map[string]bool{"api.example.org": true, "*.example.org": true, "localhost:1": true, "[::1]:80": true, "": false, "*": false, "*.": false, "https://a": false, "a/b": false, "A.example": false, "a.*.example": false, "a@b": false} {
		if err := requests.CheckHost(host); (err == nil) != valid {
			t.Errorf("%q: %v", host, err)
		}
	}
}

// TestSend sends requests to servers of the test on this machine.
func TestSend(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		body, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/busy":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/away":
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		case "/long":
			_, _ = w.Write(make([]byte, requests.MaxBodyBytes+1))
		default:
			_, _ = io.WriteString(w, r.Method+" "+r.Header.Get("Idempotency-Key")+" "+string(body))
		}
	}))
	defer server.Close()
	open := requests.NewSender([]netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}, nil, env.Real())
	defer open.Close()
	a, err := open.Send(t.Context(), &requests.Request{URL: server.URL + "/x", Method: "POST", Body: []byte("hello")}, "f/1")
	if err != nil || a.Status != 200 || string(a.Body) != "POST f/1 hello" {
		t.Errorf("%d %s, %v", a.Status, a.Body, err)
	}
	if _, err := open.Send(t.Context(), &requests.Request{URL: server.URL + "/busy", Method: "GET"}, "k"); !errors.Is(err, requests.ErrRetryable) {
		t.Errorf("a server that is busy: %v", err)
	}
	if a, err := open.Send(t.Context(), &requests.Request{URL: server.URL + "/away", Method: "GET"}, "k"); err != nil || a.Status != http.StatusFound {
		t.Errorf("a redirect: %d, %v", a.Status, err)
	}
	if _, err := open.Send(t.Context(), &requests.Request{URL: server.URL + "/long", Method: "GET", Reply: "answers"}, "k"); err == nil || errors.Is(err, requests.ErrRetryable) {
		t.Errorf("a long answer: %v", err)
	}
	before := calls.Load()
	guarded := requests.NewSender(nil, nil, env.Real())
	defer guarded.Close()
	if _, err := guarded.Send(t.Context(), &requests.Request{URL: server.URL, Method: "GET"}, "k"); err == nil || calls.Load() != before {
		t.Errorf("a request to loopback was not blocked: %v", err)
	}
}

func TestStoredRequestHasRoomForContentType(t *testing.T) {
	t.Parallel()
	headers := value.Object()
	for n := range 50 {
		headers = headers.With(strings.Repeat("x", n+1), value.String("v"))
	}
	r, err := requests.Read("https://a.example/x", options(t, `{"body":{}}`).With("headers", headers))
	if err != nil {
		t.Fatal(err)
	}
	if stored, err := requests.FromValue(r.Value()); err != nil || len(stored.Headers) != 51 {
		t.Errorf("%d headers, %v", len(stored.Headers), err)
	}
}
