package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestPublishInBatches checks that a batch commits a document and messages atomically.
func TestPublishInBatches(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/sales", "")
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		const batch = base + "/batch/atomic"
		body := `{"operations":[{"op":"publish","stream":"sales","value":{"order":"a"},"key":"kim"},{"op":"insert","collection":"orders","key":"a","document":{}},
		{"op":"publish","stream":"sales","value":{"order":"a","last":true}}]}`
		done := w.good(202, "POST", batch, body, "Idempotency-Key", "one")
		again := w.good(202, "POST", batch, body, "Idempotency-Key", "one")
		if done.String() != again.String() {
			t.Errorf("repeated: %s, at first %s", again, done)
		}
		results := field(t, done, "result").Items()
		stored := field(t, w.good(200, "GET", base+"/streams/sales/messages", ""), "result")
		if got := pluck(t, stored, "id"); len(got) != 2 || got[0] != field(t, results[0], "id").Str() || got[1] != field(t, results[2], "id").Str() || field(t, results[1], "_key").Str() != "a" {
			t.Errorf("%s is stored, and the reply is %s", stored, done)
		}
		for body, index := range map[string]string{
			`{"operations":[{"op":"publish","stream":"sales","value":1},{"op":"insert","collection":"orders","key":"a","document":{}}]}`:                      "1",
			`{"operations":[{"op":"insert","collection":"orders","key":"b","document":{}},{"op":"publish","stream":"sales","value":1,"properties":{"a":1}}]}`: "1",
			`{"operations":[{"op":"insert","collection":"orders","key":"b","document":{}},{"op":"publish","stream":"nowhere","value":1}]}`:                    "1",
			`{"operations":[{"op":"publish","stream":"sales"}]}`:                                                                                              "0",
		} {
			if got := w.call("POST", batch, body); !strings.Contains(got.body, `"index":`+index) {
				t.Errorf("%s: %s", body, got.body)
			}
		}
		if got := field(t, w.good(200, "GET", base+"/streams/sales/messages", ""), "result"); got.Len() != 2 {
			t.Errorf("after batches that failed: %s", got)
		}
		w.bad(404, 1202, "GET", base+"/document/orders/b", "")
	})
}

// TestPublishInTransactions publishes with requests and queries of an interactive transaction.
func TestPublishInTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/sales", "")
		w.good(200, "POST", base+"/collection", `{"name":"orders"}`)
		begin := func(body string) string {
			return field(t, w.good(201, "POST", base+"/transaction/begin", body), "result.id").Str()
		}
		messages := func() string {
			return strings.Join(strings.Fields(field(t, w.good(200, "GET", base+"/streams/sales/messages", ""), "result").String()), "")
		}
		id := begin(`{"collections":{"write":["orders","sales"]}}`)
		inTx := []string{"X-Gdn-Trxid", id}
		w.good(202, "POST", base+"/document/orders", `{"_key":"a"}`, inTx...)
		if got := w.good(202, "POST", base+"/streams/sales/messages", `[{"value":1},{"value":2}]`, inTx...); field(t, got, "result").Len() != 0 {
			t.Errorf("ids before the commit: %s", got)
		}
		w.good(202, "POST", base+"/streams/sales/publish", `3`, inTx...)
		w.good(201, "POST", base+"/cursor", `{"query":"INSERT {_key: 'b', by: 'kim'} INTO orders LET o = NEW INSERT o INTO sales OPTIONS {keyField: 'by'}"}`, inTx...)
		w.good(202, "POST", base+"/batch/atomic", `{"operations":[{"op":"publish","stream":"sales","value":5}]}`, inTx...)
		w.bad(400, 1218, "POST", base+"/document/sales", `{}`, inTx...)
		if got := messages(); got != "[]" {
			t.Errorf("before the commit the stream has %s", got)
		}
		w.good(200, "PUT", base+"/transaction/"+id, "")
		got := messages()
		for _, want := range []string{`"value":1`, `"value":2`, `"value":3`, `"key":"kim"`, `"value":{"_id":"orders/b","_key":"b","by":"kim"}`, `"value":5`} {
			if !strings.Contains(got, want) {
				t.Errorf("the stream lacks %s: %s", want, got)
			}
		}
		id = begin(`{"collections":{"write":["orders"]}}`)
		w.bad(400, 1652, "POST", base+"/streams/sales/publish", `4`, "X-Gdn-Trxid", id)
		w.good(200, "DELETE", base+"/transaction/"+id, "")
		id = begin(`{}`)
		w.good(202, "POST", base+"/streams/sales/publish", `"undone"`, "X-Gdn-Trxid", id)
		w.good(200, "DELETE", base+"/transaction/"+id, "")
		if now := messages(); now != got {
			t.Errorf("after an abort: %s", now)
		}
	})
}

// TestQueriesPublish checks that INSERT publishes to a stream, and that other query operations on a stream fail.
func TestQueriesPublish(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/sales", "")
		w.good(201, "POST", base+"/cursor", `{"query":"FOR i IN 1..3 INSERT {n: i} INTO sales RETURN NEW.n"}`)
		if got := field(t, w.good(200, "GET", base+"/streams/sales/messages", ""), "result"); got.Len() != 3 || field(t, got.Items()[2], "value.n").Digits() != "3" {
			t.Errorf("published %s", got)
		}
		for _, query := range []string{"FOR m IN sales RETURN m", "RETURN LENGTH(sales)", "UPDATE 'a' WITH {} IN sales", "REPLACE 'a' WITH {} IN sales", "REMOVE 'a' IN sales",
			"UPSERT {a: 1} INSERT {a: 1} UPDATE {} IN sales", "FOR v IN 1..2 OUTBOUND 'x/1' sales RETURN v"} {
			w.bad(400, 1218, "POST", base+"/cursor", `{"query":"`+query+`"}`)
		}
		w.bad(400, 10, "POST", base+"/cursor", `{"query":"INSERT {_key: 'a'} INTO sales OPTIONS {overwriteMode: 'replace'}"}`)
		plan := w.good(200, "POST", base+"/query/explain", `{"query":"INSERT {a: 1} INTO sales"}`)
		if !strings.Contains(plan.String(), "INSERT {\\\"a\\\": 1} IN sales") {
			t.Errorf("the plan: %s", plan)
		}
	})
}

// TestAcknowledgeInTransactions commits the effect of a message and its acknowledgement in one transaction.
func TestAcknowledgeInTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/sales", "")
		w.good(200, "POST", base+"/collection", `{"name":"done"}`)
		const mail = base + "/streams/sales/subscriptions/mail"
		w.good(200, "PUT", mail, `{"type":"shared"}`)
		w.good(202, "POST", base+"/streams/sales/messages", `[{"value":1},{"value":2},{"value":3},{"value":4},{"value":5}]`)
		got := w.good(200, "POST", mail+"/pull", "")
		lease, messageIDs := field(t, got, "lease").Str(), pluck(t, field(t, got, "result"), "id")
		handle := func(key, id string) string {
			return `{"operations":[{"op":"ack","stream":"sales","subscription":"mail","lease":"` + lease + `","ids":["` + id + `"]},
			{"op":"insert","collection":"done","key":"` + key + `","document":{}}]}`
		}
		const batch = base + "/batch/atomic"
		w.good(202, "POST", batch, handle("a", messageIDs[0]), "Idempotency-Key", "a")
		w.good(202, "POST", batch, handle("a", messageIDs[0]), "Idempotency-Key", "a") // a retry after a lost reply
		same := strings.Replace(handle("a", messageIDs[4]), "insert", "replace", 1)    // the document stays as it is
		w.good(202, "POST", batch, same, "Idempotency-Key", "same")
		w.good(202, "POST", batch, same, "Idempotency-Key", "same")
		w.bad(409, 30063, "POST", batch, handle("b", messageIDs[0])) // another worker was faster
		w.bad(409, 30063, "POST", batch, handle("b", messageIDs[0]), "Idempotency-Key", "b")
		w.bad(404, 1202, "GET", base+"/document/done/b", "")
		w.bad(409, 1210, "POST", batch, handle("a", messageIDs[1])) // the insert fails, so the message stays unacknowledged
		w.good(202, "POST", batch, handle("b", messageIDs[1]))

		id := field(t, w.good(201, "POST", base+"/transaction/begin", `{}`), "result.id").Str()
		w.good(202, "POST", base+"/document/done", `{"_key":"c"}`, "X-Gdn-Trxid", id)
		w.good(200, "POST", mail+"/ack", `{"lease":"`+lease+`","ids":["`+messageIDs[2]+`"]}`, "X-Gdn-Trxid", id)
		backlog := func() string {
			return field(t, field(t, w.good(200, "GET", base+"/streams/sales/backlog", ""), "result").Items()[0], "backlog").Digits()
		}
		if backlog() != "2" {
			t.Errorf("before the commit the backlog is %s", backlog())
		}
		w.good(200, "PUT", base+"/transaction/"+id, "")
		if backlog() != "1" {
			t.Errorf("after the commit the backlog is %s", backlog())
		}
		id = field(t, w.good(201, "POST", base+"/transaction/begin", `{}`), "result.id").Str()
		w.good(200, "POST", mail+"/ack", `{"lease":"`+lease+`","ids":["`+messageIDs[3]+`"]}`, "X-Gdn-Trxid", id) // the transaction's only operation
		w.good(200, "PUT", base+"/transaction/"+id, "")
		if backlog() != "0" {
			t.Errorf("after the last commit the backlog is %s", backlog())
		}
	})
}
