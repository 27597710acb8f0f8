package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestSearchDefinitionsAcrossACut(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, fra, syd := startStrongShop(t, "fra,syd")
		for _, location := range []string{"fra", "syd"} {
			awaitLevel(t, p.Fabric(location, "shop"))
		}
		checkIndexSwaps(t, p, fra, syd)
		checkDropsAgainstNewUses(t, p, fra, syd)
	})
}

// awaitCount repeats a search until it finds count documents. Each earlier reply must contain a tolerated text.
func (c caller) awaitCount(count int, search string, tolerated ...string) {
	c.t.Helper()
	testplanet.Await(c.t, search, func() bool {
		got := c.exchange("POST", "cursor", countOfSearch(search))
		done := strings.Contains(got, fmt.Sprintf(`"result":[%d]`, count))
		ok := done
		for _, text := range tolerated {
			ok = ok || strings.Contains(got, text)
		}
		if !ok {
			c.t.Fatalf("%s: got %s, want %d documents", search, got, count)
		}
		return done
	})
}

// searchThroughSwap searches the field c by query and in a function, without a pause. Each reply must come from the old index, which
// lacks that field, or from the complete successor.
func (c caller) searchThroughSwap(count int) {
	var searches sync.WaitGroup
	for path, body := range map[string]string{"cursor": countOfSearch("notes SEARCH d.c == 'x'"), "functions/count/call": "{}"} {
		searches.Go(func() {
			for began := time.Now(); ; {
				got := c.exchange("POST", path, body)
				if strings.Contains(got, fmt.Sprintf("[%d]", count)) {
					return
				} else if !strings.Contains(got, "[0]") || time.Since(began) > time.Minute {
					c.t.Errorf("%s during the swap: %s", path, got)
					return
				}
			}
		})
	}
	searches.Wait()
}

func countOfSearch(search string) string {
	return `{"query":"RETURN LENGTH(FOR d IN ` + search + ` RETURN 1)"}`
}

func checkIndexSwaps(t *testing.T, p *testplanet.Planet, fra, syd caller) {
	apply := func(field string) {
		t.Helper()
		shop, err := client.New(client.Config{URL: fra.to.URL(), APIKey: key, Fabric: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		defer shop.CloseIdle()
		definition := fmt.Appendf(nil, `{"collections":{"notes":{"search":["a",%q]}},"views":{"shelf":{"links":{"notes":{"fields":{%[1]q:{}}}}}}}`, field)
		p.Await("the apply", func() bool { // a stalled location counts as unreachable for a moment
			_, err = client.Application{Client: shop}.Apply(p.Ctx(), client.ApplyRequest{Definition: definition})
			return client.StatusOf(err) != http.StatusServiceUnavailable
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	const documents, oldIndex = 2000, `"result":[0]`
	apply("b")
	fra.expect(200, "", "PUT", "functions/count", `{"code":"export default (event, db) => db.query('RETURN LENGTH(FOR d IN notes SEARCH d.c == \"x\" RETURN 1)')"}`)
	syncAndPartition(t, p)
	// syd gets the successor and the swap together, before it has indexed these documents.
	syd.expect(201, "", "POST", "cursor", fmt.Sprintf(`{"query":"FOR i IN 1..%d INSERT {a: 'x', c: 'x', e: 'x', f: 'x'} INTO notes"}`, documents))
	syd.awaitCount(documents, "notes SEARCH d.a == 'x'")
	apply("c")
	p.Network.HealAll()
	syd.searchThroughSwap(documents)
	syd.awaitCount(documents, "shelf SEARCH d.c == 'x'", oldIndex)

	syncAndPartition(t, p)
	apply("e")
	syd.expect(200, "", "DELETE", "index/notes/search", "") // only one side of a cut can apply
	syd.expect(201, "", "POST", "index?collection=notes", `{"type":"inverted","name":"search","fields":["f"]}`)
	syd.expect(200, "", "PUT", "view/shelf/properties", `{"links":{"notes":{"fields":{"f":{}}}}}`)
	p.Network.HealAll()
	same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	for _, c := range []caller{fra, syd} {
		c.awaitCount(documents, "notes SEARCH d.f == 'x'")
		c.awaitCount(documents, "shelf SEARCH d.f == 'x'")
	}
}

func checkDropsAgainstNewUses(t *testing.T, p *testplanet.Planet, fra, syd caller) {
	const index = `{"type":"inverted","name":"own","fields":["tags"]}`
	createAnalyzer := func(name, delimiter string) {
		fra.expect(201, "", "POST", "analyzer", fmt.Sprintf(`{"name":%q,"type":"delimiter","properties":{"delimiter":%q}}`, name, delimiter))
	}
	createView := func(c caller, name, analyzer string) {
		c.expect(201, "", "POST", "view", fmt.Sprintf(`{"name":%q,"type":"search","links":{"songs":{"fields":{"tags":{"analyzers":[%q]}}}}}`, name, analyzer))
	}
	byFirstToken := func(name string) string {
		return fmt.Sprintf("%s SEARCH ANALYZER(d.tags == TOKENS('a,b', '%[1]s')[0], '%[1]s')", name)
	}
	fra.expect(200, "", "POST", "collection", `{"name":"songs"}`)
	fra.expect(202, "", "POST", "document/songs", `{"tags":"a,b"}`)
	fra.expect(201, "", "POST", "index?collection=songs", index)
	createAnalyzer("dropped", ",")
	createAnalyzer("redefined", ",")
	fra.expect(200, "", "POST", "collection", `{"name":"checked","invariants":{"check":["LENGTH(TOKENS(tags, analyzer)) < 2"]}}`)
	fra.expect(409, "only built-in analyzers", "POST", "document/checked", `{"tags":"a,b","analyzer":"dropped"}`)
	createView(fra, "first", "identity")
	syncAndPartition(t, p)
	for _, path := range []string{"view/first", "index/songs/own", "analyzer/dropped", "analyzer/redefined"} {
		fra.expect(200, "", "DELETE", path, "")
	}
	createAnalyzer("redefined", ";")
	createView(syd, "second", "identity")
	createView(syd, "dropped", "dropped")
	createView(syd, "redefined", "redefined")
	syd.expect(201, "", "POST", "view", `{"name":"alias","type":"search-alias","indexes":[{"collection":"songs","index":"own"}]}`)
	advice := map[string]string{"alias": "create that index again", byFirstToken("dropped"): "if it was dropped, create it again",
		byFirstToken("redefined"): "set the links of the view again"}
	for search := range advice {
		syd.awaitCount(1, search) // which also caches the plan
	}
	p.Network.HealAll()
	same(t, p.Fabric("fra", "shop"), p.Fabric("syd", "shop"))
	for _, c := range []caller{fra, syd} {
		c.awaitCount(1, "second SEARCH d.tags == 'a,b'")
		c.awaitCount(1, "dropped SEARCH PHRASE(d.tags, 'a,b', 'dropped')")
		c.awaitCount(1, "redefined SEARCH PHRASE(d.tags, 'a,b', 'redefined')")
		for search, want := range advice {
			c.expect(400, want, "POST", "cursor", countOfSearch(search))
		}
	}
	fra.expect(201, "", "POST", "index?collection=songs", index)
	createAnalyzer("dropped", ",")
	fra.expect(200, "", "PATCH", "view/redefined/properties", `{}`)
	for search, stale := range advice {
		fra.awaitCount(1, search)
		syd.awaitCount(1, search, stale)
	}
}
