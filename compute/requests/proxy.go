package requests

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Proxy is an HTTP proxy for all outgoing requests. By default it is given the IP address that the location has checked, not
// the host name, because the owner of a name could make it resolve differently for the proxy (DNS rebinding).
type Proxy struct {
	url    *url.URL
	byName bool // the proxy gets host names, and must itself block requests to private addresses
}

// ParseProxy reads the URL of a proxy, and returns nil for an empty one. Its errors do not quote the URL, which may hold a password.
func ParseProxy(address string, byName bool) (*Proxy, error) {
	if address == "" && byName {
		return nil, errors.New("it is empty, although functions.proxy-by-name is set: give the URL of the proxy")
	}
	if address == "" {
		return nil, nil
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.RequestURI() != "/" {
		return nil, errors.New("want http://HOST:PORT or https://HOST:PORT, with USER:PASSWORD@ before the host if the proxy needs them")
	}
	return &Proxy{url: u, byName: byName}, nil
}

func proxyError(status int) error {
	if status == http.StatusForbidden {
		return errors.New("the proxy answers 403 Forbidden: let it open tunnels to this address and port, or set functions.proxy-by-name in the configuration")
	}
	return fmt.Errorf("the proxy answers %d %s: check its rules, and functions.proxy of the configuration", status, http.StatusText(status))
}

// connect opens a tunnel to an address and port with the method CONNECT (RFC 9110, 9.3.6).
func (p *Proxy) connect(ctx context.Context, target string) (net.Conn, error) {
	raw, err := env.Real().Net.Dial(ctx, "tcp", net.JoinHostPort(p.url.Hostname(), cmp.Or(p.url.Port(), p.url.Scheme)))
	if err != nil {
		return nil, fmt.Errorf("connecting to the proxy: %w", err)
	}
	conn := raw
	if p.url.Scheme == "https" {
		conn = tls.Client(raw, &tls.Config{ServerName: p.url.Hostname()})
	}
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	if err = p.handshake(conn, target); !stop() {
		err = fmt.Errorf("waiting for the proxy: %w", ctx.Err())
	}
	if err != nil {
		_ = raw.Close() // the handshake's error is the cause
		return nil, err
	}
	return conn, nil
}

// handshake sends CONNECT and reads the response. Its buffered reader loses no bytes of the tunnel, because neither an HTTP
// server nor a TLS server speaks first.
func (p *Proxy) handshake(conn net.Conn, target string) error {
	q := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: target}, Host: target, Header: http.Header{}}
	if user := p.url.User; user != nil {
		password, _ := user.Password()
		q.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := q.Write(conn); err != nil {
		return fmt.Errorf("writing to the proxy: %w", err)
	}
	got, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxHeaderBytes)), q)
	if err != nil {
		return fmt.Errorf("reading the answer of the proxy: %w", err)
	}
	if got.StatusCode/100 != 2 {
		return proxyError(got.StatusCode)
	}
	return nil
}
