package http

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

const crew = base + "/streams/orders/subscriptions/crew"

// crewWorld has a global subscription that begins with the first message.
func crewWorld(t *testing.T, spec string) *world {
	t.Helper()
	w := newWorld(t)
	w.good(202, "POST", base+"/streams/orders", "")
	w.good(200, "PUT", crew, `{"scope":"global","after":"earliest",`+spec+`}`)
	return w
}

// crewPull gives the lease, and the messages that came with it.
func (w *world) crewPull(t *testing.T, want int, query string) (lease string, got []value.Value) {
	t.Helper()
	answer := w.good(200, "POST", crew+"/pull"+query, "")
	if got = field(t, answer, "result").Items(); len(got) != want {
		t.Fatalf("pulled %d messages, want %d: %s", len(got), want, answer)
	}
	return field(t, answer, "lease").Str(), got
}

func crewAnswer(lease, member string, ids ...string) string {
	return `{"lease":"` + lease + `","` + member + `":["` + strings.Join(ids, `","`) + `"]}`
}

// TestSeekGlobal moves a global subscription back and forward. Who had messages before has them no longer.
func TestSeekGlobal(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"shared", "exclusive", "key-shared"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := crewWorld(t, `"type":"`+kind+`","attempts":9`)
			given := field(t, w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1,"key":"a"},{"value":2,"key":"a"},{"value":3,"key":"a"}]`), "result").Items()
			lease, _ := w.crewPull(t, 3, "")
			w.good(200, "POST", crew+"/ack", crewAnswer(lease, "ids", given[0].Str(), given[1].Str()))
			moved := w.good(200, "POST", crew+"/seek", `{"after":"`+given[0].Str()+`"}`)
			if field(t, moved, "result.backlog").Digits() != "2" || field(t, moved, "result.consumers").Digits() != "0" || field(t, moved, "result.attempts").Digits() != "9" {
				t.Errorf("moved: %s", moved)
			}
			w.bad(409, 30063, "POST", crew+"/ack", crewAnswer(lease, "ids", given[2].Str()))
			w.bad(409, 30063, "POST", base+"/batch/atomic", `{"operations":[{"op":"ack","stream":"orders","subscription":"crew","lease":"`+lease+`","ids":["`+given[2].Str()+`"]}]}`)
			lease, got := w.crewPull(t, 2, "")
			if field(t, got[0], "id").Str() != given[1].Str() || field(t, got[1], "id").Str() != given[2].Str() {
				t.Errorf("after the first message come %v", got)
			}
			w.good(200, "POST", crew+"/ack", crewAnswer(lease, "ids", given[1].Str(), given[2].Str()))
			w.good(200, "POST", crew+"/seek", `{"after":"earliest"}`)
			w.crewPull(t, 3, "")
			w.good(200, "POST", crew+"/seek", `{"after":"latest"}`)
			w.crewPull(t, 0, "")
			w.good(202, "POST", base+"/streams/orders/publish", "4")
			w.crewPull(t, 1, "?wait=20")
		})
	}
}

// TestRemoveGlobal removes a global subscription, which begins anew when it is declared again.
func TestRemoveGlobal(t *testing.T) {
	t.Parallel()
	w := crewWorld(t, `"type":"shared"`)
	w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1},{"value":2}]`)
	lease, got := w.crewPull(t, 2, "")
	w.bad(412, 30062, "DELETE", crew, "")
	w.good(200, "POST", crew+"/ack", crewAnswer(lease, "ids", field(t, got[0], "id").Str(), field(t, got[1], "id").Str()))
	w.good(200, "DELETE", crew, "")
	w.bad(404, 30061, "POST", crew+"/pull", "")
	w.bad(404, 30061, "POST", crew+"/seek", `{"after":"earliest"}`)
	if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); list.Len() != 0 {
		t.Errorf("after the removal: %s", list)
	}
	w.good(200, "PUT", crew, `{"scope":"global","type":"key-shared","after":"earliest"}`) // another type, too
	w.crewPull(t, 2, "")
}

// TestDeadLettersOfGlobal gives up on a message. It goes to a stream that all locations have.
func TestDeadLettersOfGlobal(t *testing.T) {
	t.Parallel()
	w := crewWorld(t, `"type":"shared","attempts":2,"retryDelay":1`)
	given := field(t, w.good(202, "POST", base+"/streams/orders/messages", `[{"value":1,"key":"k"},{"value":2}]`), "result").Items()
	lease, _ := w.crewPull(t, 2, "")
	w.good(200, "POST", crew+"/extend", `{"lease":"`+lease+`"}`)
	w.good(200, "POST", crew+"/ack", `{"lease":"`+lease+`","ids":["`+given[1].Str()+`"],"failed":["`+given[0].Str()+`"]}`)
	lease, got := w.crewPull(t, 1, "?wait=20")
	if field(t, got[0], "id").Str() != given[0].Str() || field(t, got[0], "failed").Digits() != "1" {
		t.Errorf("again comes %s", got[0])
	}
	w.good(200, "POST", crew+"/ack", crewAnswer(lease, "failed", given[0].Str()))
	dead := field(t, w.good(200, "GET", base+"/streams/orders-crew-DLQ/messages?wait=20", ""), "result")
	if one := dead.Items()[0]; dead.Len() != 1 || field(t, one, "value").Digits() != "1" || field(t, one, "key").Str() != "k" || field(t, one, "properties.ORIGIN_MESSAGE_ID").Str() != given[0].Str() {
		t.Errorf("the dead-letter stream: %s", dead)
	}
	if got := w.good(200, "GET", base+"/streams?global=true", ""); !slices.Contains(ids(t, field(t, got, "result"), "topic"), "c8globals.orders-crew-DLQ") {
		t.Errorf("the dead-letter stream is not at all locations: %s", got)
	}
	if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); field(t, list.Items()[0], "backlog").Digits() != "0" {
		t.Errorf("the backlog: %s", list)
	}
}

// TestKeySharedGlobal has two consumers of a key-shared subscription. The messages of a key are one consumer's until it has acknowledged them,
// and come in order.
func TestKeySharedGlobal(t *testing.T) {
	t.Parallel()
	w := crewWorld(t, `"type":"key-shared"`)
	const keys, each = 20, 3
	var list []string
	for n := range each {
		for k := range keys {
			list = append(list, fmt.Sprintf(`{"value":%d,"key":"k%d"}`, n, k))
		}
	}
	w.good(202, "POST", base+"/streams/orders/messages", "["+strings.Join(list, ",")+"]")
	next, held, leases := map[string]int{}, map[string]string{}, map[string][]string{}
	for handled := 0; handled < keys*each; {
		for range 2 {
			answer := w.good(200, "POST", crew+"/pull?limit=7&wait=1", "")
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
			w.good(200, "POST", crew+"/ack", crewAnswer(lease, "ids", ids...))
			handled += len(ids)
		}
		clear(held)
		clear(leases)
	}
	w.crewPull(t, 0, "")
}

// TestAcknowledgeGlobalInTransactions has a result and an acknowledgement together, or neither.
func TestAcknowledgeGlobalInTransactions(t *testing.T) {
	t.Parallel()
	w := crewWorld(t, `"type":"key-shared"`)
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
	w.good(202, "POST", batch, handle("a", got[0], got[1])) // of several slices
	w.bad(409, 30063, "POST", batch, handle("b", got[1], got[2]))
	w.bad(409, 1210, "POST", batch, handle("a", got[2]))
	w.bad(404, 1202, "GET", base+"/document/done/b", "")
	if list := field(t, w.good(200, "GET", base+"/streams/orders/backlog", ""), "result"); field(t, list.Items()[0], "backlog").Digits() != "1" {
		t.Errorf("the backlog: %s", list)
	}
	w.good(202, "POST", batch, handle("b", got[2]))
	w.crewPull(t, 0, "")
}

// TestRefusalsOfGlobal has what global subscriptions cannot do, and what to do in place of it.
func TestRefusalsOfGlobal(t *testing.T) {
	t.Parallel()
	w := crewWorld(t, `"type":"shared"`)
	for _, body := range []string{`{"scope":"global","type":"exclusive"}`, `{"scope":"local"}`, `{"scope":"planet"}`} {
		w.bad(400, 10, "PUT", crew, body)
	}
	w.good(202, "POST", base+"/streams/inbox?global=false", "")
	w.bad(400, 10, "PUT", base+"/streams/inbox/subscriptions/crew", `{"scope":"global"}`)
	w.good(200, "PUT", base+"/streams/orders/subscriptions/mail", `{}`)
	w.bad(400, 10, "PUT", base+"/streams/orders/subscriptions/mail", `{"scope":"global"}`)
	w.good(202, "POST", base+"/streams/orders/publish", "1")
	lease, got := w.crewPull(t, 1, "")
	id := field(t, got[0], "id").Str()
	for _, bad := range []string{"", "1", "fra:1", lease + "0", strings.Repeat(",", 100)} {
		if answer := w.call("POST", crew+"/ack", crewAnswer(bad, "ids", id)); answer.status/100 != 4 {
			t.Errorf("the lease %q: %d %s", bad, answer.status, answer.body)
		}
	}
	w.good(200, "POST", crew+"/ack", crewAnswer(lease, "ids", id))
}
