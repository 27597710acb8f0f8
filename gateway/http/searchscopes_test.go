package http_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/searchcatalog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

const (
	dishLink   = `{"fields":{"text":{"analyzers":["text_en"]}}}`
	bestDishes = `FOR d IN dishes SEARCH MATCHES_TEXT(d, "piza") SORT BM25(d) DESC LIMIT 5 RETURN [d.n, BM25(d)]`
	nearDishes = `FOR d IN dishes SORT APPROX_NEAR_L2(d.v, [0, 0]) LIMIT 2 RETURN d.n`
	onMenu     = `FOR d IN menu SEARCH PHRASE(d.text, "pizza", "text_en") SORT BM25(d) DESC RETURN {n: d.n}`
	inShards   = `,"placement":{"shardBy":"_key","shards":2}`
)

// createMenu creates dishes and drinks, and the view menu of the dishes.
func (w *world) createMenu(placement string) {
	w.t.Helper()
	for _, name := range []string{"dishes", "drinks"} {
		w.good(200, "POST", base+"/collection", `{"name":"`+name+`"`+placement+`}`)
	}
	w.good(201, "POST", base+"/index?collection=dishes", `{"type":"inverted","fields":["text"],"analyzer":"text"}`)
	w.good(201, "POST", base+"/index?collection=dishes", `{"type":"vector","fields":["v"],"params":{"metric":"l2","dimension":2}}`)
	w.good(201, "POST", base+"/view", `{"name":"menu","type":"arangosearch","links":{"dishes":`+dishLink+`}}`)
	for n, text := range []string{"pizza", "a cold pizza", "pasta", "salad", "soup", "a cutter for a pizza"} {
		w.good(202, "POST", base+"/document/dishes", fmt.Sprintf(`{"_key":"k%d","n":%[1]d,"v":[%[1]d,1],"text":%q,"in":%q}`, n, text, []string{"eu", "us"}[n%2]))
	}
}

func TestFollowerAnswersSearches(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.createMenu("")
		w.expectQueryAt(followerC, `"result":[[0,`, bestDishes, "")
		w.expectQueryAt(followerC, `"result":[0,1]`, nearDishes, "")
		w.expectQueryAt(followerC, `"result":[{"n":0},{"n":1},{"n":5}]`, onMenu, "")
		w.good(202, "DELETE", base+"/document/dishes/k0", "")
		if err := w.fabric(w.shop).MergeSearch(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.expectQueryAt(followerC, `"result":[1,2]`, nearDishes, "")
		w.expectQueryAt(followerC, `"result":[{"n":1},{"n":5}]`, onMenu, "")
		w.good(200, "PUT", base+"/view/menu/properties", `{"links":{"drinks":`+dishLink+`}}`)
		w.expectQueryAt(followerC, `"result":[]`, onMenu, "")
	})
}

func TestSearchesOfRemoteShardsEqualThoseOfOneCollection(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		plain, sharded := newWorld(t), newRegionWorld(t)
		var answers [2][]string
		for i, w := range []*world{plain, sharded.world} {
			w.createMenu([]string{"", inShards}[i])
			restricted := w.caller("ann", `{"rows":{"dishes":"d.n > 0"}}`)
			w.good(200, "PUT", base+"/role/few", `{"rows":{"dishes":"d.n > 0"}}`)
			w.deploy("find", fmt.Sprintf(`export default (_, db) => [db.query(%q), db.query(%q)]`, bestDishes, nearDishes), `,"roles":["few"]`)
			if w != plain {
				w.use(sharded.outsider)
			}
			for _, header := range [][]string{nil, restricted, {transactionHeader, w.openTransaction()}} {
				answers[i] = append(answers[i], w.rowsOf(bestDishes, header...), w.rowsOf(nearDishes, header...), w.rowsOf(onMenu, header...))
			}
			answers[i] = append(answers[i], w.good(200, "POST", base+"/functions/find/call", `{}`).String())
		}
		if got, want := strings.Join(answers[1], "\n"), strings.Join(answers[0], "\n"); got != want || answers[0][0] == answers[0][3] {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

func TestScoresAcrossRegionsNeedForward(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu(`,"placement":{"by":"in"}`)
		all := w.rowsOf(bestDishes)
		w.setPolicy("us", region.Refuse)
		for _, header := range [][]string{nil, {transactionHeader, w.openTransaction()}} {
			if got := w.call("POST", base+"/cursor", fmt.Sprintf(`{"query":%q}`, bestDishes), header...); !strings.Contains(got.body, "may not leave it: name one region") {
				t.Errorf("%q: %s", header, got.body)
			}
		}
		if own := w.rowsOf(bestDishes, euRegionHeader...); !strings.HasPrefix(own, "[[0,") || strings.HasPrefix(all, strings.TrimSuffix(own, "]")) {
			t.Errorf("eu alone has %s, and all regions have %s", own, all)
		}
	})
}

func TestLiveAndMaterializedSearchesFollowTheirView(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for placement, w := range map[string]*world{"": newWorld(t), inShards: newRegionWorld(t).world} {
			w.createMenu(placement)
			w.good(202, "POST", base+"/document/drinks", `{"n":9,"text":"pizza water"}`)
			const scores = `FOR d IN menu SEARCH PHRASE(d.text, "pizza", "text_en") FILTER d._key == "k1" RETURN {score: BM25(d)}`
			w.materialize("scores", scores)
			if because := field(t, w.good(200, "GET", base+"/collection/scores/properties", ""), "upkeep.because").Str(); !strings.Contains(because, "searches") {
				t.Errorf("because %q", because)
			}
			feed, _ := openLiveQuery(t, w.listen(), rootKey, "query="+url.QueryEscape(scores))
			rows, before := liveRows{}, ""
			for _, change := range [][3]string{
				{"GET", "/view/menu"}, {"DELETE", "/document/dishes/k2"}, {"DELETE", "/document/dishes/k3"}, {"DELETE", "/document/dishes/k4"},
				{"PATCH", "/view/menu/properties", `{"links":{"drinks":` + dishLink + `}}`}, {"POST", "/document/drinks", `{"text":"tea"}`},
			} {
				reply := w.call(change[0], base+change[1], change[2])
				want := w.rowsOf(scores)
				if want == before {
					t.Fatalf("%s has changed no score: %s", change, reply.body)
				}
				for before = want; fmt.Sprintf("%s", rows) != want; {
					_, message := event(t, feed)
					rows.apply(t, message)
				}
				for polls := 0; w.rowsOf(`FOR s IN scores RETURN {score: s.score}`) != want; polls++ {
					if env.Sleep(t.Context(), env.RealClock(), 10*time.Millisecond) != nil || polls == 6000 {
						t.Fatalf("the materialized query has missed %s", change)
					}
				}
			}
		}
	})
}

func TestLiveAndMaterializedSearchesFollowReplacements(t *testing.T) {
	t.Parallel()
	const (
		inRegions = `,"placement":{"by":"in"}`
		inverted  = `{"name":"own","type":"inverted","fields":[%q],"analyzer":"text"}`
		vector    = `{"name":"own","type":"vector","fields":[%q],"params":{"metric":"l2","dimension":2}}`
		analyzer  = `{"name":"own","type":"delimiter","properties":{"delimiter":%q}}`
		matches   = `RETURN {n: LENGTH(FOR d IN dishes SEARCH MATCHES_TEXT(d, "pizza") RETURN 1)}`
	)
	for name, c := range map[string]struct{ placement, definition, first, second, query string }{
		"inverted": {"", inverted, "in", "text", matches},
		"shards":   {inShards, inverted, "in", "text", matches},
		"vector":   {"", vector, "none", "v", `RETURN {n: LENGTH(SIMILAR("dishes", [0, 0], 5))}`},
		"analyzer": {inRegions, analyzer, ",", " ", `FOR d IN dishes RETURN {n: LENGTH(TOKENS(d.text, "own"))}`},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				var w *world
				if c.placement == "" {
					w = newWorld(t)
				} else {
					w = newRegionWorld(t).world
				}
				create, drop, header := "/index?collection=dishes", "/index/dishes/own", []string(nil)
				if c.definition == analyzer {
					create, drop, header = "/analyzer", "/analyzer/own", euRegionHeader
				}
				w.good(200, "POST", base+"/collection", `{"name":"dishes"`+c.placement+`}`)
				w.good(202, "POST", base+"/document/dishes", `{"text":"a cold pizza","v":[1,1],"in":"eu"}`)
				w.good(201, "POST", base+create, fmt.Sprintf(c.definition, c.first))
				if c.placement == "" {
					w.materialize("found", c.query)
				}
				feed, _ := openLiveQuery(t, w.listen(), rootKey, "query="+url.QueryEscape(c.query), header...)
				rows := liveRows{}
				await := func() string {
					want := w.rowsOf(c.query)
					for fmt.Sprintf("%s", rows) != want {
						_, message := event(t, feed)
						rows.apply(t, message)
					}
					for polls := 0; c.placement == "" && w.rowsOf(`FOR f IN found RETURN {n: f.n}`) != want; polls++ {
						if env.Sleep(t.Context(), env.RealClock(), 10*time.Millisecond) != nil || polls == 6000 {
							t.Fatalf("the materialized query lacks %s", want)
						}
					}
					return want
				}
				for _, setting := range []string{c.second, c.first, c.second} { // a query may run again by itself soon after it opens
					before := await()
					w.good(200, "DELETE", base+drop, "")
					w.good(201, "POST", base+create, fmt.Sprintf(c.definition, setting))
					if await() == before {
						t.Fatalf("%q has not changed the result %s", setting, before)
					}
				}
			})
		})
	}
}

func TestEachRegionExpandsTyposOnEveryRoute(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu(`,"placement":{"by":"in"}`)
		w.good(200, "PATCH", base+"/view/menu/properties", `{"links":{"drinks":`+dishLink+`}}`)
		w.good(202, "POST", base+"/document/drinks", `{"n":9,"text":"pizzo","in":"eu"}`)
		const nearest = `FOR d IN menu SEARCH ANALYZER(LEVENSHTEIN_MATCH(d.text, "pizzo", 1, true, 1), "text_en") SORT d.n RETURN d.n`
		for policy, want := range map[region.Policy]string{region.Forward: "[9]", region.Refuse: "[1,5,9]"} {
			w.setPolicy("us", policy)
			for _, header := range [][]string{nil, {transactionHeader, w.openTransaction()}} {
				for _, text := range []string{nearest, `FOR d IN menu SEARCH MATCHES_TEXT(d, "pizzo") SORT d.n RETURN d.n`} {
					if got := w.rowsOf(text, header...); got != want {
						t.Errorf("%v %q, %s: got %s, want %s", policy, header, text, got, want)
					}
				}
			}
		}
		expectParts(t, w.call("POST", base+"/cursor", `{"query":"FOR d IN drinks SEARCH d.n == 1 RETURN d"}`).body, "1571", `"no search index: `)
		expectParts(t, w.call("POST", base+"/cursor", `{"query":"RETURN FULLTEXT(drinks, 'text', 'a')"}`, euRegionHeader...).body, "1571", `"no fulltext index`)
	})
}

// The shards get the new index only with the next call, and must then build it.
func TestLiveSearchAwaitsLateIndexesOfRemoteShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.createMenu(inShards)
		w.use(w.outsider)
		f := w.fabric("_system")
		catalog := api.SearchCatalog(w.server.Service(), &api.Call{Tenant: "demo", FabricName: "_system", Fabric: f})
		feed, _ := openLiveQuery(t, w.listen(), rootKey, "query="+url.QueryEscape(`FOR d IN dishes SEARCH d.text == "pizza" COLLECT WITH COUNT INTO n RETURN {n}`))
		rows := liveRows{}
		await := func(want string, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			for fmt.Sprintf("%s", rows) != want {
				_, message := event(t, feed)
				rows.apply(t, message)
			}
		}
		coll, _ := f.Collection("dishes")
		original, _ := coll.IndexNamed("inverted_text")
		exact, err := searchcatalog.ParseIndex("inverted", value.Lazy([]byte(`{"fields":["text"]}`)), catalog.Resolver(t.Context()))
		await(`[{"n":3}]`, err)
		exact.Name = "_link_exact"
		await(`[{"n":3}]`, f.SchemaUpdate(t.Context(), fabric.CreateIndex("dishes", exact, new(fabric.Index))))
		await(`[{"n":1}]`, f.SchemaUpdate(t.Context(), fabric.ReplaceSearchIndex("dishes", original.Name, exact.Name, original.Name)))
		await(`[{"n":3}]`, catalog.ReplaceIndex(t.Context(), "dishes", original.Name, original.IndexSpec))
	})
}

func TestTuningOptionsOfSearchAreKept(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		const indexes, vector = base + "/index?collection=c", `{"type":"vector","fields":["v"],"params":{"metric":"l2","dimension":2}`
		field(t, w.good(201, "POST", indexes, `{"type":"inverted","fields":["t"],"consolidationPolicy":{"type":"tier"}}`), "consolidationPolicy.type")
		w.good(201, "POST", indexes, vector+`,"storedValues":["t"]}`)
		if got := field(t, w.good(200, "POST", indexes, vector+"}"), "storedValues").String(); got != `["t"]` {
			t.Errorf("the equal index has the storedValues %s", got)
		}

		const order = `[{"asc":true,"field":"n"}]`
		w.good(201, "POST", base+"/view", `{"name":"v","type":"arangosearch","primarySort":`+order+`}`)
		for _, method := range []string{"PUT", "PATCH"} {
			reply := w.good(200, method, base+"/view/v/properties", `{"primarySort":[],"commitIntervalMsec":5}`)
			if field(t, reply, "primarySort").String() != order || field(t, reply, "commitIntervalMsec").String() != "5" {
				t.Errorf("%s gives %s", method, reply)
			}
		}
	})
}

func TestBadFulltextQueryIsNamed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(201, "POST", base+"/index?collection=c", `{"type":"fulltext","fields":["name"]}`)
		expectParts(t, w.bad(400, 10, "POST", base+"/cursor", `{"query":"RETURN FULLTEXT(c, 'name', 'pizza,')"}`).String(), "fulltext query")
	})
}
