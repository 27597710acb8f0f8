package renewal_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node/renewal"
)

// selfSigned returns a self-signed certificate and its key, PEM-encoded.
func selfSigned(t *testing.T, serial int64, notBefore, notAfter time.Time) (certificate, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "fra.test"}, DNSNames: []string{"fra.test"},
		NotBefore: notBefore, NotAfter: notAfter}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded})
}

// keeperFixture is a Keeper, which reloads renewed TLS certificates, with the certificate and key files that it watches.
type keeperFixture struct {
	*renewal.Keeper
	t                 *testing.T
	certFile, keyFile string
	config            *tls.Config
	log               bytes.Buffer
	events            []string
}

func newKeeperFixture(t *testing.T, certificate, key []byte) *keeperFixture {
	t.Helper()
	dir := t.TempDir()
	p := &keeperFixture{t: t, certFile: filepath.Join(dir, "cert.pem"), keyFile: filepath.Join(dir, "key.pem")}
	p.write(p.certFile, certificate)
	p.write(p.keyFile, key)
	p.Keeper = renewal.New(renewal.Config{Clock: env.RealClock(), Log: slog.New(slog.NewTextHandler(&p.log, nil)), Read: os.ReadFile,
		Note: func(text string) { p.events = append(p.events, text) }})
	var err error
	if p.config, err = p.Pair("http.tls", p.certFile, p.keyFile); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *keeperFixture) write(name string, text []byte) {
	p.t.Helper()
	if err := os.WriteFile(name, text, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// servedSerial performs a TLS handshake, and returns the serial number of the server's certificate.
func (p *keeperFixture) servedSerial() int64 {
	p.t.Helper()
	clientConn, serverConn := net.Pipe()
	server, client := tls.Server(serverConn, p.config), tls.Client(clientConn, &tls.Config{InsecureSkipVerify: true})
	done := make(chan error, 1)
	go func() { done <- server.Handshake() }()
	if err := client.Handshake(); err != nil {
		p.t.Fatal(err)
	}
	serial := client.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
	_, _ = clientConn.Close(), serverConn.Close()
	<-done
	return serial
}

// run runs the Keeper for d.
func (p *keeperFixture) run(d time.Duration) {
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()
	p.Run(ctx)
}

func TestRenewedWithoutRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		first, firstKey := selfSigned(t, 1, now, now.AddDate(0, 3, 0))
		second, secondKey := selfSigned(t, 2, now, now.AddDate(0, 6, 0))
		p := newKeeperFixture(t, first, firstKey)
		if got := p.servedSerial(); got != 1 {
			t.Fatalf("certificate %d is served at the start", got)
		}
		p.write(p.certFile, second) // the matching key is written later
		p.run(renewal.PollInterval + time.Second)
		if got := p.servedSerial(); got != 1 || p.log.Len() > 0 {
			t.Errorf("before the new key is written, certificate %d is served; the log says %q", got, &p.log)
		}
		p.write(p.keyFile, secondKey)
		p.run(renewal.PollInterval + time.Second)
		if got := p.servedSerial(); got != 2 {
			t.Errorf("certificate %d is served after the renewal", got)
		}
		if end := p.Ends()["clients"]; !end.Equal(now.AddDate(0, 6, 0)) {
			t.Errorf("the certificate expires at %v", end)
		}
	})
}

// An invalid replacement is reported once, and the old certificate stays in use.
func TestInvalidReplacementKeepsOldCertificate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		first, key := selfSigned(t, 1, now, now.AddDate(0, 3, 0))
		mismatched, _ := selfSigned(t, 2, now, now.AddDate(0, 3, 0))
		later, laterKey := selfSigned(t, 3, now.AddDate(0, 1, 0), now.AddDate(0, 3, 0))
		expired, expiredKey := selfSigned(t, 4, now.AddDate(0, -3, 0), now.AddDate(0, 0, -1))
		for _, tt := range []struct {
			name, want       string
			certificate, key []byte
		}{
			{"another key", "private key does not match", mismatched, key},
			{"no certificate", "there is no certificate in it", []byte("hello"), key},
			{"not yet", "it begins at 2000-02-01 00:00 UTC", later, laterKey},
			{"no more", "it ended at 1999-12-31 00:00 UTC", expired, expiredKey},
		} {
			p := newKeeperFixture(t, first, key)
			p.write(p.certFile, tt.certificate)
			p.write(p.keyFile, tt.key)
			p.run(time.Minute)
			if got := p.servedSerial(); got != 1 {
				t.Errorf("%s: certificate %d is served", tt.name, got)
			}
			if text := p.log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, tt.want) {
				t.Errorf("%s: the log says %q, want %q once", tt.name, text, tt.want)
			}
			if len(p.events) != 1 || !strings.Contains(p.events[0], "the old one stays in use") {
				t.Errorf("%s: the events %q", tt.name, p.events)
			}
		}
	})
}

// The Keeper warns daily from two weeks before a certificate expires until it is renewed.
func TestWarnsBeforeExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		certificate, key := selfSigned(t, 1, now, now.AddDate(0, 0, 20))
		p := newKeeperFixture(t, certificate, key)
		wantByDay := map[int]string{6: "ends in 13 days, at 2000-01-21 00:00 UTC", 18: "ends in a day", 19: "ends within a day", 20: "has ended"}
		time.Sleep(time.Minute)
		for day := range 21 {
			p.Poll()
			p.Poll() // a second poll on the same day logs nothing
			got := strings.Join(p.Reasons(), "; ")
			if day < 6 && got != "" || !strings.Contains(got, wantByDay[day]) {
				t.Errorf("on day %d: %q, want %q", day, got, wantByDay[day])
			}
			time.Sleep(24 * time.Hour)
		}
		if days := strings.Count(p.log.String(), "the certificate for clients"); days != 15 || len(p.events) != 1 {
			t.Errorf("the expiry was logged %d times, with %d events", days, len(p.events))
		}
		renewed, renewedKey := selfSigned(t, 2, now, now.AddDate(0, 3, 0))
		p.write(p.certFile, renewed)
		p.write(p.keyFile, renewedKey)
		p.run(time.Minute)
		if got := p.Reasons(); got != nil {
			t.Errorf("after the renewal: %q", got)
		}
	})
}

// Pair fails and names the setting if the files are missing at startup.
func TestMissingFilesFailAtStartup(t *testing.T) {
	t.Parallel()
	k := renewal.New(renewal.Config{Clock: env.RealClock(), Read: os.ReadFile})
	if _, err := k.Pair("http.tls", filepath.Join(t.TempDir(), "none.pem"), "none.pem"); err == nil || !strings.Contains(err.Error(), "http.tls: ") {
		t.Errorf("without files: %v", err)
	}
}
