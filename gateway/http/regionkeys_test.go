package http_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

// expectReply sends a request of the form "METHOD PATH BODY", and checks that the reply contains text.
func (w *regionWorld) expectReply(text, request string, header ...string) {
	w.t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	if got := w.sendUnchecked(parts[0], base+parts[1], parts[2], header...); !strings.Contains(got.Body.String(), text) {
		w.t.Errorf("%s: %d %s, want %s", request, got.Code, got.Body, text)
	}
}

// Keys in a region (geo-partition) have its name as a prefix. An overwrite that omits the prefix must still find the stored
// document, and obey the row rule for it.
func TestOverwriteWithoutRegionPrefixFindsStoredDocument(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		for i, placement := range []string{`{"by":"region"}`, `{"here":["eu"]}`, `{"shardBy":"_key","shards":2}`} {
			name := fmt.Sprint("people", i)
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`","placement":`+placement+`}`)
			key := field(t, w.good(202, "POST", base+"/document/"+name, `{"_key":"ana","region":"eu","owner":"ana"}`), "_key").Str()
			regionName, _ := region.OfKey(key)
			bob := append(w.caller(name, `{"fabric":["read","write"],"rows":{"`+name+`":"d.owner == 'bob'"}}`), region.Header, regionName)
			const doc = `{"_key":"ana","region":"eu","owner":"bob"}`
			query := `POST /cursor {"query":"INSERT @d INTO ` + name + ` OPTIONS {overwriteMode: '%s'}","bindVars":{"d":` + doc + `}}`
			overwrites := []string{"POST /document/" + name + "?overwrite=true " + doc, "POST /document/" + name + "?overwriteMode=update [" + doc + "]",
				`POST /batch/atomic {"operations":[{"op":"upsert","collection":"` + name + `","document":` + doc + `}]}`, fmt.Sprintf(query, "replace"), fmt.Sprintf(query, "update")}
			for _, request := range overwrites {
				w.expectReply(`"errorNum":1210`, request, bob...)
			}
			w.expectReply(`"owner":"ana"`, "POST /document/"+name+"?overwriteMode=ignore&returnNew=true "+doc)
			w.good(202, "DELETE", base+"/document/"+name+"/"+key, "")
			for range 2 { // bob inserts the document, and then replaces it
				w.expectReply(`"error":false`, fmt.Sprintf(query, "replace"), bob...)
			}
		}
	})
}

func TestKeysWorkWithoutShardPrefix(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.use(w.outsider) // a location that stores none of the regions
		w.good(200, "POST", base+"/kv/carts", `{"placement":{"shardBy":"_key","shards":2}}`)
		w.good(202, "PUT", base+"/kv/carts/value", `[{"_key":"a","value":1},{"_key":"user:b","value":2},{"_key":"c","value":3}]`)
		w.expectReply(`"value":1`, `GET /kv/carts/value/a`)
		w.expectReply(`"value":2`, `GET /kv/carts/value/user:b`)
		w.expectReply(`"value":2`, `POST /kv/carts/values ["a","user:b","none"]`)
		w.expectReply(`"value":3`, `PUT /document/carts?onlyget=true ["c"]`)
		w.expectReply(`"value":4`, `PATCH /document/carts/a?returnNew=true {"_key":"a","value":4}`)
		w.expectReply(`of2:a"`, `GET /why/carts/a`)
		w.expectReply(`of2:a"`, `DELETE /kv/carts/value/a`)
		w.expectReply(`of2:user:b"`, `DELETE /kv/carts/values ["user:b"]`)
		w.expectReply(`of2:c"`, `POST /batch/atomic {"operations":[{"op":"kvdelete","collection":"carts","key":"c"}]}`)
		w.expectReply(`"count":0`, `GET /kv/carts/count`)
	})
}

func TestPublicFunctionInARegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"visits","placement":{"here":["eu"]}}`)
		w.good(200, "PUT", base+"/role/guest", `{"collections":{"visits":["write"]}}`)
		w.deploy("visit", `export default (event, db) => db.insert('visits', {})`, `,"public":true,"roles":["guest"]`)
		call := func(want string, header ...string) {
			t.Helper()
			if got := w.sendUnchecked("POST", base+"/web/visit", "{}", append(header, "Authorization", "")...); !strings.Contains(got.Body.String(), want) {
				t.Errorf("%d %s, want %s", got.Code, got.Body, want)
			}
		}
		call(`"eu:`, euRegionHeader...)
		call(`"eu:`)
		w.use(w.outsider)
		call(`"eu:`, euRegionHeader...)
		w.setPolicy("eu", region.Aggregates)
		call("outside-region", euRegionHeader...)
		w.expectReply(`"count":3`, "GET /collection/visits/count")
	})
}

// fastClock gains an hour whenever it is read.
type fastClock struct {
	env.Clock
	hours atomic.Int64
}

func (c *fastClock) Monotonic() time.Duration { return time.Duration(c.hours.Add(1)) * time.Hour }

// A location that is still copying a fabric does not forward a request for a region whose policy forbids that.
func TestCopyingLocationRelaysNoRegionalRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t, copyingOutsider(locationroute.Config{Clock: &fastClock{Clock: env.RealClock()}}))
		w.use(w.outsider)
		w.setPolicy("eu", region.Refuse)
		w.expectReply("allows no forwarding", `POST /document/people {"region":"eu"}`)
	})
}

func TestRegionalRequestsReportCommonMistakes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"people","placement":{"by":"region"}}`)
		w.expectReply("differs in case", `POST /document/people [{"Region":"eu"}]`)
		w.expectReply(`"error":true`, `POST /document/people [1,[2],null]`)
		w.good(200, "POST", base+"/collection", `{"name":"products"}`)
		w.good(202, "POST", base+"/document/products", `{"_key":"pen"}`)
		w.expectReply(`"_key":"pen"`, "GET /document/products/pen", euRegionHeader...)
		w.expectReply("wrong-scope", "DELETE /document/products/pen", euRegionHeader...)
		w.expectReply("region-not-found", "GET /document/products/pen", region.Header, "mars")
	})
}
