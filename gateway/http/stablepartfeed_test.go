package http_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// At the consistency level stable, a feed also reports documents that leave the caller's row rule, even if the caller read them before it connected.
func TestStableRowFilteredFeedReportsRemovals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"orders":["read"]},"rows":{"orders":"d.owner == @user"}}`)
		stabilise := func() { // marks all writes as replicated to every location
			f := w.fabric("_system")
			f.SetStable(f.Seen())
			f.SetWatermark(f.Seen().Newest())
		}
		stabilise()
		since := field(t, w.good(201, "POST", base+"/changes/ticket?collection=orders&since=now&consistency=stable", "", ann...), "since").Str() + "&consistency=stable"
		w.good(202, "PATCH", base+"/document/orders/a1", `{"owner":"bob"}`)
		w.good(202, "PATCH", base+"/document/orders/a1", `{"sum":11}`)
		w.good(202, "PATCH", base+"/document/orders/a2", `{"sum":21}`)
		w.good(202, "DELETE", base+"/document/orders/b1", "")
		w.good(202, "DELETE", base+"/document/orders/a2", "")
		w.good(202, "POST", base+"/document/orders", `{"_key":"end","owner":"ann"}`)
		stabilise()
		changes, text := w.orderFeed(since, `"key":"end"`, ann)
		if want := []string{"remove a1", "remove a2", "write end"}; !slices.Equal(changes, want) || strings.Contains(text, "bob") {
			t.Errorf("got %q, want %q: %s", changes, want, text)
		}
	})
}

func TestStableRowFilteredFeedRefusesTokensOfOtherLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		ann := w.caller("ann", `{"collections":{"*":["read"]},"rows":{"orders":"d.owner == @user"}}`)
		for collection, status := range map[string]int{"orders": 410, "": 410, "products": 201} {
			path := base + "/changes/ticket?consistency=stable&collection=" + collection + "&since="
			token := field(t, w.good(201, "POST", path+"now", "", ann...), "since").Str()
			w.good(201, "POST", path+token, "", ann...)
			w.expectStatus(status, [][3]string{{"POST", path + strings.Replace(token, "~~", "~~2", 1), ""}}, ann...)
		}
	})
}
