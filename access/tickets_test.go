package access

import (
	"context"
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// withClockAhead opens an Access on the same system fabric, with a clock that is ms milliseconds ahead.
func withClockAhead(t *testing.T, a *Access, ms int64) *Access {
	t.Helper()
	return open(t, a.system, func(c *Config) { c.Clock = env.Offset(c.Clock, ms) })
}

// A ticket is a short-lived token for one purpose. It must be redeemed within a minute for an Authorization header, and cannot be used as one.
func TestTickets(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	a := open(t, system(t), nil)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret", Password: "word"}); err != nil {
		t.Fatal(err)
	}
	token, _, err := a.Login(ctx, "demo", RootUser, "", "word", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, header := range []string{"apikey demo.root.secret", "Bearer " + token, "Basic cm9vdDp3b3Jk"} {
		ticket, err := a.IssueTicket(ctx, header, false, "reading")
		if err != nil {
			t.Fatal(err)
		}
		want, err := a.Authenticate(ctx, header, false)
		if err != nil {
			t.Fatal(err)
		}
		inTime, late := withClockAhead(t, a, 50_000), withClockAhead(t, a, 70_000)
		redeemedHeader, purpose, err := inTime.Redeem(ticket)
		if err != nil || purpose != "reading" {
			t.Fatalf("redeemed for %q, %v", purpose, err)
		}
		if got, err := late.Authenticate(ctx, redeemedHeader, false); err != nil || got != want {
			t.Errorf("%.8s: the ticket is %+v's, want %+v: %v", header, got, want, err)
		}
		if _, _, err := late.Redeem(ticket); !errors.Is(err, ErrUnauthorized) {
			t.Errorf("a ticket older than a minute: %v", err)
		}
		for _, scheme := range []string{"bearer ", "apikey ", ""} {
			if _, err := a.Authenticate(ctx, scheme+ticket, false); !errors.Is(err, ErrUnauthorized) {
				t.Errorf("a ticket as %q: %v", scheme, err)
			}
		}
	}
	for _, bad := range []string{"", "x", token} {
		if _, _, err := a.Redeem(bad); !errors.Is(err, ErrUnauthorized) {
			t.Errorf("%.9q redeemed: %v", bad, err)
		}
	}
	if _, err := a.IssueTicket(ctx, "", false, "reading"); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("a ticket without credentials: %v", err)
	}
}

// A ticket is valid only as long as the credential that created it, both before and after it is redeemed.
func TestTicketsEndWithTheirCredential(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	a := open(t, system(t), nil)
	if _, err := a.Bootstrap(ctx, Root{APIKey: "demo.root.secret"}); err != nil {
		t.Fatal(err)
	}
	if err := a.CreateUser(ctx, User{Tenant: "demo", Name: "ann", Active: true, Extra: value.Object()}, "word"); err != nil {
		t.Fatal(err)
	}
	key, err := a.CreateKey(ctx, "demo", "ann", "reader", "one")
	if err != nil {
		t.Fatal(err)
	}
	token, _, err := a.Login(ctx, "demo", "ann", "", "word", false)
	if err != nil {
		t.Fatal(err)
	}
	const nearExpiryMs = int64(TokenLife/1e6) - 30_000
	old, err := withClockAhead(t, a, nearExpiryMs).IssueTicket(ctx, "bearer "+token, false, "")
	if err != nil {
		t.Fatal(err)
	}
	redeemedHeader, _, err := withClockAhead(t, a, nearExpiryMs).Redeem(old)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := withClockAhead(t, a, nearExpiryMs+100_000).Authenticate(ctx, redeemedHeader, false); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("a ticket prolongs a token: %v", err)
	}
	other, no := "other", false
	for _, test := range []struct {
		name, header string
		revoke       func() error
	}{
		{"another key of the same id", "apikey " + key, func() error {
			err := a.DropKey(ctx, "demo", "reader")
			if err == nil {
				_, err = a.CreateKey(ctx, "demo", "ann", "reader", "two")
			}
			return err
		}},
		{"no key", "apikey demo.reader.two", func() error { return a.DropKey(ctx, "demo", "reader") }},
		{"another password", "bearer " + token, func() error {
			_, err := a.ChangeUser(ctx, "demo", "ann", UserChange{Password: &other})
			return err
		}},
		{"inactive", "Basic ZGVtby9hbm46b3RoZXI=", func() error {
			_, err := a.ChangeUser(ctx, "demo", "ann", UserChange{Active: &no})
			return err
		}},
	} {
		ticket, err := a.IssueTicket(ctx, test.header, false, "")
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		redeemedHeader, _, err := a.Redeem(ticket)
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		if err := test.revoke(); err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}
		if _, _, err := a.Redeem(ticket); !errors.Is(err, ErrUnauthorized) {
			t.Errorf("%s: the ticket is redeemed: %v", test.name, err)
		}
		if _, err := a.Authenticate(ctx, redeemedHeader, false); !errors.Is(err, ErrUnauthorized) {
			t.Errorf("%s: the redeemed header is still accepted: %v", test.name, err)
		}
	}
}
