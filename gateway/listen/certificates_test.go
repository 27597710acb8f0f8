package listen

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"io"
	"math/big"
	"net"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestBrowsersAreNotAskedForCertificates(t *testing.T) {
	t.Parallel()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pair, roots := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, x509.NewCertPool()
	roots.AddCert(leaf)
	for _, c := range []struct {
		protocols      []string
		ask, wantAsked bool
	}{
		{nil, true, true}, {[]string{"mqtt"}, true, true},
		{[]string{"h2", "http/1.1"}, true, false}, {[]string{"http/1.1"}, true, false}, {nil, false, false},
	} {
		presented, asked := 0, false
		serve := func(_ context.Context, conn net.Conn) {
			presented = len(conn.(*prefixConn).PeerCertificates())
		}
		port := New(Config{Connections: 1, Clock: env.RealClock(), AskCertificates: c.ask, Protocols: []Protocol{{Detect: func(first byte) bool { return first == '!' }, ServeConn: serve}},
			TLS: &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1", "mqtt"}, SessionTicketsDisabled: true}})
		near, far := net.Pipe()
		client := tls.Client(near, &tls.Config{RootCAs: roots, ServerName: "localhost", NextProtos: c.protocols,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { asked = true; return &pair, nil }})
		written := make(chan error)
		go func() {
			_, err := io.WriteString(client, "!")
			written <- err
		}()
		_, _ = io.ReadAll(newConn(far, port)) // a failure shows at the client
		_ = far.Close()
		if err := <-written; err != nil || asked != c.wantAsked || (presented == 1) != c.wantAsked {
			t.Errorf("%+v: asked %t, %d certificates, %v", c, asked, presented, err)
		}
	}
}
