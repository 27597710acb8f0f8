package requests_test

import (
	"compress/gzip"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// The tests of this file send requests only to their own servers on the loopback interface.

const loopback = "127.0.0.0/8 ::1/128"

func serve(t *testing.T, handle http.HandlerFunc) *httptest.Server {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server
}

func newSender(t *testing.T, allowed []netip.Prefix, proxy *requests.Proxy) *requests.Sender {
	s := requests.NewSender(allowed, proxy, env.Real())
	t.Cleanup(s.Close)
	return s
}

func TestAddressesAreEscaped(t *testing.T) {
	t.Parallel()
	server := serve(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RequestURI) })
	s := newSender(t, networks(loopback), nil)
	for given, want := range map[string]string{
		"/find?q=a b":              "/find?q=a%20b",
		"?q=a b":                   "/?q=a%20b",
		"/my files/a%2Fb":          "/my%20files/a%2Fb",
		"/städte?in=Köln":          "/st%C3%A4dte?in=K%C3%B6ln",
		"/100%?z=100%&y=%4":        "/100%25?z=100%25&y=%254",
		`/x?q={"a":[1]}|`:          "/x?q=%7B%22a%22:%5B1%5D%7D%7C",
		"/a:b@c;d?e=f+g&h=%2f/?,'": "/a:b@c;d?e=f+g&h=%2f/?,'",
		"/x?a=1#part %":            "/x?a=1",
	} {
		r, err := requests.Read(server.URL+given, value.Object(value.Member{Name: "reply", Value: value.String("answers")}))
		if err != nil {
			t.Fatalf("%s: %v", given, err)
		}
		if a, err := s.Send(t.Context(), &r, "k"); err != nil || string(a.Body) != want {
			t.Errorf("%s arrives as %s, want %s: %v", given, a.Body, want, err)
		}
	}
	if _, err := requests.Read(server.URL+"/x?a=\r\nHost: b", value.Object()); err == nil {
		t.Error("an address with a line break is accepted")
	}
}

// scriptedHandler responds with the status in the query string. The path selects the kind of response, or else is the Retry-After value.
func scriptedHandler(w http.ResponseWriter, r *http.Request) {
	status, _ := strconv.Atoi(r.URL.RawQuery)
	switch r.URL.Path {
	case "/large":
		w.WriteHeader(status)
		_, _ = w.Write(make([]byte, requests.MaxBodyBytes+1))
	case "/endless":
		w.WriteHeader(status)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	case "/truncated":
		w.Header().Set("Content-Length", "10")
		w.WriteHeader(status)
	case "/hints":
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(status)
	case "/gzip":
		w.Header().Set("Content-Encoding", "gzip")
		w.WriteHeader(status)
		packed := gzip.NewWriter(w)
		_, _ = packed.Write(make([]byte, requests.MaxBodyBytes+1))
		_ = packed.Close()
	case "/misdirect":
		w.Header().Set("Location", "http://%")
		w.WriteHeader(status)
	case "/upgrade":
		w.Header().Set("Connection", "Upgrade")
		w.Header().Set("Upgrade", "other")
		w.WriteHeader(status)
	default:
		w.Header().Set("Retry-After", strings.TrimPrefix(r.URL.Path, "/"))
		w.WriteHeader(status)
	}
}

func TestSendClassifiesResponses(t *testing.T) {
	t.Parallel()
	server, s := serve(t, scriptedHandler), newSender(t, networks(loopback), nil)
	for _, c := range []struct {
		path   string
		status int
		reply  string
		want   error
	}{
		{"/large", 200, "", nil},
		{"/large", 200, "answers", requests.ErrPermanent},
		{"/large", 503, "answers", requests.ErrRetryable},
		{"/gzip", 200, "answers", requests.ErrPermanent},
		{"/endless", 200, "", nil},
		{"/truncated", 200, "", nil},
		{"/truncated", 200, "answers", requests.ErrRetryable},
		{"/hints", 204, "answers", nil},
		{"/upgrade", 101, "answers", requests.ErrPermanent},
		{"/misdirect", 302, "", nil},
		{"/", 408, "", requests.ErrRetryable},
		{"/", 413, "", nil},
		{"/5", 413, "", requests.ErrRetryable},
		{"/5", 404, "", nil},
		{"/86400", 429, "", requests.ErrRetryable},
		{"/86401", 429, "", requests.ErrPermanent},
	} {
		a, err := s.Send(t.Context(), &requests.Request{URL: server.URL + c.path + "?" + strconv.Itoa(c.status), Method: "POST", Reply: c.reply}, "k")
		if a.Status != c.status || !errors.Is(err, c.want) {
			t.Errorf("%v: got %d, %v", c, a.Status, err)
		}
	}
}

// proxyTo starts a proxy that reports each authorized request on received, and forwards it to server regardless of its target.
func proxyTo(t *testing.T, server *httptest.Server, received chan<- string) *httptest.Server {
	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic dXNlcjpodW50ZXIy" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		if received <- r.Method + " " + r.RequestURI; r.Method != http.MethodConnect {
			server.Config.Handler.ServeHTTP(w, r)
			return
		}
		to, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		defer to.Close()
		from, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer from.Close()
		_, _ = io.WriteString(from, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { _, _ = io.Copy(from, to) }()
		_, _ = io.Copy(to, from)
	})
}

func TestProxy(t *testing.T) {
	t.Parallel()
	server := serve(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Host) })
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	received := make(chan string, 10)
	proxy := proxyTo(t, server, received).Listener.Addr().String()
	for _, c := range []struct {
		host, password, allowed string
		byName                  bool
		proxyRequest            string // what the proxy gets
		want                    error
	}{
		{"localhost", "hunter2", "127.0.0.0/8", false, "CONNECT 127.0.0.1:PORT", nil},
		{"localhost", "hunter2", loopback, true, "GET http://localhost:PORT/", nil},
		{"127.0.0.1", "hunter2", loopback, false, "GET http://127.0.0.1:PORT/", nil},
		{"localhost", "hunter2", "", false, "", env.ErrNotAllowed},
		{"localhost", "hunter2", "", true, "", env.ErrNotAllowed},
		{"127.0.0.1", "hunter2", "", false, "", env.ErrNotAllowed},
		{"localhost", "wrong", loopback, false, "", requests.ErrRetryable},
		{"localhost", "wrong", loopback, true, "", requests.ErrRetryable},
	} {
		p, err := requests.ParseProxy("http://user:"+c.password+"@"+proxy, c.byName)
		if err != nil {
			t.Fatal(err)
		}
		host, proxyRequest := c.host+":"+port, ""
		a, err := newSender(t, networks(c.allowed), p).Send(t.Context(), &requests.Request{URL: "http://" + host + "/", Method: "GET", Reply: "answers"}, "k")
		if len(received) > 0 {
			proxyRequest = strings.Replace(<-received, ":"+port, ":PORT", 1)
		}
		if !errors.Is(err, c.want) || proxyRequest != c.proxyRequest || err == nil && string(a.Body) != host {
			t.Errorf("%v: the proxy got %q, and the answer is %q, %v", c, proxyRequest, a.Body, err)
		}
	}
}

func TestProxyRefusals(t *testing.T) {
	t.Parallel()
	proxy := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect {
			t.Errorf("the proxy got %v", r.Header)
		}
		w.WriteHeader(http.StatusForbidden)
	})
	_, port, _ := net.SplitHostPort(proxy.Listener.Addr().String())
	r := requests.Request{URL: "http://localhost:" + port + "/", Method: "GET", Headers: []value.Member{{Name: "proxy-authorization", Value: value.String("Basic eDp5")}}}
	for byName, want := range map[bool]struct {
		class error
		text  string
	}{false: {requests.ErrRetryable, "functions.proxy-by-name"}, true: {requests.ErrPermanent, "Proxy-Authorization"}} {
		p, err := requests.ParseProxy(proxy.URL, byName)
		if err != nil {
			t.Fatal(err)
		}
		if _, err = newSender(t, networks(loopback), p).Send(t.Context(), &r, "k"); !errors.Is(err, want.class) || !strings.Contains(err.Error(), want.text) {
			t.Errorf("by name %v: got %v, want %v", byName, err, want)
		}
	}
}
