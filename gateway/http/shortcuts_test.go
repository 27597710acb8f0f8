package http

import (
	"reflect"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// The fast path decodePlainQuery either declines a request or agrees with decodeQuery.
func TestQueryDecodingFastPathMatchesFullDecoder(t *testing.T) {
	t.Parallel()
	for members, plain := range map[string]bool{
		``: true, `,"bindVars":{"k":1}`: true, `,"batchSize":7,"options":{}`: true,
		`,"bindVars":3`: false, `,"batchSize":0`: false, `,"batchSize":1.5`: false, `,"batchSize":3000000000`: false,
		`,"count":true`: false, `,"ttl":3`: false, `,"options":{"stream":true}`: false, `,"options":[]`: false,
	} {
		body, err := value.Parse([]byte(`{"query":"RETURN 1"`+members+`}`), value.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		want, _, err := decodeQuery(body)
		if got, ok := decodePlainQuery(body); ok != plain || ok && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("%s: %+v, %v; want %+v, %v", body, got, ok, want, err)
		}
	}
}

func TestResponseTimeHasThreeDecimals(t *testing.T) {
	t.Parallel()
	for d, want := range map[time.Duration]string{0: "0.000", 7999: "0.007", 12_345_678: "12.345", time.Second: "1000.000"} {
		if got := string(appendMilliseconds(nil, d)); got != want {
			t.Errorf("%v is %s, want %s", d, got, want)
		}
	}
}

// The request object that opened a cursor goes back to the pool, while the query still has to check access to each collection that it reaches.
func TestStreamedQueryOutlivesItsRequest(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"late"}`)
		w.good(202, "POST", base+"/document/late", `{"_key":"4000","n":7}`)
		batch := w.good(201, "POST", base+"/cursor",
			`{"query":"FOR i IN 1..4000 RETURN DOCUMENT(CONCAT(i < 4000 ? 'none/' : 'late/', i)).n","batchSize":1000,"stream":true}`)
		for field(t, batch, "hasMore").Bool() {
			w.server.pool.Get() // the next batch must not get the same request by chance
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
		w.unmet.Store(sydUnreachable) // makes every wait for replication fail
		for range 2 {
			w.bad(504, 30004, "POST", second, "")
		}
		w.unmet.Store(nil)
		w.good(200, "POST", second, "")
	})
}
