package http_test

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const (
	queuedInsert = `"writes":[{"op":"insert","collection":"c","document":{"_key":"a"}}]`
	queuedRemove = `"writes":[{"op":"remove","collection":"c","key":"a"}]`
)

// queueSender sends entries, which it numbers from first, and acknowledges all before them.
type queueSender func(device string, first int, entries ...string) string

func newQueueSender(w *world, header ...string) queueSender {
	pin := field(w.t, w.good(200, "POST", base+"/queue/device-0", `{}`, header...), "pin")
	return func(device string, first int, entries ...string) string {
		list := make([]string, len(entries))
		for i, e := range entries {
			list[i] = fmt.Sprintf(`{"seq":%d,%s}`, first+i, e)
		}
		body := fmt.Sprintf(`{"pin":%s,"acknowledged":%d,"entries":[%s]}`, pin, first-1, strings.Join(list, ","))
		return w.sendAsRoot("POST", base+"/queue/device-"+device, body, header...).body
	}
}

func wantQueueReply(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Errorf("got %.600s, want %s", got, part)
	}
}

func TestQueueAtTheStorageLimit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		send := newQueueSender(w)
		send("old", 1, queuedInsert)
		w.server.Service().MeasureTenants()
		w.most.Store(&api.TenantLimits{StoredBytes: 10})
		wantQueueReply(t, send("old", 1, queuedInsert), `"c/a"`)
		wantQueueReply(t, send("new", 1, queuedRemove), "stored-bytes")
		wantQueueReply(t, send("old", 2, queuedRemove), `"c/a"`)
		wantQueueReply(t, send("old", 3, queuedInsert), "stored-bytes")
		w.most.Store(&api.TenantLimits{})
		wantQueueReply(t, send("old", 3, queuedInsert), `"c/a"`)
	})
}

func TestQueueAsksForLostContent(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		send := newQueueSender(w)
		send("a", 1, queuedInsert)
		attach := func(owner string) string {
			sum := sha256.Sum256([]byte(owner)) // an id ends with the hash of its document
			return fmt.Sprintf(`"writes":[{"op":"update","collection":"c","key":"a","document":{"_files":{"f":{"id":"file-%024d%x","size":1,"type":"text/plain","sha256":"%064d"}}}}]`, 0, sum[:4], 0)
		}
		for _, owner := range []string{"c/a", "c/other"} {
			wantQueueReply(t, send("a", 2, `"upload":true,`+attach(owner)), "upload-offset")
		}
		wantQueueReply(t, send("a", 2, attach("c/a")), `"results":[{"seq":2,"error"`)
	})
}

func TestQueueWithTokensOfAProvider(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t).withNotes()
		provider := w.trustIssuer("shop", "customer")
		post := func(subject string, claims map[string]any, body string) string {
			return w.sendAsRoot("POST", base+"/queue/device-0", body, asBearer(provider.Token(time.Now(), subject, claims))...).body
		}
		opened := post("kim", nil, `{}`)
		wantQueueReply(t, opened, `"subject":"shop:kim"`)
		body := `{"pin":` + regexp.MustCompile(`"pin":("[^"]*")`).FindStringSubmatch(opened)[1] + `,"entries":[{"seq":1,"writes":[{"op":"insert","collection":"notes","document":{"owner":"shop:kim"}}]}]}`
		wantQueueReply(t, post("lee", nil, body), "another user")
		_, first, _ := strings.Cut(post("kim", nil, body), `"results":`)
		wantQueueReply(t, first, `"notes/`)
		wantQueueReply(t, post("kim", map[string]any{"plan": "pro"}, body), first) // a renewed token with other roles
	})
}

func TestQueueRefusesThePinOfAnotherDatabase(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(201, "POST", base+"/database", `{"name":"other"}`)
		pin := field(t, w.good(200, "POST", "/_fabric/other/_api/queue/device-0", `{}`), "pin")
		wantQueueReply(t, w.sendAsRoot("POST", base+"/queue/device-0", `{"pin":`+pin.String()+`,"entries":[{"seq":1,`+queuedInsert+`}]}`).body, "another database")
	})
}

func TestQueueAtAReadOnlyLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		f, _ := w.first.Fabric("demo", "_system")
		f.RefuseWrites("disk", "the disk is full")
		wantQueueReply(t, w.call("POST", base+"/queue/device-1", `{}`).body, `"readOnly":true`) // before the first queue of the fabric
		send := newQueueSender(w)
		wantQueueReply(t, send("1", 1, queuedInsert), "the disk is full")
		f.AllowWrites("disk")
		wantQueueReply(t, send("1", 1, queuedInsert), `"c/a"`)
		f.RefuseWrites("clock", "the clock is wrong") // a removal would pass the disk's reserve
		wantQueueReply(t, send("1", 1, queuedInsert), `"c/a"`)
		wantQueueReply(t, send("1", 2, queuedRemove), "the clock is wrong")
		f.AllowWrites("clock")
		wantQueueReply(t, send("1", 2, queuedRemove), `"c/a"`)
	})
}

func TestQueueLimitsTheRecordsOfReaders(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		as := func(role, user string) queueSender {
			ticket := w.good(201, "POST", base+"/ticket", fmt.Sprintf(`{"roles":[%q],"attributes":{"user":%q}}`, role, user))
			return newQueueSender(w, "Authorization", "bearer "+field(t, ticket, "ticket").Str())
		}
		kim, many := as("read", "kim"), strings.Fields(strings.Repeat(queuedInsert+" ", 1000))
		fill := func(prefix string, first int) {
			for i := 0; !strings.Contains(kim(fmt.Sprint(prefix, i), first, many...), "caller-limit"); i++ {
				if i == 99 {
					t.Fatalf("the %s devices have no limit", prefix)
				}
			}
		}
		for i := range 100 {
			wantQueueReply(t, kim(fmt.Sprint("known", i), 1, queuedInsert), "forbidden")
		}
		fill("new", 1)
		wantQueueReply(t, kim("known0", 2, queuedInsert), "forbidden")
		fill("known", 3)
		wantQueueReply(t, kim("known99", 1, queuedInsert), "forbidden") // a recorded outcome
		wantQueueReply(t, as("read", "ana")("next", 1, queuedInsert), "forbidden")
		wantQueueReply(t, as("write", "kim")("writer", 1, queuedInsert), `"c/a"`)
		for i := range 100 {
			kim(fmt.Sprint("new", i), 2000)
			kim(fmt.Sprint("known", i), 2000)
		}
		wantQueueReply(t, kim("next", 1, queuedInsert), "forbidden")
	})
}
