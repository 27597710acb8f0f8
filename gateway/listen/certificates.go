package listen

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// requestClientCertificates returns a configuration that asks for an optional client certificate unless the client announces HTTP. Browsers
// always announce it, and would show a dialog if they were asked. The handshake only proves that the client has the key; the protocol
// verifies the chain, so that it can say why it refuses one.
func requestClientCertificates(cfg *tls.Config) *tls.Config {
	asking, out := cfg.Clone(), cfg.Clone()
	asking.ClientAuth = tls.RequestClientCert
	out.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, "h2") || slices.Contains(hello.SupportedProtos, "http/1.1") {
			return nil, nil
		}
		return asking, nil
	}
	return out
}

// PeerCertificates returns the unverified chain that the client of a Protocol has presented, if any.
func (c *prefixConn) PeerCertificates() []*x509.Certificate {
	if t, ok := c.Conn.(*tls.Conn); ok {
		return t.ConnectionState().PeerCertificates
	}
	return nil
}
