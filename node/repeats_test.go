package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const withdrawTen = `{"query":"FOR a IN accounts UPDATE a WITH {balance: a.balance - 10} IN accounts RETURN NEW"}`

// A query that has missed its durability is repeated as the error advises: during the cut, after it, and at another location.
func TestRepeatedQueryWritesOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd", `{"name":"accounts"}`)
		fra.expect(202, "", "POST", "document/accounts", `{"_key":"ann","balance":100}`)
		syncAndPartition(t, p)
		headers := []string{"Idempotency-Key", "withdrawal", "Selvedge-Durability", "2"}
		for range 2 {
			fra.expectTimeout(504, "committed and on disk here", "POST", "cursor", withdrawTen, headers...)
		}
		const other = `{"query":"FOR i IN [] INSERT {} INTO accounts"}` // both sides create the collection of results
		syd.expect(201, "", "POST", "cursor", other, "Idempotency-Key", "other")
		p.Network.HealAll()
		same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
		fra.expect(201, "", "POST", "cursor", other, "Idempotency-Key", "other")
		for _, location := range []caller{fra, syd} {
			stored, _ := fra.expect(200, "", "GET", "document/accounts/ann", "")
			location.expect(201, field(t, stored, "_rev"), "POST", "cursor", withdrawTen, headers...)
			location.expect(200, `"balance":90`, "GET", "document/accounts/ann", "")
		}
	})
}

func TestTimeoutAdvisesARepeatOnlyIfThatIsSafe(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, _ := startStrongShop(t, "fra,syd", `{"name":"accounts"}`)
		syncAndPartition(t, p)
		const insert = `{"query":"INSERT {} INTO accounts RETURN 1..60000"}`
		fra.expectTimeout(504, `"repeatable":false`, "POST", "cursor", insert, "Selvedge-Durability", "2")
		fra.expectTimeout(504, `"repeatable":false`, "POST", "document/accounts", `{}`, "Selvedge-Durability", "2")
		fra.expectTimeout(504, `"repeatable":true`, "PUT", "collection/accounts/metadata", `{"a":1}`, "Selvedge-Durability", "2")
		fra.expectTimeout(504, "written nothing", "POST", "cursor", `{"query":"RETURN 1"}`, "Selvedge-Consistency", "bounded=1ms")
		for range 2 { // the result is too large to keep, but the repeat must wait before it reports the commit
			if text := fra.expectTimeout(504, "committed and on disk here", "POST", "cursor", insert, "Selvedge-Durability", "2", "Idempotency-Key", "k"); !strings.Contains(text, `"repeatable":true`) {
				t.Error(text)
			}
		}
	})
}

func TestRepeatsAfterARestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		fra := caller{t, p.Node("fra")}
		fra.expect(200, "", "POST", "collection", `{"name":"accounts"}`)
		committed, open := fra.begin(`{}`), fra.begin(`{}`)
		fra.expect(202, "", "POST", "document/accounts", `{"_key":"ann","balance":100}`, inTransaction, committed)
		fra.expect(200, "committed", "PUT", "transaction/"+committed, "")
		fra.expect(201, `"balance":90`, "POST", "cursor", withdrawTen, "Idempotency-Key", "k")
		p.Restart("fra")
		fra = caller{t, p.Node("fra")}
		fra.expect(201, `"balance":90`, "POST", "cursor", withdrawTen, "Idempotency-Key", "k")
		fra.expect(200, "committed", "PUT", "transaction/"+committed, "")
		fra.expect(404, "", "PUT", "transaction/"+open, "")
	})
}

// Each item refers to the one before, and may need its unique value from another location.
func TestBulkKeepsReferencesInOrderAcrossLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		_, _, syd := startStrongShop(t, "fra,syd", `{"name":"staff","invariants":{"reference":{"boss":"staff"},"unique":[["mail"]]}}`)
		items := []string{`{"_key":"0","mail":0}`}
		for i := 1; i < 40; i++ {
			items = append(items, fmt.Sprintf(`{"_key":"%d","mail":%d,"boss":"%d"}`, i, i, i-1))
		}
		if text, _ := syd.expect(202, "", "POST", "document/staff", "["+strings.Join(items, ",")+"]", "Selvedge-Deadline", "1m"); strings.Contains(text, "error") {
			t.Error(text)
		}
	})
}

// regionsRepeats repeats writes for the region eu at an outsider and at both members.
func regionsRepeats(t *testing.T, p *testplanet.Planet) {
	f := routedFabric{createRegionFabric(p, "repeats", euAndUS("forward")...)}
	f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"region"}}`)
	f.expect(200, "", `fra POST /collection {"name":"likes","type":3,"placement":{"by":"_from"}}`)
	f.expect(202, "", `fra POST /graph {"name":"g","edgeDefinitions":[{"collection":"likes","from":["people"],"to":["people"]}]}`)
	f.expect(202, "", `fra POST /document/people {"_key":"ana","region":"eu","n":0}`)
	key := []string{"Idempotency-Key", "k"}
	for _, location := range []string{"nyc", "nyc", "fra", "lon"} {
		f.awaitReplication()
		f.expect(200, "", location+` PUT /collection/likes/truncate`, key...)
		f.expect(201, `"result":[1]`, location+` POST /cursor {"query":"FOR p IN people FILTER p.region == 'eu' UPDATE p WITH {n: p.n + 1} IN people RETURN NEW.n"}`, key...)
		f.expect(202, "", location+` POST /graph/g/edge/likes {"_from":"people/eu:ana","_to":"people/eu:ana"}`, key...)
	}
	f.awaitReplication()
	f.expect(200, `"count":1`, `fra GET /collection/likes/count`)
}

func TestRepeatedQueryOnShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		_, fra, _ := startStrongShop(t, "fra,syd", `{"name":"plain"}`)
		fra.expect(200, "", "POST", "collection", `{"name":"carts","placement":{"shardBy":"owner","shards":2}}`, "Selvedge-Deadline", "1m")
		fra.expect(202, "", "POST", "document/carts", `{"owner":"ann","n":0}`, "Selvedge-Deadline", "1m")
		const add = `{"query":"FOR c IN carts FILTER c.owner == 'ann' UPDATE c WITH {n: c.n + 1} IN carts RETURN NEW.n"}`
		for range 2 {
			fra.expect(201, `"result":[1]`, "POST", "cursor", add, "Idempotency-Key", "k")
		}
		fra.expect(201, `"result":[1]`, "POST", "cursor", `{"query":"FOR c IN carts RETURN c.n"}`)
	})
}
