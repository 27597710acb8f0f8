// Package signup lets people create a tenant of their own. It sends a link to their e-mail address, and they present the link when they choose
// a password.
//
// # Guarantees
//
//   - Request returns at once and in the same way whether or not the address has an account; the mail is sent in the background. Nothing
//     is stored until the link is used.
//   - An address gets at most PerAddress mails an hour, and a caller causes at most PerCaller.
//   - The only user input in the headers of a mail is an address that LooksLikeEmail has checked.
//   - Mails use TLS if the server offers it. The password for the server is sent without TLS only to a server on localhost.
//
// # Not guaranteed
//
// A mail may not arrive. If the server refuses it, the error is logged and the person has to ask again.
//
// Sources: RFC 5321 (SMTP), RFC 5322 (the form of mails), RFC 3207 (STARTTLS).
package signup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/smtp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// Limits of mails.
const (
	PerAddress    = 3  // per hour
	PerCaller     = 20 // per hour
	maxCounters   = 10_000
	maxConcurrent = 4  // mails that are sent at once
	maxQueued     = 64 // mails that are queued or being sent; further requests get ErrBusy
	sendTimeout   = 30 * time.Second
)

// Config specifies how mails are sent.
type Config struct {
	Server         string   // HOST:PORT of the mail server
	User, Password string   // for the mail server; an empty user skips authentication
	From           string   // address of the sender
	Domains        []string // the domains whose addresses may sign up; empty for all
	// Link returns the URL for the mail, or "" if the person already has an account.
	Link func(email string) (string, error)
	// SignInURL is the URL at which people with an account sign in.
	SignInURL string
	Env       env.Env
	Log       *slog.Logger
	// TLS, unless nil, says which authorities are trusted for the server's certificate.
	TLS *tls.Config
}

// Mailer sends the sign-up mails. It is safe for concurrent use.
type Mailer struct {
	cfg         Config
	ctx         context.Context
	stop        context.CancelFunc
	work        sync.WaitGroup
	sendSlots   chan struct{}
	queueSlots  chan struct{}
	mu          sync.Mutex
	counts      map[string]int // mails by address and by caller in the hour since windowStart
	windowStart time.Duration
}

// New makes a Mailer. Close ends it.
func New(cfg Config) *Mailer {
	m := &Mailer{cfg: cfg, sendSlots: make(chan struct{}, maxConcurrent), queueSlots: make(chan struct{}, maxQueued), counts: map[string]int{}}
	m.ctx, m.stop = context.WithCancel(context.Background())
	return m
}

// Close abandons the mails that are being sent.
func (m *Mailer) Close() {
	m.stop()
	m.work.Wait()
}

// LooksLikeEmail reports whether a text can be an e-mail address. It accepts no character that has a meaning in a mail header or an SMTP command.
func LooksLikeEmail(email string) bool {
	name, domain, ok := strings.Cut(email, "@")
	forbidden := func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`"'(),:;<>@[\]`, r) }
	return ok && name != "" && domain != "" && strings.Trim(domain, ".-") == domain && len(email) <= 254 && !strings.ContainsFunc(name+domain, forbidden)
}

// ErrBusy means that the location sends no mail to any address for now.
var ErrBusy = errors.New("this location has too many sign-ups")

// Request sends a link to an address in the background. It fails only with ErrBusy, so that callers cannot probe for accounts.
func (m *Mailer) Request(email, caller string) error {
	email = strings.ToLower(email)
	if !m.isAllowed(email) {
		return nil
	}
	select {
	case m.queueSlots <- struct{}{}:
	default:
		m.logFailure(errors.New("the mail queue is full"))
		return ErrBusy
	}
	if granted, err := m.takeQuota("address "+email, "caller "+caller); !granted {
		<-m.queueSlots
		return err
	}
	m.work.Go(func() {
		defer func() { <-m.queueSlots }()
		select {
		case m.sendSlots <- struct{}{}:
			defer func() { <-m.sendSlots }()
		case <-m.ctx.Done():
			return
		}
		ctx, cancel := context.WithTimeout(m.ctx, sendTimeout)
		defer cancel()
		if err := m.sendLink(ctx, email); err != nil {
			m.logFailure(err)
		}
	})
	return nil
}

func (m *Mailer) logFailure(err error) {
	if m.cfg.Log != nil {
		m.cfg.Log.Warn("a mail for a sign-up was not sent", "server", m.cfg.Server, "error", err)
	}
}

func (m *Mailer) isAllowed(email string) bool {
	_, domain, _ := strings.Cut(email, "@")
	return LooksLikeEmail(email) && (len(m.cfg.Domains) == 0 || slices.ContainsFunc(m.cfg.Domains, func(d string) bool { return strings.EqualFold(d, domain) }))
}

// takeQuota counts a mail, unless the address or the caller is at its hourly limit. A refused request adds no entry, so one caller cannot fill the
// map.
func (m *Mailer) takeQuota(address, caller string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now := m.cfg.Env.Clock.Monotonic(); now-m.windowStart >= time.Hour {
		m.windowStart, m.counts = now, map[string]int{}
	}
	if len(m.counts) >= maxCounters {
		return false, ErrBusy
	}
	if m.counts[address] >= PerAddress || m.counts[caller] >= PerCaller {
		return false, nil
	}
	m.counts[address]++
	m.counts[caller]++
	return true, nil
}

func (m *Mailer) sendLink(ctx context.Context, email string) error {
	link, err := m.cfg.Link(email)
	if err != nil {
		return err
	}
	subject, text := "Your Selvedge account", "Somebody, probably you, asked for a Selvedge account with this e-mail address.\r\n\r\n"+
		"To make it, choose a password within an hour:\r\n\r\n"+link+"\r\n\r\nIf it was not you, there is nothing to do.\r\n"
	if link == "" {
		text = "Somebody, probably you, asked for a Selvedge account with this e-mail address. There is one already:\r\n\r\n" +
			m.cfg.SignInURL + "\r\n\r\nIf it was not you, there is nothing to do.\r\n"
	}
	now := time.UnixMilli(m.cfg.Env.Clock.WallMs()).UTC()
	_, domain, _ := strings.Cut(m.cfg.From, "@")
	head := fmt.Sprintf("From: Selvedge <%s>\r\nTo: <%s>\r\nSubject: %s\r\nDate: %s\r\nMessage-ID: <%016x%016x@%s>\r\nAuto-Submitted: auto-generated\r\n"+
		"MIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n", m.cfg.From, email, subject, now.Format(time.RFC1123Z),
		m.cfg.Env.Rand.Uint64(), m.cfg.Env.Rand.Uint64(), domain)
	return m.send(ctx, email, []byte(head+text))
}

// send hands a mail to the server.
func (m *Mailer) send(ctx context.Context, to string, mail []byte) (err error) {
	host, port, err := net.SplitHostPort(m.cfg.Server)
	if err != nil {
		return err
	}
	socket, err := m.cfg.Env.Net.Dial(ctx, "tcp", m.cfg.Server)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })() // interrupts a wait for the server
	conn := socket
	tlsConfig := &tls.Config{}
	if m.cfg.TLS != nil {
		tlsConfig = m.cfg.TLS.Clone()
	}
	tlsConfig.ServerName, tlsConfig.MinVersion = host, tls.VersionTLS12
	if port == "465" {
		conn = tls.Client(conn, tlsConfig)
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	defer func() { _ = c.Close() }() // after Quit it is closed already
	if offered, _ := c.Extension("STARTTLS"); offered {
		if err := c.StartTLS(tlsConfig); err != nil {
			return err
		}
	}
	if m.cfg.User != "" {
		if err := c.Auth(smtp.PlainAuth("", m.cfg.User, m.cfg.Password, host)); err != nil { // PlainAuth refuses a connection without TLS, except to localhost
			return err
		}
	}
	if err := c.Mail(m.cfg.From); err != nil {
		return err
	}
	if err := c.Rcpt(to); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(mail); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return c.Quit()
}
