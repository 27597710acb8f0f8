package node_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// writeCertificate writes a self-signed certificate to DIR/cert.pem, and its key to DIR/key.pem.
func writeCertificate(t *testing.T, dir string, serial int64, notAfter time.Time) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "fra"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: notAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{"cert.pem": {Type: "CERTIFICATE", Bytes: der}, "key.pem": {Type: "PRIVATE KEY", Bytes: encoded}} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCertificatesAreRenewed replaces the certificate files of a running location.
func TestCertificatesAreRenewed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		writeCertificate(t, dir, 1, time.Now().Add(100*time.Hour))
		p := testplanet.New(t)
		c := &p.Define("fra").Config
		c.Mesh.Key = ""
		c.HTTP.TLS = node.TLSFiles{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
		c.Mesh.TLS = c.HTTP.TLS
		c.Mesh.TLS.CA = c.Mesh.TLS.Cert
		p.Start("fra")
		n := p.Node("fra")
		servedSerial := func() int64 {
			raw, err := testnet.Dial(p.Ctx(), "tcp", c.HTTP.Listen)
			if err != nil {
				t.Fatal(err)
			}
			conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
			defer func() { _ = conn.Close() }()
			if err := conn.HandshakeContext(p.Ctx()); err != nil {
				t.Fatal(err)
			}
			return conn.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
		}
		reasons := strings.Join(n.Health().Reasons, "; ")
		if !n.Health().Ready || !strings.Contains(reasons, "for clients ends in 4 days") || !strings.Contains(reasons, "for locations ends in 4 days") {
			t.Errorf("health before: %+v", n.Health())
		}
		if got := servedSerial(); got != 1 {
			t.Errorf("certificate %d is shown first", got)
		}
		writeCertificate(t, dir, 2, time.Now().AddDate(1, 0, 0))
		n.Renew()
		if got := servedSerial(); got != 2 {
			t.Errorf("certificate %d is shown after the renewal", got)
		}
		if h := n.Health(); len(h.Reasons) > 0 {
			t.Errorf("health after it: %+v", h)
		}
	})
}
