package access

import (
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

const testIssuer = "https://login.example.org"

func openForGuests(t *testing.T) *Access {
	t.Helper()
	a := open(t, system(t), nil)
	if _, err := a.Bootstrap(t.Context(), Root{}); err != nil {
		t.Fatal(err)
	}
	return a
}

// admitGuest signs in a guest, a person whom an external identity provider has authenticated, and creates the user if necessary.
func admitGuest(t *testing.T, a *Access, g SSOUser) (user string, err error) {
	t.Helper()
	g.Create, g.Roles = true, map[string][]string{"shop": {"read"}}
	_, id, err := a.Admit(t.Context(), g)
	return id.User, err
}

func TestEachSubjectGetsItsOwnUser(t *testing.T) {
	t.Parallel()
	a := openForGuests(t)
	long := strings.Repeat("x", 254)
	accounts := []Account{{Issuer: "https://other.example.org", Subject: "108012345678901234567"}}
	for _, subject := range []string{"108012345678901234567", "_108012345678901234567", "auth0|5f7c", "auth0_5f7c", "auth0:5f7c", derivedName(testIssuer, "auth0|5f7c"),
		"0b1c2d3e-0000-4000-8000-000000000001", "fb1c2d3e-0000-4000-8000-000000000001", "ann", "Ann", long + "1", long + "2"} {
		accounts = append(accounts, Account{Issuer: testIssuer, Subject: subject})
	}
	owners := map[string]Account{}
	for range 2 {
		for _, account := range accounts {
			user, err := admitGuest(t, a, SSOUser{Name: account.Subject, Email: "shared@example.org", Account: account})
			if owner, taken := owners[user]; err != nil || taken && owner != account {
				t.Errorf("%+v maps to user %q, which belongs to %+v, %v", account, user, owner, err)
			}
			owners[user] = account
		}
	}
	// The derived name is stored, so it must never change.
	if len(owners) != len(accounts) || owners["ann"].Subject != "ann" || owners["_auth0_5f7c-60b7dc23f76aba7cd07f058420a9a9bd"].Subject != "auth0|5f7c" {
		t.Errorf("%d accounts have the users %v", len(accounts), owners)
	}
	if user, err := admitGuest(t, a, SSOUser{Name: "ann", Account: Account{Issuer: "https://other.example.org", Subject: "ann"}}); !errors.Is(err, ErrUnauthorized) {
		t.Errorf("the same subject of another issuer is the user %q, %v", user, err)
	}
}

// Once a user is linked to an OpenID Connect subject, another subject of the same client cannot take it over with the same e-mail address.
func TestSameEmailCannotTakeOverLinkedUser(t *testing.T) {
	t.Parallel()
	a := openForGuests(t)
	if err := a.CreateUser(t.Context(), User{Tenant: AdminTenant, Name: "kim", Email: "kim@example.org", Active: true, Extra: value.Object()}, "long enough"); err != nil {
		t.Fatal(err)
	}
	expect := func(email, client, subject, want string) {
		t.Helper()
		user, err := admitGuest(t, a, SSOUser{Email: email, Account: Account{Issuer: testIssuer, ClientID: client, Subject: subject}})
		if user != want || (want == "") != errors.Is(err, ErrUnauthorized) {
			t.Errorf("%s with the subject %s at %s: user %q, %v; want %q", email, subject, client, user, err, want)
		}
	}
	expect("k\u0131m@example.org", "fra", "9", "")
	expect("\u212aim@example.org", "fra", "9", "")
	expect("Kim@example.org", "fra", "1", "kim")
	expect("kim@example.org", "syd", "pairwise", "kim")
	expect("kim@example.org", "fra", "2", "")
	expect("kim@example.org", "fra", "1", "kim")
	for _, active := range []bool{false, true} {
		if _, err := a.ChangeUser(t.Context(), AdminTenant, "kim", UserChange{Active: &active}); err != nil {
			t.Fatal(err)
		}
	}
	expect("kim@example.org", "fra", "2", "")
	expect("kim@example.org", "fra", "1", "kim")
	if _, err := a.ChangeUser(t.Context(), AdminTenant, "kim", UserChange{Unlink: true}); err != nil {
		t.Fatal(err)
	}
	expect("kim@example.org", "fra", "2", "kim")
	expect("kim@example.org", "fra", "1", "")

	expect("o'neil@example.org", "fra", "3", "o_neil@example.org")
	expect("o'neil@example.org", "fra", "4", "")
	expect("o_neil@example.org", "fra", "4", derivedName(testIssuer, "o_neil@example.org"))
}

// The lookup by address equates more than upper and lower case, so a sign-in has to tell those addresses apart.
func TestSimilarAddressDoesNotSignIn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ stored, given, want string }{
		{"al\u0131ci@example.org", "alic\u0131@example.org", ""}, // the dotless i in another place
		{"k\u0131m@example.org", "k\u0130m@example.org", ""},
		{"\u00e5sa@example.org", "\u212bsa@example.org", ""}, // the Angstrom sign
		{"\u00e5sa@example.org", "\u00c5SA@example.org", "kim"},
		{"k\u0131m@example.org", "K\u0131m@example.org", "kim"},
	} {
		a := openForGuests(t)
		if err := a.CreateUser(t.Context(), User{Tenant: AdminTenant, Name: "kim", Email: c.stored, Active: true, Extra: value.Object()}, "long enough"); err != nil {
			t.Fatal(err)
		}
		user, err := admitGuest(t, a, SSOUser{Email: c.given, Account: Account{Issuer: testIssuer, ClientID: "fra", Subject: "1"}})
		if user != c.want || (c.want == "") != errors.Is(err, ErrUnauthorized) {
			t.Errorf("%+q for %+q: user %q, %v; want %q", c.given, c.stored, user, err, c.want)
		}
	}
}
