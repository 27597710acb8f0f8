package layouts

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A token outlasts all members of a shard. In a plain fabric it is valid while one location that had the rows remains.
func TestFeedAfterMove(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		plain, sites := startSites(t, selectLayouts(t, "spread"), nil)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		expectGone := func(u *user, token string) {
			t.Helper()
			if a := u.send("GET /changes?collection=customers&since=" + url.QueryEscape(token)); a.status != http.StatusGone {
				t.Errorf("layout %s without its old locations: %d %s", u.name, a.status, encode(a.body))
			}
		}

		u := sites[0].newUser(false)
		u.at = 2 // tok
		token := tokenBeforeCustomers(t, u)
		must(u.require(moveRegion("s1of2", "syd", "tok")))
		must(u.planet.CatchUp("spread.s1of2", "syd", "tok"))
		expectCustomers(t, u, token)
		heal := u.planet.Cut("syd", "")
		if a := u.send("GET /changes?collection=customers&since=" + url.QueryEscape(token)); !a.ok() {
			t.Errorf("while the member with the history is cut off: %d %s", a.status, encode(a.body))
		}
		ctx, cancel := context.WithTimeout(t.Context(), u.patience)
		defer cancel()
		waiting := openCustomers(ctx, t, u, token)
		heal()
		readCustomers(ctx, t, u, waiting)
		must(u.require(moveRegion("s1of2", "tok")))
		expectCustomers(t, u, token)
		must(u.require(moveRegion("s1of2", "syd")))
		expectCustomers(t, u, token)

		u = plain.newUser(false)
		token = tokenBeforeCustomers(t, u)
		const move = "PUT /_fabric/_system/_api/database/locations/plain "
		must(u.require(move + `{"locations":["fra","tok"]}`))
		must(u.planet.CatchUp(u.name, hub, "tok"))
		expectCustomers(t, u, token)
		plain.locations = []string{"tok"}
		must(u.require(`POST /mesh/anchor {"location":"tok"}`, move+`{"locations":["tok"]}`))
		expectGone(u, token)
	})
}

// A member that is listed again before it hears of its removal empties its copy, which ends the reads that wait there.
func TestFeedOutlastsTheCopyOfItsMember(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		_, sites := startSites(t, selectLayouts(t, "forward"), nil)
		u, p := sites[0].newUser(false), sites[0].planet
		ctx, cancel := context.WithTimeout(t.Context(), u.patience)
		defer cancel()
		u.at = 1 // syd
		feed := openCustomers(ctx, t, u, client.FromNow)
		u.at = 0
		heal := p.Cut("syd", "")
		err := u.require(`PATCH /regions/eu {"locations":["fra"],"force":true}`, moveRegion("eu", hub, "syd"))
		heal()
		p.Must(errors.Join(err, p.CatchUp("forward", hub, "syd"), p.CatchUp("forward.eu", hub, "syd")))
		program := generate(1, nil)
		p.Must(u.require("POST /document/customers " + array(program.customers(everybody), program.customer)))
		readCustomers(ctx, t, u, feed)
	})
}

func openCustomers(ctx context.Context, t *testing.T, u *user, since string) *client.Feed {
	t.Helper()
	c, err := u.newClient()
	if err != nil {
		t.Fatal(err)
	}
	feed := c.Changes(client.FeedConfig{Collection: "customers", Since: since})
	if err := feed.Open(ctx); err != nil {
		t.Fatalf("layout %s: %v", u.name, err)
	}
	return feed
}

// tokenBeforeCustomers takes a token, and then inserts customers.
func tokenBeforeCustomers(t *testing.T, u *user) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), u.patience)
	defer cancel()
	feed := openCustomers(ctx, t, u, client.FromNow)
	defer feed.Close()
	p := generate(1, nil)
	if err := u.require("POST /document/customers " + array(p.customers(everybody), p.customer)); err != nil {
		t.Fatal(err)
	}
	return feed.Token()
}

func expectCustomers(t *testing.T, u *user, since string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), u.patience)
	defer cancel()
	readCustomers(ctx, t, u, openCustomers(ctx, t, u, since))
}

// readCustomers waits for all customers, and closes the feed.
func readCustomers(ctx context.Context, t *testing.T, u *user, feed *client.Feed) {
	t.Helper()
	defer feed.Close()
	for w := mirror(feed, nil, 2); len(w.rows) < len(everybody); {
		if err := w.advance(ctx); err != nil {
			t.Fatalf("layout %s after %d customers: %v", u.name, len(w.rows), err)
		}
	}
}
