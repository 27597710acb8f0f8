package http_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// A function's outgoing request that gets 404 becomes a fault (dead letter) without a retry.
func TestRefusedRequestIsAFault(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		var received atomic.Int32
		server := testnet.NewServer(t, http.HandlerFunc(func(answer http.ResponseWriter, _ *http.Request) {
			received.Add(1)
			answer.WriteHeader(http.StatusNotFound)
		}))
		defer server.Close()
		w.good(202, "POST", base+"/streams/orders", "")
		w.deploy("hook", `export default (event, db) => { db.request('`+server.URL+`', {body: event.value}) }`,
			`,"stream":"orders","hosts":["`+strings.TrimPrefix(server.URL, "http://")+`"]`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":17}]`)
		fault := w.awaitMessages("hook-faults", 1)[0]
		if !strings.Contains(fault, "answered with 404") || !strings.Contains(fault, `"body":"17"`) || received.Load() != 1 {
			t.Errorf("after %d requests the fault is %s", received.Load(), fault)
		}
	})
}

func TestSuggestedExport(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.deploy("fares", "// PRICE\nexport function price() {}\nconst a = () => 1\nexport { a as netPrice }")
		for name, want := range map[string]string{"FARES::PRICE": "fares::price?", "FARES::NETPRICE": "fares::netPrice?", "FARES::TAX": "mean the function fares?"} {
			if got := w.bad(400, 1540, "POST", base+"/cursor", `{"query":"RETURN `+name+`(1, 2)"}`).String(); !strings.Contains(got, want) {
				t.Errorf("%s: %s", name, got)
			}
		}
	})
}
