package http_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// runViewScript sends lines of the form "STATUS METHOD PATH BODY => TEXT". The reply must contain the text or, after "!", lack it.
func runViewScript(w *world, script string, header ...string) {
	w.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		request, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		parts := append(strings.SplitN(request, " ", 4), "")
		want, absent := strings.CutPrefix(want, "!")
		if a := w.call(parts[1], base+parts[2], parts[3], header...); strconv.Itoa(a.status) != parts[0] || strings.Contains(a.body, want) == absent {
			w.t.Errorf("%s\ngot %d %s", strings.TrimSpace(line), a.status, a.body)
		}
	}
}

func newViewWorld(t *testing.T) *world {
	w := newWorld(t)
	runViewScript(w, `
		200 POST /collection {"name":"a"}
		200 POST /collection {"name":"b"}
		202 POST /document/a {"_key":"1","x":"red","e":[1,0]}
		202 POST /document/b {"_key":"2","x":"red"}
		201 POST /view {"name":"v","type":"search","links":{"a":{"fields":{"x":{}}},"b":{"includeAllFields":true}}}`)
	return w
}

const searchForRed = `POST /cursor {"query":"FOR d IN v SEARCH d.x == 'red' SORT d._key RETURN d._key"}`

func TestSearchIndexRoutes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newViewWorld(t)
		f, _ := w.first.Fabric("demo", "_system")
		coll, _ := f.Collection("a")
		runViewScript(w, `
		200 GET /index?collection=a => !inverted
		404 DELETE /index/a/`+coll.Indexes[0].Name+`
		404 GET /index/a/`+coll.Indexes[0].ID+`
		400 POST /view {"name":"w","type":"search-alias","indexes":[{"collection":"a","index":"`+coll.Indexes[0].Name+`"}]}
		400 POST /index?collection=a {"type":"inverted","fields":["x"],"name":"_link_1"}
		201 POST /index?collection=a {"type":"inverted","fields":["x ^3","y"],"name":"i"} => "fields":["x","y"]
		200 POST /index/inverted?collection=a {"fields":["x","y"],"options":{"fields":[{"name":"x","boost":3},"y"]}} => "name":"i"
		400 POST /index/inverted?collection=a {"fields":["z"],"options":{"fields":["x"]}} => differs
		400 POST /index/inverted?collection=a {"fields":["x"],"analyzer":"text","options":{"analyzer":"text_en"}} => options.analyzer
		400 POST /index/inverted?collection=a {"fields":["x^much"]} => boost
		400 POST /index/inverted?collection=a {"fields":["*"]} => includeAllFields
		404 POST /index/inverted?collection=a {"fields":["x"],"analyzer":"none"} => 1202
		201 POST /index/inverted?collection=a {"includeAllFields":true} => "fields":[]
		400 POST /index/vector?collection=a {"fields":["e"],"params":{"metric":"l2","dimension":2},"unique":true}
		201 POST /view {"name":"near","type":"semantic_search","links":{"a":{"field":"e","size":2,"distanceType":"L2"}}}
		201 POST /cursor {"query":"RETURN LENGTH(SIMILAR('near', [1, 1], 5))"} => "result":[1]
		201 POST /index/vector?collection=a {"fields":["e"],"params":{"metric":"l2","dimension":2}} => !_link_
		200 DELETE /view/near
		400 POST /document/a {"e":[1]} => dimension
		201 POST /view {"name":"w","type":"search-alias","indexes":[{"collection":"a","index":"i"}]}
		409 DELETE /index/a/i => the view
		200 PATCH /view/w/properties {"indexes":[{"collection":"a","index":"i","operation":"del"}]} => "indexes":[]
		200 DELETE /index/a/i`)
	})
}

func TestViewsFollowTheirCollections(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newViewWorld(t)
		runViewScript(w, `
		201 `+searchForRed+` => "result":["1","2"]
		200 GET /collection?excludeSystem=false => !_system.views
		404 POST /document/_system.views {}
		409 POST /collection {"name":"v"} => is a view
		409 POST /collection {"name":"v","materialized":"FOR d IN a RETURN d"} => is a view
		409 POST /streams/v => is a view
		409 PUT /view/v/rename {"name":"a"}
		400 POST /view {"name":"_v","type":"search"}
		404 GET /view/no%20such%00view => 1203
		404 GET /analyzer/no%20such%00analyzer => 1202
		200 POST /collection {"name":"own","isLocal":true}
		400 PATCH /view/v/properties {"links":{"own":{}}} => replicated
		404 PATCH /view/v/properties {"links":{"_users":{}}}
		400 PATCH /view/v/properties {"link":{}} => no property
		200 POST /collection {"name":"a.staged-1"}
		202 POST /document/a.staged-1 {"_key":"3","x":"red"}`)
		// The OpenAPI document hides this route. The next search shows its effect.
		w.sendUnchecked("PUT", base+"/collection/a.staged-1/rename", `{"name":"a","replace":true}`)
		runViewScript(w, `
		201 `+searchForRed+` => "result":["2","3"]
		200 POST /collection {"name":"m","materialized":"FOR d IN v SEARCH d.x == 'red' RETURN {x: d.x}"}
		409 DELETE /collection/b => materialized
		409 DELETE /view/v => materialized
		409 PUT /view/v/rename {"name":"w"} => materialized
		200 DELETE /collection/m
		200 DELETE /collection/b
		200 POST /collection {"name":"b"}
		202 POST /document/b {"_key":"4","x":"red"}
		201 `+searchForRed+` => "result":["3"]
		200 PATCH /view/v/properties {"links":{"a":null,"b":{"includeAllFields":true}}}
		201 `+searchForRed+` => "result":["4"]
		200 POST /search/collection/a?field=x
		400 POST /search {"collection":"a","search":"REMOVE doc IN a"} => only reads
		200 PUT /view/v/rename {"name":"w"}
		404 `+searchForRed)
	})
}

func TestAnalyzersAreImmutable(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const csv = `POST /analyzer {"name":"csv","type":"delimiter","properties":{"delimiter":","}}`
		runViewScript(newViewWorld(t), `
		201 `+csv+`
		200 `+csv+`
		409 POST /analyzer {"name":"csv","type":"identity"}
		400 DELETE /analyzer/text_en
		200 PATCH /view/v/properties {"links":{"a":{"fields":{"x":{}},"analyzers":["_system::csv"]}}} => ["csv"]
		409 DELETE /analyzer/csv => a view of a
		200 DELETE /analyzer/csv?force=true
		409 POST /analyzer {"name":"csv","type":"identity"} => earlier definition
		200 DELETE /view/v
		201 POST /analyzer {"name":"csv","type":"identity"}`)
	})
}

func TestViewsNeedRightsToTheirCollections(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newViewWorld(t)
		runViewScript(w, `
		200 PUT /role/half {"fabric":["read"],"collections":{"b":[]}}
		200 PUT /role/keeper {"fabric":["read"],"collections":{"b":["admin"]}}
		200 PUT /role/masked {"fabric":["read"],"fields":{"a":{"hide":["x"]}}}`)
		for role, script := range map[string]string{
			"half": `200 GET /view => "result":[]
			200 GET /view?hiddenFor=a => "hidden":true
			200 GET /view?hiddenFor=b => "hidden":false
			200 GET /view?hiddenFor=none => "hidden":false
			404 GET /view/v
			404 GET /view/v/properties`,
			"keeper": `200 GET /view/v/properties
			403 DELETE /view/v
			403 PUT /view/v/properties {}
			403 POST /search/collection/b?field=x`,
			"masked": `200 GET /view/v
			403 GET /view/v/properties`,
		} {
			header := (&matrix{world: w}).newAccount(role)
			runViewScript(w, `200 PUT /user/`+role+`/roles ["`+role+`"]`)
			runViewScript(w, script, header...)
		}
	})
}
