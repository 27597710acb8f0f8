package http_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// callWithStalledDisk sends a request while syncs hang, so that its deadline passes with its writes in flight.
func (w *world) callWithStalledDisk(method, path, body, idempotencyKey string) answer {
	w.t.Helper()
	resume := sync.OnceFunc(w.disk.stall())
	defer resume()
	return w.call(method, path, body, "Idempotency-Key", idempotencyKey, "Selvedge-Deadline", "100ms")
}

// stalledInsert starts an insert, and returns when it is applied. It is not durable until resume is called.
func (w *world) stalledInsert(write *sync.WaitGroup, collection, key string) (resume func()) {
	w.t.Helper()
	w.good(200, "GET", base+"/audit?limit=1", "") // flushes the audit log, whose commits could stall first and keep the insert out
	resume = sync.OnceFunc(w.disk.stall())
	write.Go(func() { w.call("POST", base+"/document/"+collection, `{"_key":"`+key+`"}`) })
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		v := w.fabric("_system").View()
		_, found, err := v.Get(collection, key)
		if _ = v.Close(); found {
			return resume
		}
		if err != nil || time.Since(began) > time.Minute {
			resume()
			w.t.Fatalf("the insert is not applied: %v", err)
		}
	}
}

func (w *world) expectCount(collection, want string) {
	w.t.Helper()
	if n := field(w.t, w.good(200, "GET", base+"/collection/"+collection+"/count", ""), "count").Digits(); n != want {
		w.t.Errorf("%s has %s documents, want %s", collection, n, want)
	}
}

// A request that timed out may have been committed. On every bulk route, a retry with the same idempotency key reports the
// outcome and writes nothing twice.
func TestBulkRetryAfterTimeoutWritesOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) { // a deadline passes only when the call waits for the disk
		w := newWorld(t)
		for _, c := range []string{"many", "all", "lines", "data"} {
			w.good(200, "POST", base+"/collection", `{"name":"`+c+`"}`)
		}
		w.good(200, "POST", base+"/kv/pairs", "")
		w.good(200, "POST", base+"/collection", `{"name":"one"}`)
		for _, test := range []struct {
			method, path, body   string
			status               int    // at the deadline
			wantFirst, wantRetry string // parts of the answers
			collection, count    string
		}{
			{"POST", "/document/many", `[{"n":1},{"n":2},{"n":3}]`, 202, `"errorNum":30004`, `"_key"`, "many", "3"},
			{"POST", "/document/all?transaction=all", `[{"n":1},{"n":2}]`, 504, `"errorNum":30004`, `"_key"`, "all", "2"},
			{"POST", "/document/one", `{"n":1}`, 504, `"errorNum":30004`, `"_key"`, "one", "1"},
			{"PUT", "/kv/pairs/value", `[{"_key":"a","value":1},{"_key":"b","value":2},{"_key":"c"}]`, 504, `"result":[{"error":true,"errorNum":30004`, `"_key":"b"`, "pairs", "2"},
			{"POST", "/import?collection=lines", "{\"n\":1}\nno\n{\"n\":2}", 201, `"undecided":2`, `"created":2,"empty":0,"error":false,"errors":1,`, "lines", "2"},
			{"POST", "/import/data", `{"data":[{"n":1},7,{"n":2}]}`, 200, `"undecided":2`, `"created":2,"errors":1,`, "data", "2"},
		} {
			late := w.callWithStalledDisk(test.method, base+test.path, test.body, test.path)
			if late.status != test.status || !strings.Contains(late.body, test.wantFirst) {
				t.Errorf("%s at the deadline: %d %s", test.path, late.status, late.body)
			}
			for range 2 {
				again := w.call(test.method, base+test.path, test.body, "Idempotency-Key", test.path)
				if again.status >= 300 || !strings.Contains(again.body, test.wantRetry) || strings.Contains(again.body, "undecided") || strings.Contains(again.body, "30004") {
					t.Errorf("%s again: %d %s", test.path, again.status, again.body)
				}
			}
			w.expectCount(test.collection, test.count)
		}
	})
}

// A request whose items all fail gets an error status, and the reply also lists the error of each item.
func TestKeyValuesThatAllFailed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/kv/k", "")
		for body, want := range map[string][2]int64{
			`[{"_key":"1"},{"_key":"2"},{"_key":"3"}]`: {400, 10},
			`{"_key":"1"}`: {400, 10},
			`[{"_key":"a b","value":1},{"_key":"1"}]`: {400, 1221},
			`[{"value":1}]`: {400, 1221},
			`[7]`:           {400, 1227},
			`[{"_key":"a","value":1,"expireAt":"tomorrow"}]`: {400, 10},
		} {
			v := w.bad(int(want[0]), want[1], "PUT", base+"/kv/k/value", body)
			if items := field(t, v, "result").Items(); len(items) != max(1, strings.Count(body, "},")+1) || field(t, items[0], "errorNum").Digits() != field(t, v, "errorNum").Digits() {
				t.Errorf("%s: %s", body, v)
			}
		}
		w.good(202, "PUT", base+"/kv/k/value", `[]`)
		a := w.call("PUT", base+"/kv/k/value", `[{"_key":"1"},{"_key":"2","value":null}]`)
		if a.status != 202 || !strings.HasPrefix(a.body, `[{"error":true,"errorNum":10,`) || a.header.Get("X-C8-Error-Codes") != `{"10":1}` {
			t.Errorf("one of two: %d %v %s", a.status, a.header, a.body)
		}
	})
}

// Each bulk route counts its failed items by error code in the header X-C8-Error-Codes.
func TestErrorCodesOfBulkCalls(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(200, "POST", base+"/kv/k", "")
		w.good(202, "POST", base+"/document/c", `{"_key":"a"}`)
		for _, test := range [][4]string{
			{"POST", "/document/c", `[{"_key":"a"},{"_key":"a"}]`, `{"1210":2}`},
			{"POST", "/document/c?silent=true", `[{"_key":"a"},{"_key":"b"}]`, `{"1210":1}`},
			{"PATCH", "/document/c", `[{"_key":"x"}]`, `{"1202":1}`},
			{"PUT", "/document/c", `[{"_key":"x"},{}]`, `{"1202":1,"1221":1}`},
			{"DELETE", "/document/c", `["x","y"]`, `{"1202":2}`},
			{"DELETE", "/kv/k/values", `["x"]`, `{"101000":1}`},
			{"PUT", "/kv/k/value", `[{"_key":"a"}]`, `{"10":1}`},
			{"POST", "/import?collection=c", "{\"_key\":\"a\"}\nno\n7\n", `{"1227":1,"1210":1,"600":1}`},
			{"POST", "/import/c", `{"data":[{"_key":"a"}]}`, `{"1210":1}`},
			{"POST", "/restql/import", `{"queries":[{"name":"w","value":"RETURN 1"},{"name":"v","value":"RETURN"}]}`, `{"1501":1}`},
			{"POST", "/import/c", `{"data":[{"_key":"fine"}]}`, ""},
		} {
			a := w.call(test[0], base+test[1], test[2])
			if got := a.header.Get("X-C8-Error-Codes"); got != test[3] {
				t.Errorf("%s %s: the errors are %s, want %s (%d %s)", test[0], test[1], got, test[3], a.status, a.body)
			}
		}
	})
}

// Editors and spreadsheets put a byte order mark before a text. It belongs to no document.
func TestByteOrderMark(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		const mark = "\ufeff"
		w.good(200, "POST", base+"/collection", mark+`{"name":"c"}`)
		for _, body := range []string{"{\"_key\":\"a\",\"n\":1}\n{\"_key\":\"b\",\"n\":2}\n", `[{"_key":"c"},{"_key":"d"}]`, "[\"_key\"]\n[\"e\"]\n[\"f\"]\n"} {
			got := w.good(201, "POST", base+"/import?collection=c&details=true", mark+body)
			if field(t, got, "created").Digits() != "2" || field(t, got, "errors").Digits() != "0" {
				t.Errorf("%q: %s", body, got)
			}
		}
		w.good(200, "POST", base+"/import/c", "\xff\xfe"+strings.ReplaceAll(`{"data":[{"_key":"g"}]}`, "", "\x00")[1:]) // UTF-16
		w.good(202, "POST", base+"/document/c", mark+`{"_key":"h"}`)
		w.expectCount("c", "8")
		got := w.good(201, "POST", base+"/cursor", mark+`{"query":"`+mark+`FOR d IN c FILTER d.n RETURN d._key"}`)
		if rows := field(t, got, "result"); !value.Equal(rows, value.Array(value.String("a"), value.String("b"))) {
			t.Errorf("rows: %s", rows)
		}
	})
}
