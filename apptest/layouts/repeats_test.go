package layouts

import (
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func startUser(t *testing.T, layoutName string) *user {
	_, sites := startSites(t, selectLayouts(t, layoutName), nil)
	return sites[0].newUser(false)
}

// expect sends a request, whose reply must have a status and contain a text.
func (u *user) expect(t *testing.T, status int, text, request string, headers ...string) {
	t.Helper()
	if a := u.send(request, headers...); a.status != status || !strings.Contains(encode(a.body), text) {
		t.Fatalf("%s: %d %s, want %d with %s", request, a.status, encode(a.body), status, text)
	}
}

// The repeat would write another shard than the first attempt, whose shard does not answer.
func TestRepeatBesideASilentShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		u := startUser(t, "spread")
		const insert = `POST /cursor {"query":"FOR p IN products FILTER p.next INSERT {_key: p.next} INTO orders RETURN NEW._key"}`
		u.expect(t, http.StatusAccepted, "", `PATCH /document/products/tea {"next":"s1of2:x"}`)
		u.expect(t, http.StatusCreated, "s1of2:x", insert, "Idempotency-Key", "once")
		u.expect(t, http.StatusAccepted, "", `PATCH /document/products/tea {"next":"s2of2:y"}`)
		u.at = 2 // tok
		u.expect(t, http.StatusOK, "s2of2:y", "GET /document/products/tea")

		heal := u.planet.Cut("syd", "")
		u.expect(t, http.StatusServiceUnavailable, "s1of2", insert, "Idempotency-Key", "once")
		u.expect(t, http.StatusCreated, "", `POST /cursor {"query":"FOR k IN @keys INSERT {_key: k} INTO customers","bindVars":{"keys":["s2of2:y"]}}`,
			"Idempotency-Key", "always the same shard")
		heal()
		if err := testplanet.Poll(u.patience, func() error { return u.require("GET /document/orders/s1of2:x") }); err != nil {
			t.Fatal(err)
		}
		u.expect(t, http.StatusCreated, "s1of2:x", insert, "Idempotency-Key", "once")
		u.expect(t, http.StatusNotFound, "", "GET /document/orders/s2of2:y")
	})
}
