package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// Only root may unlink a user from its account at an identity provider.
func TestOnlyRootUnlinksAUser(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		ann := w.createUser("ann")
		w.good(200, "PATCH", "/_api/user/ann", `{"displayName":"Ann"}`, ann...)
		if rec := w.sendUnchecked("PATCH", "/_api/user/ann", `{"unlink":true}`, ann...); rec.Code != 403 {
			t.Errorf("a user unlinks itself: %d %s", rec.Code, rec.Body)
		}
		w.good(200, "PATCH", "/_api/user/ann", `{"unlink":true}`)
	})
}
