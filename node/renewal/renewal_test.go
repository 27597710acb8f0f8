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

// issue makes a certificate that signs itself.
func issue(t *testing.T, serial int64, begins, ends time.Time) (certificate, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "fra.test"}, DNSNames: []string{"fra.test"},
		NotBefore: begins, NotAfter: ends}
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

// place is a Keeper with a certificate in two files.
type place struct {
	*renewal.Keeper
	t         *testing.T
	cert, key string
	config    *tls.Config
	log       bytes.Buffer
	notes     []string
}

func newPlace(t *testing.T, certificate, key []byte) *place {
	t.Helper()
	dir := t.TempDir()
	p := &place{t: t, cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem")}
	p.write(p.cert, certificate)
	p.write(p.key, key)
	p.Keeper = renewal.New(renewal.Config{Clock: env.RealClock(), Log: slog.New(slog.NewTextHandler(&p.log, nil)), Read: os.ReadFile,
		Note: func(text string) { p.notes = append(p.notes, text) }})
	var err error
	if p.config, err = p.Pair("http.tls", p.cert, p.key); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *place) write(name string, text []byte) {
	p.t.Helper()
	if err := os.WriteFile(name, text, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// shown gives the serial number of the certificate that a client gets.
func (p *place) shown() int64 {
	p.t.Helper()
	here, there := net.Pipe()
	server, client := tls.Server(there, p.config), tls.Client(here, &tls.Config{InsecureSkipVerify: true})
	done := make(chan error, 1)
	go func() { done <- server.Handshake() }()
	if err := client.Handshake(); err != nil {
		p.t.Fatal(err)
	}
	serial := client.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
	_, _ = here.Close(), there.Close()
	<-done
	return serial
}

// run runs the Keeper for a while.
func (p *place) run(d time.Duration) {
	ctx, cancel := context.WithTimeout(p.t.Context(), d)
	defer cancel()
	p.Run(ctx)
}

func TestRenewedWithoutRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		first, firstKey := issue(t, 1, now, now.AddDate(0, 3, 0))
		second, secondKey := issue(t, 2, now, now.AddDate(0, 6, 0))
		p := newPlace(t, first, firstKey)
		if got := p.shown(); got != 1 {
			t.Fatalf("certificate %d is shown first", got)
		}
		p.write(p.cert, second) // its key comes a moment later
		p.run(renewal.PollInterval + time.Second)
		if got := p.shown(); got != 1 || p.log.Len() > 0 {
			t.Errorf("with half a pair certificate %d is shown; the log says %q", got, &p.log)
		}
		p.write(p.key, secondKey)
		p.run(renewal.PollInterval + time.Second)
		if got := p.shown(); got != 2 {
			t.Errorf("certificate %d is shown after the second one came", got)
		}
		if end := p.Ends()["clients"]; !end.Equal(now.AddDate(0, 6, 0)) {
			t.Errorf("it ends at %v", end)
		}
	})
}

func TestKeepsTheOldOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		first, key := issue(t, 1, now, now.AddDate(0, 3, 0))
		stranger, _ := issue(t, 2, now, now.AddDate(0, 3, 0))
		later, laterKey := issue(t, 3, now.AddDate(0, 1, 0), now.AddDate(0, 3, 0))
		ended, endedKey := issue(t, 4, now.AddDate(0, -3, 0), now.AddDate(0, 0, -1))
		for _, tt := range []struct {
			name, want       string
			certificate, key []byte
		}{
			{"another key", "private key does not match", stranger, key},
			{"no certificate", "there is no certificate in it", []byte("hello"), key},
			{"not yet", "it begins at 2000-02-01 00:00 UTC", later, laterKey},
			{"no more", "it ended at 1999-12-31 00:00 UTC", ended, endedKey},
		} {
			p := newPlace(t, first, key)
			p.write(p.cert, tt.certificate)
			p.write(p.key, tt.key)
			p.run(time.Minute)
			if got := p.shown(); got != 1 {
				t.Errorf("%s: certificate %d is shown", tt.name, got)
			}
			if text := p.log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, tt.want) {
				t.Errorf("%s: the log says %q, want %q once", tt.name, text, tt.want)
			}
			if len(p.notes) != 1 || !strings.Contains(p.notes[0], "the old one stays in use") {
				t.Errorf("%s: the events %q", tt.name, p.notes)
			}
		}
	})
}

func TestTellsOfTheEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		certificate, key := issue(t, 1, now, now.AddDate(0, 0, 20))
		p := newPlace(t, certificate, key)
		wants := map[int]string{6: "ends in 13 days, at 2000-01-21 00:00 UTC", 18: "ends in a day", 19: "ends within a day", 20: "has ended"}
		time.Sleep(time.Minute)
		for day := range 21 {
			p.Poll()
			p.Poll() // one more tells nothing new
			got := strings.Join(p.Reasons(), "; ")
			if day < 6 && got != "" || !strings.Contains(got, wants[day]) {
				t.Errorf("on day %d: %q, want %q", day, got, wants[day])
			}
			time.Sleep(24 * time.Hour)
		}
		if days := strings.Count(p.log.String(), "the certificate for clients"); days != 15 || len(p.notes) != 1 {
			t.Errorf("it was logged %d times, with %d events", days, len(p.notes))
		}
		renewed, renewedKey := issue(t, 2, now, now.AddDate(0, 3, 0))
		p.write(p.cert, renewed)
		p.write(p.key, renewedKey)
		p.run(time.Minute)
		if got := p.Reasons(); got != nil {
			t.Errorf("after the renewal: %q", got)
		}
	})
}

func TestNothingToBeginWith(t *testing.T) {
	t.Parallel()
	k := renewal.New(renewal.Config{Clock: env.RealClock(), Read: os.ReadFile})
	if _, err := k.Pair("http.tls", filepath.Join(t.TempDir(), "none.pem"), "none.pem"); err == nil || !strings.Contains(err.Error(), "http.tls: ") {
		t.Errorf("without files: %v", err)
	}
}
