package http_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// crewPath is the path of "crew", the global subscription of these tests: a consumer group that all locations share.
const crewPath = base + "/streams/orders/subscriptions/crew"

// newCrewWorld creates the stream orders and the subscription "crew", which starts at the first message.
func newCrewWorld(t *testing.T, spec string) *world {
	t.Helper()
	w := newWorld(t)
	w.good(202, "POST", base+"/streams/orders", "")
	w.good(200, "PUT", crewPath, `{"scope":"global","after":"earliest",`+spec+`}`)
	return w
}

// crewPull pulls exactly want messages, and returns them with their lease.
func (w *world) crewPull(t *testing.T, want int, query string) (lease string, got []value.Value) {
	t.Helper()
	answer := w.good(200, "POST", crewPath+"/pull"+query, "")
	if got = field(t, answer, "result").Items(); len(got) != want {
		t.Fatalf("pulled %d messages, want %d: %s", len(got), want, answer)
	}
	return field(t, answer, "lease").Str(), got
}

// ackBody returns the body of an acknowledgement. member is "ids" for handled messages, or "failed".
func ackBody(lease, member string, ids ...string) string {
	return `{"lease":"` + lease + `","` + member + `":["` + strings.Join(ids, `","`) + `"]}`
}

// TestSeekGlobal seeks a global subscription backward and forward. A seek invalidates existing leases.
func TestSeekGlobal(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"shared", "exclusive", "key-shared"} {
		t.Run(kind, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				w := newCrewWorld(t, `"type":"`+kind+`","attempts":9`)
				messageIDs := field(t, w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1,"key":"a"},{"value":2,"key":"a"},{"value":3,"key":"a"}]`), "result").Items()
				lease, _ := w.crewPull(t, 3, "")
				w.good(200, "POST", crewPath+"/ack", ackBody(lease, "ids", messageIDs[0].Str(), messageIDs[1].Str()))
				moved := w.good(200, "POST", crewPath+"/seek", `{"after":"`+messageIDs[0].Str()+`"}`)
				if field(t, moved, "result.backlog").Digits() != "2" || field(t, moved, "result.consumers").Digits() != "0" || field(t, moved, "result.attempts").Digits() != "9" {
					t.Errorf("moved: %s", moved)
				}
				w.bad(409, 30063, "POST", crewPath+"/ack", ackBody(lease, "ids", messageIDs[2].Str()))
				w.bad(409, 30063, "POST", base+"/batch/atomic", `{"operations":[{"op":"ack","stream":"orders","subscription":"crew","lease":"`+lease+`","ids":["`+messageIDs[2].Str()+`"]}]}`)
				lease, got := w.crewPull(t, 2, "")
				if field(t, got[0], "id").Str() != messageIDs[1].Str() || field(t, got[1], "id").Str() != messageIDs[2].Str() {
					t.Errorf("after the first message come %v", got)
				}
				w.good(200, "POST", crewPath+"/ack", ackBody(lease, "ids", messageIDs[1].Str(), messageIDs[2].Str()))
				w.good(200, "POST", crewPath+"/seek", `{"after":"earliest"}`)
				w.crewPull(t, 3, "")
				w.good(200, "POST", crewPath+"/seek", `{"after":"latest"}`)
				w.crewPull(t, 0, "")
				w.good(202, "POST", base+"/streams/orders/publish", "4")
				w.crewPull(t, 1, "?wait=20")
			})
		})
	}
}

// TestRemoveGlobal removes a global subscription, which begins anew when it is declared again.
func TestRemoveGlobal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"shared"`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
		lease, got := w.crewPull(t, 2, "")
		w.bad(412, 30062, "DELETE", crewPath, "")
		w.good(200, "POST", crewPath+"/ack", ackBody(lease, "ids", field(t, got[0], "id").Str(), field(t, got[1], "id").Str()))
		w.good(200, "DELETE", crewPath, "")
		w.bad(404, 30061, "POST", crewPath+"/pull", "")
		w.bad(404, 30061, "POST", crewPath+"/seek", `{"after":"earliest"}`)
		if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); list.Len() != 0 {
			t.Errorf("after the removal: %s", list)
		}
		w.good(200, "PUT", crewPath, `{"scope":"global","type":"key-shared","after":"earliest"}`) // another type, too
		w.crewPull(t, 2, "")
	})
}

// A message that exhausts its attempts goes to a replicated dead-letter stream.
func TestGlobalSubscriptionDeadLetters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"shared","attempts":2,"retryDelay":1`)
		messageIDs := field(t, w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1,"key":"k"},{"value":2}]`), "result").Items()
		lease, _ := w.crewPull(t, 2, "")
		w.good(200, "POST", crewPath+"/extend", `{"lease":"`+lease+`"}`)
		w.good(200, "POST", crewPath+"/ack", `{"lease":"`+lease+`","ids":["`+messageIDs[1].Str()+`"],"failed":["`+messageIDs[0].Str()+`"]}`)
		lease, got := w.crewPull(t, 1, "?wait=20")
		if field(t, got[0], "id").Str() != messageIDs[0].Str() || field(t, got[0], "failed").Digits() != "1" {
			t.Errorf("redelivered %s", got[0])
		}
		w.good(200, "POST", crewPath+"/ack", ackBody(lease, "failed", messageIDs[0].Str()))
		dead := field(t, w.good(200, "GET", base+"/streams/orders-crew-DLQ/messages?wait=20", ""), "result")
		if one := dead.Items()[0]; dead.Len() != 1 || field(t, one, "value").Digits() != "1" || field(t, one, "key").Str() != "k" || field(t, one, "properties.ORIGIN_MESSAGE_ID").Str() != messageIDs[0].Str() {
			t.Errorf("the dead-letter stream: %s", dead)
		}
		if got := w.good(200, "GET", base+"/streams?global=true", ""); !slices.Contains(pluck(t, field(t, got, "result"), "topic"), "c8globals.orders-crew-DLQ") {
			t.Errorf("the dead-letter stream is not at all locations: %s", got)
		}
		if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); field(t, list.Items()[0], "backlog").Digits() != "0" {
			t.Errorf("the backlog: %s", list)
		}
	})
}

// In a key-shared subscription, the messages of a key arrive in order, and the key stays with one consumer until that consumer has acknowledged them.
func TestKeySharedGlobal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"key-shared"`)
		const keys, perKey = 20, 3
		var list []string
		for n := range perKey {
			for k := range keys {
				list = append(list, fmt.Sprintf(`{"value":%d,"key":"k%d"}`, n, k))
			}
		}
		w.good(202, "POST", base+"/streams/orders/messages", "["+strings.Join(list, ",")+"]")
		next, held, leases := map[string]int{}, map[string]string{}, map[string][]string{}
		for handled := 0; handled < keys*perKey; {
			for range 2 {
				answer := w.good(200, "POST", crewPath+"/pull?limit=7&wait=1", "")
				lease := field(t, answer, "lease").Str()
				for _, m := range field(t, answer, "result").Items() {
					key := field(t, m, "key").Str()
					if by := held[key]; by != "" && by != lease {
						t.Fatalf("two consumers have messages of %s", key)
					}
					if got := field(t, m, "value").Digits(); got != fmt.Sprint(next[key]) {
						t.Fatalf("%s has the message %s, want %d", key, got, next[key])
					}
					next[key]++
					held[key], leases[lease] = lease, append(leases[lease], field(t, m, "id").Str())
				}
			}
			for lease, ids := range leases {
				w.good(200, "POST", crewPath+"/ack", ackBody(lease, "ids", ids...))
				handled += len(ids)
			}
			clear(held)
			clear(leases)
		}
		w.crewPull(t, 0, "")
	})
}

// A write and an acknowledgement commit atomically.
func TestAcknowledgeGlobalInTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"key-shared"`)
		w.good(200, "POST", base+"/collection", `{"name":"done"}`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1,"key":"a"},{"value":2,"key":"b"},{"value":3,"key":"c"}]`)
		lease, got := w.crewPull(t, 3, "")
		handle := func(key string, messages ...value.Value) string {
			var list []string
			for _, m := range messages {
				list = append(list, field(t, m, "id").Str())
			}
			return `{"operations":[{"op":"ack","stream":"orders","subscription":"crew","lease":"` + lease + `","ids":["` + strings.Join(list, `","`) + `"]},
			{"op":"insert","collection":"done","key":"` + key + `","document":{}}]}`
		}
		const batch = base + "/batch/atomic"
		w.good(202, "POST", batch, handle("a", got[0], got[1])) // messages of several partitions
		w.bad(409, 30063, "POST", batch, handle("b", got[1], got[2]))
		w.bad(409, 1210, "POST", batch, handle("a", got[2]))
		w.bad(404, 1202, "GET", base+"/document/done/b", "")
		if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); field(t, list.Items()[0], "backlog").Digits() != "1" {
			t.Errorf("the backlog: %s", list)
		}
		w.good(202, "POST", batch, handle("b", got[2]))
		w.crewPull(t, 0, "")
	})
}

// TestGlobalSubscriptionRejectsInvalidRequests checks that invalid declarations and leases are refused.
func TestGlobalSubscriptionRejectsInvalidRequests(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"shared"`)
		for _, body := range []string{`{"scope":"global","type":"exclusive"}`, `{"scope":"local"}`, `{"scope":"planet"}`} {
			w.bad(400, 10, "PUT", crewPath, body)
		}
		w.good(202, "POST", base+"/streams/inbox?global=false", "")
		w.bad(400, 10, "PUT", base+"/streams/inbox/subscriptions/crew", `{"scope":"global"}`)
		w.good(200, "PUT", base+"/streams/orders/subscriptions/mail", `{}`)
		w.bad(400, 10, "PUT", base+"/streams/orders/subscriptions/mail", `{"scope":"global"}`)
		w.good(202, "POST", base+"/streams/orders/publish", "1")
		lease, got := w.crewPull(t, 1, "")
		id := field(t, got[0], "id").Str()
		for _, bad := range []string{"", "1", "fra:1", lease + "0", strings.Repeat(",", 100)} {
			if answer := w.call("POST", crewPath+"/ack", ackBody(bad, "ids", id)); answer.status/100 != 4 {
				t.Errorf("the lease %q: %d %s", bad, answer.status, answer.body)
			}
		}
		w.good(200, "POST", crewPath+"/ack", ackBody(lease, "ids", id))
	})
}

func TestPullAfterTruncationReturnsOnlyLaterMessages(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newCrewWorld(t, `"type":"shared"`)
		w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2},{"value":3}]`)
		w.crewPull(t, 1, "?limit=1&lease=120")
		w.good(200, "PUT", base+"/collection/orders/truncate", "")
		w.good(202, "POST", base+"/streams/orders/publish", "4")
		lease, got := w.crewPull(t, 1, "")
		w.good(200, "POST", crewPath+"/ack", ackBody(lease, "ids", field(t, got[0], "id").Str()))
		if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); field(t, list.Items()[0], "backlog").Digits() != "0" {
			t.Errorf("the backlog: %s", list)
		}
	})
}
