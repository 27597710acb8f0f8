package http_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The request object that opened a cursor goes back to the pool, while the query still has to check access to each collection that it reaches.
func TestStreamedQueryOutlivesItsRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"late"}`)
		w.good(202, "POST", base+"/document/late", `{"_key":"4000","n":7}`)
		batch := w.good(201, "POST", base+"/cursor",
			`{"query":"FOR i IN 1..4000 RETURN DOCUMENT(CONCAT(i < 4000 ? 'none/' : 'late/', i)).n","batchSize":1000,"stream":true}`)
		for field(t, batch, "hasMore").Bool() {
			w.server.DiscardPooledRequest() // the next batch must not get the same request by chance
			batch = w.good(200, "PUT", base+"/cursor/"+field(t, batch, "id").Str(), "")
			if rows := field(t, batch, "result").Items(); len(rows) > 0 && rows[len(rows)-1].String() == "7" {
				return
			}
		}
		t.Error("the last row is missing")
	})
}

// A read of a collection with "stable" consistency waits until every location has the data. The query first reaches such a
// collection in its second batch. If the wait fails, a retry of that batch must wait again.
func TestRepeatedBatchWaitsForLateStableRead(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"late","consistency":"stable"}`)
		w.good(202, "POST", base+"/document/late", `{"_key":"8000","n":7}`)
		first := w.good(201, "POST", base+"/cursor",
			`{"query":"FOR i IN 1..8000 RETURN DOCUMENT(CONCAT(i < 8000 ? 'none/' : 'late/', i)).n","batchSize":4000,"stream":true,"allowRetry":true}`)
		second := base + "/cursor/" + field(t, first, "id").Str() + "/2"
		heal := w.loseSyd()
		w.good(200, "POST", base+"/collection", `{"name":"unstable"}`)
		for range 2 {
			w.bad(504, 30004, "POST", second, "", deadlineHeader, "1s")
		}
		heal()
		w.good(200, "POST", second, "")
	})
}
