package http_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

func TestUsage(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t, new(scriptedReports).atFra())
		got := w.good(200, "GET", "/_fabric/_system/_api/usage?span=day", "")
		if limits := field(t, got, "limits").String(); !strings.Contains(limits, `{"most":0,"name":"collections","unit":"collections","used":0}`) {
			t.Errorf("limits: %s", limits)
		}
		if total := field(t, got, "total").String(); total != `{"openStreams":5,"reads":5}` {
			t.Errorf("total: %s", total)
		}
		if steps := field(t, got, "figures").String(); steps != `{"openStreams":[null,5],"reads":[2,3]}` {
			t.Errorf("figures: %s", steps)
		}
		if tenant, _ := got.Get("tenant"); !value.Equal(tenant, value.String("demo")) {
			t.Errorf("tenant: %s", tenant)
		}
		w.bad(400, 10, "GET", "/_fabric/_system/_api/usage?span=century", "")
		w.bad(403, 11, "GET", "/_fabric/_system/_api/usage?tenant=demo", "", "Authorization", "apikey other.root.secret")
	})
}

func TestAFeedEndsAtTheLimitOfEgress(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { // virtual time keeps the daily egress counter from resetting
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"things"}`)
		w.good(202, "POST", base+"/document/things", `{"_key":"first"}`)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		hr := httptest.NewRequestWithContext(ctx, http.MethodGet, "http://localhost"+base+"/changes?since=start", nil)
		hr.Header.Set("Authorization", "apikey "+rootKey)
		var once sync.Once
		feed := &cancelingRecorder{ResponseRecorder: httptest.NewRecorder(), text: []byte(`"first"`), cancel: func() {
			once.Do(func() { // while the feed is open
				w.good(202, "POST", base+"/document/things", `{"_key":"later"}`)
				w.most.Store(&api.TenantLimits{EgressPerDay: 1}) // sets the limits of every tenant
			})
		}}
		w.server.ServeHTTP(feed, hr)
		if text := feed.Body.String(); ctx.Err() != nil || strings.Contains(text, "later") || !strings.Contains(text, "30046") {
			t.Errorf("%v, %s", ctx.Err(), text)
		}
	})
}

func TestLimitsOfTenants(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { // virtual time keeps the per-minute request counter from resetting
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"things"}`)
		w.good(202, "POST", base+"/document/things", `{"_key":"a","text":"some text"}`)
		w.server.Service().MeasureTenants()
		w.most.Store(&api.TenantLimits{StoredBytes: 10})
		w.bad(429, 30046, "POST", base+"/document/things", `{}`)
		w.bad(429, 30046, "POST", base+"/cursor", `{"query":"INSERT {} INTO things"}`)
		w.good(200, "GET", base+"/document/things/a", "")
		w.good(201, "POST", base+"/cursor", `{"query":"FOR d IN things REMOVE d IN things"}`)
		w.most.Store(&api.TenantLimits{RequestsPerMinute: 1})
		reply := w.call("GET", base+"/document/things/a", "")
		if after, err := strconv.Atoi(reply.header.Get("Retry-After")); reply.status != 429 || err != nil || after < 1 || after > 60 {
			t.Errorf("%d, Retry-After: %s", reply.status, reply.header.Get("Retry-After"))
		}
	})
}

func TestStateTablesCountAsStoredBytes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"things"}`)
		f, _ := w.first.Fabric("demo", "_system")
		changes := state.Changes{Cells: []state.Cell{{Key: []byte("k"), Value: make([]byte, 9999)}}, Bytes: 10_000}
		if _, err := f.Commit(t.Context(), fabric.Transaction{Cells: []fabric.CellsWrite{{Table: fabric.LocalTable("t"), Changes: changes}}}); err != nil {
			t.Fatal(err)
		}
		w.server.Service().MeasureTenants()
		w.most.Store(&api.TenantLimits{StoredBytes: 10_000})
		w.bad(429, 30046, "POST", base+"/document/things", `{}`)
	})
}

func TestAcknowledgeAtTheStorageLimit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		const mail = base + "/streams/s/subscriptions/mail"
		w.good(202, "POST", base+"/streams/s", "")
		w.good(200, "PUT", mail, `{}`)
		w.good(202, "POST", base+"/streams/s/publish", "1")
		w.server.Service().MeasureTenants()
		w.most.Store(&api.TenantLimits{StoredBytes: 10})
		w.bad(429, 30046, "POST", base+"/streams/s/publish", "2")
		got := w.good(200, "POST", mail+"/pull?wait=20", "")
		w.good(200, "POST", mail+"/ack", `{"lease":"`+field(t, got, "lease").Str()+`","ids":["`+pluck(t, field(t, got, "result"), "id")[0]+`"]}`)
	})
}
