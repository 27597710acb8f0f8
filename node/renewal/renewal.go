// Package renewal reloads a location's certificates when their files change, and warns
// before they expire.
//
// Guarantees: the certificate in use came from files that match each other. New files take
// effect within two polls, without a restart. Files that do not match change nothing and are
// logged once with the reason. Handshakes never wait for the disk.
//
// Not guaranteed: open connections keep the certificate that they started with.
package renewal

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	// PollInterval is the interval at which the files are polled.
	PollInterval = 5 * time.Second
	// ExpiryWarning is how long before its expiry a certificate is reported.
	ExpiryWarning = 14 * 24 * time.Hour
)

// Config holds the dependencies of a Keeper.
type Config struct {
	Clock env.Clock
	Log   *slog.Logger
	Read  func(file string) ([]byte, error)
	// Note publishes an event. Every tenant can read events, so the text reveals nothing
	// about the machine.
	Note func(text string)
}

// Keeper holds the certificates of a location. It is safe for concurrent use.
type Keeper struct {
	cfg Config
	mu  sync.Mutex
	all []*activeCertificate
}

// New returns a Keeper without certificates.
func New(cfg Config) *Keeper { return &Keeper{cfg: cfg} }

// Source describes a certificate that is loaded from files.
type Source struct {
	Of    string   // its audience, such as "clients" or "locations"
	Key   string   // the configuration key
	Files []string // the first one has the certificate
	// Take installs the contents of the files, or returns why it cannot.
	Take func(files [][]byte) error
}

// activeCertificate is a certificate in use.
type activeCertificate struct {
	Source
	files     [][]byte // the contents that were installed
	expires   time.Time
	rejection string // why newer files were rejected
	logged    bool   // rejection has been logged
	warned    string // the last expiry warning
}

// Keep installs a certificate, and Run reinstalls it whenever its files change.
func (k *Keeper) Keep(s Source) error {
	active := &activeCertificate{Source: s}
	files, err := k.read(s.Files)
	if err == nil {
		err = active.install(files)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Key, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.all = append(k.all, active)
	k.warn(active)
	return nil
}

// Fixed registers the expiry of a certificate that has no files.
func (k *Keeper) Fixed(audience string, expires time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.all = append(k.all, &activeCertificate{Source: Source{Of: audience}, expires: expires})
}

// Pair watches a certificate and private key for client connections, and returns the TLS configuration that serves them.
// configKey names the setting in messages.
func (k *Keeper) Pair(configKey, certFile, keyFile string) (*tls.Config, error) {
	var current atomic.Pointer[tls.Certificate]
	err := k.Keep(Source{Of: "clients", Key: configKey, Files: []string{certFile, keyFile}, Take: func(files [][]byte) error {
		pair, err := tls.X509KeyPair(files[0], files[1])
		if err == nil {
			current.Store(&pair)
		}
		return err
	}})
	return &tls.Config{MinVersion: tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return current.Load(), nil }}, err
}

func (k *Keeper) read(names []string) ([][]byte, error) {
	out := make([][]byte, len(names))
	for i, name := range names {
		var err error
		if out[i], err = k.cfg.Read(name); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (c *activeCertificate) install(files [][]byte) error {
	leaf, err := leafOf(files[0])
	if err != nil {
		return fmt.Errorf("%s: %w", c.Files[0], err)
	}
	if err := c.Take(files); err != nil {
		return err
	}
	c.files, c.expires = files, leaf.NotAfter
	return nil
}

func leafOf(text []byte) (*x509.Certificate, error) {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return nil, errors.New("there is no certificate in it")
		}
		if block.Type == "CERTIFICATE" {
			return x509.ParseCertificate(block.Bytes)
		}
	}
}

// Run polls the files until the context ends.
func (k *Keeper) Run(ctx context.Context) {
	for env.Sleep(ctx, k.cfg.Clock, PollInterval) == nil {
		k.Poll()
	}
}

// Poll installs the files that have changed.
func (k *Keeper) Poll() {
	for _, c := range k.certificates() {
		if c.Files == nil {
			continue
		}
		files, err := k.read(c.Files) // without the lock: the disk may be slow
		k.mu.Lock()
		k.renew(c, files, err)
		k.warn(c)
		k.mu.Unlock()
	}
}

func (k *Keeper) certificates() []*activeCertificate {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.all)
}

// renew installs files that were read. It reports a failure only if the next poll finds it
// too, because renewal tools write the files one after another. The caller holds mu.
func (k *Keeper) renew(c *activeCertificate, files [][]byte, err error) {
	if err == nil {
		if slices.EqualFunc(files, c.files, slices.Equal) {
			c.rejection, c.logged = "", false
			return
		}
		if err = k.checkValidity(files[0]); err == nil {
			err = c.install(files)
		}
	}
	switch {
	case err == nil:
		c.rejection, c.logged, c.warned = "", false, ""
		k.cfg.Log.Info("a new certificate is in use", "for", c.Of, "key", c.Key, "ends", c.expires.UTC())
	case err.Error() != c.rejection:
		c.rejection, c.logged = err.Error(), false
	case !c.logged:
		c.logged = true
		k.cfg.Log.Warn("a new certificate was not loaded, so the old one stays in use", "for", c.Of, "key", c.Key, "error", err)
		k.cfg.Note("a new certificate for " + c.Of + " was not loaded, so the old one stays in use; the log of the location says why")
	}
}

// checkValidity refuses a certificate outside its validity period.
func (k *Keeper) checkValidity(text []byte) error {
	leaf, err := leafOf(text)
	now := k.now()
	switch {
	case err != nil:
		return err
	case now.Before(leaf.NotBefore):
		return fmt.Errorf("it begins at %s", formatTime(leaf.NotBefore))
	case now.After(leaf.NotAfter):
		return fmt.Errorf("it ended at %s", formatTime(leaf.NotAfter))
	}
	return nil
}

func (k *Keeper) now() time.Time { return time.UnixMilli(k.cfg.Clock.WallMs()) }

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// warn logs an upcoming expiry once a day. The caller holds mu.
func (k *Keeper) warn(c *activeCertificate) {
	reason := k.expiryWarning(c)
	if reason == "" || reason == c.warned {
		return
	}
	if c.warned == "" {
		k.cfg.Note(reason)
	}
	c.warned = reason
	k.cfg.Log.Warn(reason)
}

// expiryWarning returns the warning for a certificate that expires soon, or "".
func (k *Keeper) expiryWarning(c *activeCertificate) string {
	left := c.expires.Sub(k.now())
	if left > ExpiryWarning {
		return ""
	}
	when := fmt.Sprintf("ends in %d days", left/(24*time.Hour))
	switch {
	case left < 0:
		when = "has ended"
	case left < 24*time.Hour:
		when = "ends within a day"
	case left < 48*time.Hour:
		when = "ends in a day"
	}
	return fmt.Sprintf("the certificate for %s %s, at %s: put a new one into the files of %s", c.Of, when, formatTime(c.expires), c.Key)
}

// Reasons returns the warnings for certificates that expire soon.
func (k *Keeper) Reasons() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []string
	for _, c := range k.all {
		if reason := k.expiryWarning(c); reason != "" {
			out = append(out, reason)
		}
	}
	return out
}

// Ends returns the expiry of each certificate, by audience.
func (k *Keeper) Ends() map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := make(map[string]time.Time, len(k.all))
	for _, c := range k.all {
		out[c.Of] = c.expires
	}
	return out
}
