package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// materializeTotal inserts an order of 1, and creates a materialized query that sums the orders by country. A circuit (an
// incremental dataflow) keeps it up to date.
func materializeTotal(t *testing.T, n *node.Node, shop *fabric.Fabric) {
	t.Helper()
	makeCollection(t, shop, "orders")
	makeCollection(t, shop, "cities")
	write(t, shop, insert("cities", "Oslo", `{"country":"Norway"}`), orderOf(1))
	const query = "FOR o IN orders FOR c IN cities FILTER c._key == o.city COLLECT k = c.country AGGREGATE sum = SUM(o.sum) RETURN {_key: k, sum}"
	testplanet.Await(t, "a feature level with materialized queries", func() bool {
		status, _ := sendRequest(t, n, "apikey "+key, "POST", "/_fabric/shop/_api/collection", `{"name":"totals","materialized":"`+query+`"}`)
		return status == http.StatusOK
	})
}

func orderOf(sum int) fabric.Write {
	return insert("orders", fmt.Sprint(sum), fmt.Sprintf(`{"city":"Oslo","sum":%d}`, sum))
}

// awaitTotal waits until the materialized query is complete and incremental, and has the given sum.
func awaitTotal(t *testing.T, n *node.Node, sum int) {
	t.Helper()
	testplanet.Await(t, fmt.Sprint("the total ", sum), func() bool {
		_, row := sendRequest(t, n, "apikey "+key, "GET", "/_fabric/shop/_api/document/totals/Norway", "")
		_, info := sendRequest(t, n, "apikey "+key, "GET", "/_fabric/shop/_api/collection/totals/properties", "")
		return strings.Contains(row, fmt.Sprintf(`"sum":%d}`, sum)) && strings.Contains(info, `"incremental":true`) && strings.Contains(info, `"complete":true`)
	})
}

func TestCircuitsAfterARestore(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "syd")
		materializeTotal(t, p.Node("syd"), p.Fabric("syd", "shop"))
		awaitTotal(t, p.Node("syd"), 1)
		backup := backUp(p, "syd")
		shopRequest(p, "syd", "DELETE", "/document/orders/1", "")
		write(t, p.Fabric("syd", "shop"), orderOf(2))
		awaitTotal(t, p.Node("fra"), 2)

		// The circuit's state in the backup still includes order 1, whose deletion fra has already applied.
		restoreFrom(p, backup, "syd", false) // syd rejoins, and copies fra's data
		write(t, p.Fabric("fra", "shop"), orderOf(4))
		awaitTotal(t, p.Node("syd"), 2+4)

		p.Stop("fra")
		restoreFrom(p, backup, "syd", true) // syd continues from the backup, without fra
		write(t, p.Fabric("syd", "shop"), orderOf(8))
		awaitTotal(t, p.Node("syd"), 1+8)
	})
}

func TestCircuitsAfterAnEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.NewConnected(t, "fra", "syd")
		check := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		fra, syd := p.Node("fra"), p.Node("syd")
		check(fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop"}))
		fraShop, sydShop := p.Fabric("fra", "shop"), p.Fabric("syd", "shop")
		materializeTotal(t, fra, fraShop)
		awaitTotal(t, syd, 1)
		p.Cut("fra", "syd")
		write(t, sydShop, orderOf(2))
		awaitTotal(t, syd, 1+2)
		check(fra.Evict(p.Ctx(), "demo", "shop", "syd"))
		p.Await("syd is out", func() bool { return len(fraShop.Status().Members.Counted()) == 1 })
		write(t, fraShop, orderOf(4))
		awaitTotal(t, fra, 1+4)

		// When syd rejoins, it commits its unreplicated order again (salvage). The order counts once at both locations.
		p.Network.HealAll()
		p.Await("the fabric gone from syd", func() bool { _, err := syd.Fabric("demo", "shop"); return err != nil })
		check(fra.SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "syd"}, false))
		awaitTotal(t, fra, 1+2+4)
		awaitTotal(t, syd, 1+2+4)
	})
}
