package http

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/forwarding"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// shows checks a part of the reply to "METHOD PATH BODY".
func (w *regionWorld) shows(text, request string, header ...string) {
	w.t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	if got := w.quiet(parts[0], base+parts[1], parts[2], header...); !strings.Contains(got.Body.String(), text) {
		w.t.Errorf("%s: %d %s, want %s", request, got.Code, got.Body, text)
	}
}

func TestKeysWithoutTheirRegionMeetTheStoredDocument(t *testing.T) {
	t.Parallel()
	w := newRegionWorld(t)
	for i, placement := range []string{`{"by":"region"}`, `{"here":["eu"]}`, `{"shardBy":"_key","shards":2}`} {
		name := fmt.Sprint("people", i)
		w.good(200, "POST", base+"/collection", `{"name":"`+name+`","placement":`+placement+`}`)
		key := field(t, w.good(202, "POST", base+"/document/"+name, `{"_key":"ana","region":"eu","owner":"ana"}`), "_key").Str()
		in, _ := region.OfKey(key)
		bob := append(w.caller(name, `{"fabric":["read","write"],"rows":{"`+name+`":"d.owner == 'bob'"}}`), region.Header, in)
		const doc = `{"_key":"ana","region":"eu","owner":"bob"}`
		query := `POST /cursor {"query":"INSERT @d INTO ` + name + ` OPTIONS {overwriteMode: '%s'}","bindVars":{"d":` + doc + `}}`
		overwrites := []string{"POST /document/" + name + "?overwrite=true " + doc, "POST /document/" + name + "?overwriteMode=update [" + doc + "]",
			`POST /batch/atomic {"operations":[{"op":"upsert","collection":"` + name + `","document":` + doc + `}]}`, fmt.Sprintf(query, "replace"), fmt.Sprintf(query, "update")}
		for _, request := range overwrites {
			w.shows(`"errorNum":1210`, request, bob...)
		}
		w.shows(`"owner":"ana"`, "POST /document/"+name+"?overwriteMode=ignore&returnNew=true "+doc)
		w.good(202, "DELETE", base+"/document/"+name+"/"+key, "")
		for range 2 { // creates, and then replaces its own
			w.shows(`"error":false`, fmt.Sprintf(query, "replace"), bob...)
		}
	}
}

func TestKeysNeedNoShard(t *testing.T) {
	t.Parallel()
	w := newRegionWorld(t)
	w.server = w.outsider
	w.good(200, "POST", base+"/kv/carts", `{"placement":{"shardBy":"_key","shards":2}}`)
	w.good(202, "PUT", base+"/kv/carts/value", `[{"_key":"a","value":1},{"_key":"user:b","value":2},{"_key":"c","value":3}]`)
	w.shows(`"value":1`, `GET /kv/carts/value/a`)
	w.shows(`"value":2`, `GET /kv/carts/value/user:b`)
	w.shows(`"value":2`, `POST /kv/carts/values ["a","user:b","none"]`)
	w.shows(`"value":3`, `PUT /document/carts?onlyget=true ["c"]`)
	w.shows(`"value":4`, `PATCH /document/carts/a?returnNew=true {"_key":"a","value":4}`)
	w.shows(`of2:a"`, `GET /why/carts/a`)
	w.shows(`of2:a"`, `DELETE /kv/carts/value/a`)
	w.shows(`of2:user:b"`, `DELETE /kv/carts/values ["user:b"]`)
	w.shows(`of2:c"`, `POST /batch/atomic {"operations":[{"op":"kvdelete","collection":"carts","key":"c"}]}`)
	w.shows(`"count":0`, `GET /kv/carts/count`)
}

func TestPublicFunctionInARegion(t *testing.T) {
	t.Parallel()
	w := newRegionWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"visits","placement":{"here":["eu"]}}`)
	w.good(200, "PUT", base+"/role/guest", `{"collections":{"visits":["write"]}}`)
	w.deploy("visit", `export default (event, db) => db.insert('visits', {})`, `,"public":true,"roles":["guest"]`)
	call := func(want string, header ...string) {
		t.Helper()
		if got := w.quiet("POST", base+"/web/visit", "{}", append(header, "Authorization", "")...); !strings.Contains(got.Body.String(), want) {
			t.Errorf("%d %s, want %s", got.Code, got.Body, want)
		}
	}
	call(`"eu:`, inEU...)
	call(`"error":true`)
	w.server = w.outsider
	call(`"eu:`, inEU...)
	w.policies.Store("eu", region.Aggregates)
	call("outside-region", inEU...)
	w.shows(`"count":2`, "GET /collection/visits/count")
}

// hurriedClock gains an hour whenever it is read.
type hurriedClock struct {
	env.Clock
	hours atomic.Int64
}

func (c *hurriedClock) Monotonic() time.Duration { return time.Duration(c.hours.Add(1)) * time.Hour }

func TestCopyingLocationRelaysNoRegionalRequest(t *testing.T) {
	t.Parallel()
	w := newRegionWorld(t)
	copying := forwarding.New(forwarding.Config{Clock: &hurriedClock{Clock: env.RealClock()}})
	w.config.Forwarders = func(_, _ string) *forwarding.Forwarder { return copying }
	w.server = w.start("tok")
	w.policies.Store("eu", region.Refuse)
	w.shows("allows no forwarding", `POST /document/people {"region":"eu"}`)
}

func TestFirstStepsInARegion(t *testing.T) {
	t.Parallel()
	w := newRegionWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"people","placement":{"by":"region"}}`)
	w.shows("differs in case", `POST /document/people [{"Region":"eu"}]`)
	w.shows(`"error":true`, `POST /document/people [1,[2],null]`)
	w.good(200, "POST", base+"/collection", `{"name":"products"}`)
	w.good(202, "POST", base+"/document/products", `{"_key":"pen"}`)
	w.shows(`"_key":"pen"`, "GET /document/products/pen", inEU...)
	w.shows("wrong-scope", "DELETE /document/products/pen", inEU...)
	w.shows("region-not-found", "GET /document/products/pen", region.Header, "mars")
}
