package signup

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/signup/signuptest"
	"github.com/selvedge-db/selvedge/internal/env"
)

func newMailer(t *testing.T, change func(*Config)) (*Mailer, <-chan string) {
	t.Helper()
	address, mails := signuptest.StartServer(t)
	cfg := Config{Server: address, From: "accounts@planet.example", Env: env.Real(), SignInURL: "https://planet.example/console/",
		Link: func(email string) (string, error) { return "https://planet.example/#" + email, nil }}
	if change != nil {
		change(&cfg)
	}
	m := New(cfg)
	t.Cleanup(m.Close)
	return m, mails
}

func nextMail(t *testing.T, mails <-chan string) string {
	t.Helper()
	select {
	case mail := <-mails:
		return mail
	case <-time.After(30 * time.Second): // bounds a broken run
		t.Fatal("no mail")
		return ""
	}
}

func TestAMailHasTheLink(t *testing.T) {
	t.Parallel()
	m, mails := newMailer(t, nil)
	m.Request("Kim@acme.example", "192.0.2.1")
	mail := nextMail(t, mails)
	for _, want := range []string{"MAIL FROM:<accounts@planet.example>", "RCPT TO:<kim@acme.example>", "\nTo: <kim@acme.example>\n", "\nhttps://planet.example/#kim@acme.example\n"} {
		if !strings.Contains(mail, want) {
			t.Errorf("%q is missing:\n%s", want, mail)
		}
	}
}

// If the address already has an account, the mail says so and links to the sign-in page.
func TestExistingAccountGetsSignInLink(t *testing.T) {
	t.Parallel()
	m, mails := newMailer(t, func(c *Config) { c.Link = func(string) (string, error) { return "", nil } })
	m.Request("kim@acme.example", "192.0.2.1")
	if mail := nextMail(t, mails); !strings.Contains(mail, "There is one already") || !strings.Contains(mail, "https://planet.example/console/") {
		t.Error(mail)
	}
}

func TestMailsAreLimited(t *testing.T) {
	t.Parallel()
	recipients := make(chan string, 1000)
	m, _ := newMailer(t, func(c *Config) {
		c.Domains = []string{"acme.example"}
		c.Link = func(email string) (string, error) { recipients <- email; return "", errors.New("not sent") }
	})
	for range 10 {
		m.Request("kim@acme.example", "192.0.2.1")
		m.Request("kim@other.example", "192.0.2.1")
	}
	for i := range 100 {
		m.Request(fmt.Sprintf("a%d@acme.example", i), "192.0.2.1")
	}
	m.work.Wait()
	close(recipients)
	kim, all := 0, 0
	for email := range recipients {
		all++
		if email == "kim@acme.example" {
			kim++
		}
	}
	if kim != PerAddress || all != PerCaller {
		t.Errorf("%d mails to one address, %d for one caller", kim, all)
	}
}

func TestMailDroppedByFullQueueIsLogged(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	blocked := make(chan struct{})
	m, _ := newMailer(t, func(c *Config) {
		c.Link = func(string) (string, error) { <-blocked; return "", errors.New("not sent") }
		c.Log = slog.New(slog.NewTextHandler(&log, nil)) // which writes one line at a time
	})
	for i := range maxQueued + 1 {
		m.Request(fmt.Sprintf("a%d@acme.example", i), fmt.Sprint(i))
	}
	close(blocked)
	m.work.Wait()
	if n := strings.Count(log.String(), "the mail queue is full"); n != 1 {
		t.Errorf("%d mails were logged as dropped:\n%s", n, log.String())
	}
}

// A caller that requests mails for very many addresses does not block the sign-up of others.
func TestOneCallerDoesNotStopOthers(t *testing.T) {
	t.Parallel()
	recipients := make(chan string, PerCaller+1)
	m, _ := newMailer(t, func(c *Config) {
		c.Link = func(email string) (string, error) { recipients <- email; return "", errors.New("not sent") }
	})
	for i := range maxCounters {
		m.Request(fmt.Sprintf("a%d@acme.example", i), "192.0.2.1")
	}
	m.work.Wait()
	m.Request("kim@acme.example", "192.0.2.2")
	m.work.Wait()
	close(recipients)
	last := ""
	for last = range recipients {
	}
	if last != "kim@acme.example" {
		t.Errorf("the last mail went to %s", last)
	}
}

func TestLooksLikeEmailRejectsMalformedAddresses(t *testing.T) {
	t.Parallel()
	for _, bad := range []string{"", "kim", "@x", "kim@", "a@b@c", "kim@acme.example\r\nBcc: all@acme.example", "kim @x", "<kim@x>", "kim@x>", "k,i@x", "kim@.x", "kim@x\x00", "k\u00efm@x", strings.Repeat("a", 255) + "@x"} {
		if LooksLikeEmail(bad) {
			t.Errorf("%q is accepted", bad)
		}
	}
	for _, good := range []string{"kim@acme.example", "kim+test.a_b-c@x", "o!#$%&*/=?^`{|}~@x.example"} {
		if !LooksLikeEmail(good) {
			t.Errorf("%q is rejected", good)
		}
	}
}

func TestFullCountersRefuseSignUps(t *testing.T) {
	t.Parallel()
	m, _ := newMailer(t, func(c *Config) { c.Link = func(string) (string, error) { return "", errors.New("not sent") } })
	for i := range maxCounters/2 + 1 {
		if err := m.Request(fmt.Sprintf("a%d@acme.example", i), fmt.Sprint(i)); errors.Is(err, ErrBusy) != (i == maxCounters/2) {
			t.Fatalf("request %d: %v", i, err)
		}
		m.work.Wait()
	}
}
