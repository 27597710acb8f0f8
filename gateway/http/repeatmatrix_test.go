package http_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	members "github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

const addOne = `FOR o IN orders UPDATE o WITH {sum: o.sum + 1} IN orders RETURN NEW`

// writingRequests has a request for each keyed operation whose row in samples writes nothing. Its function prepares the fixture.
var writingRequests = map[string]func(m *matrix) (path, body string){
	"runQuery": func(*matrix) (string, string) { return "/cursor", `{"query":"` + addOne + `"}` },
	"runWorker": func(m *matrix) (string, string) {
		m.good(200, "PUT", base+"/restql/report", `{"query":{"value":"`+addOne+`"}}`)
		return "/restql/execute/report", `{}`
	},
	"runScript": func(*matrix) (string, string) {
		return "/transaction", `{"action":"() => require('@arangodb').db._query('` + addOne + `').toArray()"}`
	},
	"callFunction": func(m *matrix) (string, string) {
		m.deploy("report", `export default (event, db) => db.query('`+addOne+`')`)
		return "/functions/report/call", `{}`
	},
	"visitFunction": func(m *matrix) (string, string) {
		m.deploy("hook", `export default (event, db) => db.insert('orders', {})`, `,"public":true`)
		return "/web/hook", `{}`
	},
	"runBatch": func(*matrix) (string, string) {
		return "/batch", crlf("--XXX", "Content-Id: 1", "", "POST /_api/cursor HTTP/1.1", "", `{"query":"`+addOne+`"}`, "--XXX--")
	},
	"runRedis":       func(*matrix) (string, string) { return "/redis/redis0", `["INCR","n"]` },
	"runRedisByPath": func(*matrix) (string, string) { return "/redis/redis0/INCR/n", "" },
	"startJob":       func(*matrix) (string, string) { return "/cursor", `{"query":"` + addOne + `"}` },
	"restoreLost":    loseAWrite,
}

// loseAWrite lets a local write lose to one of another location, and returns the request that restores it.
func loseAWrite(m *matrix) (path, body string) {
	f := m.fabric("_system")
	if err := f.AppendMember(m.t.Context(), members.Change{Kind: members.Join, Origin: 2, Name: "syd"}); err != nil {
		m.t.Fatal(err)
	}
	before := f.Seen().Clone()
	m.good(202, "PATCH", base+"/document/orders/a1", `{"sum":22}`)
	c, _ := f.Collection("orders")
	change := codec.AppendChange(nil, codec.Change{Kind: codec.Document, Collection: c.Name, Generation: c.Generation, Key: "a1",
		Ops: []crdt.Op{{Kind: crdt.OpAssign, Path: value.Path{"sum"}, Value: value.Int(33)}}})
	at := f.Seen().Newest() + 1
	refused, err := f.ApplyRemote([]codec.Entry{{Stamp: clock.Stamp{Time: at, Origin: 2}, Deps: before, Body: change, Chain: codec.ChainNext(0, at, codec.BodyHash(change))}})
	if err != nil || len(refused) > 0 || f.Flush(m.t.Context()) != nil {
		m.t.Fatal(err, refused)
	}
	why := m.good(200, "GET", base+"/why/orders/a1", "")
	if field(m.t, why, "lost").Len() == 0 {
		m.t.Fatalf("no write has lost: %s", why)
	}
	lost := field(m.t, why, "lost").Items()[0]
	return "/why/orders/a1", `{"restore":` + field(m.t, lost, "restore").String() + `}`
}

// perAttempt matches what differs between two replies to one request.
var perAttempt = regexp.MustCompile(`"(executionTime|peakMemoryUsage)":[-+.e0-9]+|(X-Gdn-\w+|Content-Length|Selvedge-Session): .*\n`)

// Each keyed operation commits something, and its repeat commits nothing and gets the same reply: for root, and under row rules.
func TestKeyedOperationsTakeEffectOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		shared := newMatrix(t)
		for _, o := range openapi.All() {
			if o.Retry != operation.Keyed {
				continue
			}
			m, s := shared, samples[o.ID]
			if o.ID == "restoreLost" { // its second member would hold up the later cases
				m = newMatrix(t)
			}
			for _, p := range m.allCallers {
				if p.root || p.restriction == "rows" && p.isAllowed(&o, &s, true) {
					m.restore()
					m.repeatWithKey(&o, s, p)
				}
			}
		}
	})
}

func (m *matrix) repeatWithKey(o *openapi.Operation, s sample, p *matrixCaller) {
	s.query = strings.NewReplacer("returnOld=true", "", "returnNew=true", "").Replace(s.query) // a repeat lacks these documents
	s.header = append([]string{"Idempotency-Key", o.ID}, s.header...)
	method, path, body := s.request(m, p, o, true)
	if prepare := writingRequests[o.ID]; prepare != nil {
		path, body = prepare(m)
		if path = base + path; body != "" {
			method = "POST"
		}
	}
	if o.ID == "startJob" {
		s.header = append(s.header, asyncHeader, "true")
	}
	attempt := func() (reply answer, committed bool) {
		before := m.commitFingerprint()
		reply = m.send(p, o, &s, method, path, body).answer
		m.awaitJobs()
		reply.body = perAttempt.ReplaceAllString(reply.body, "")
		return reply, m.commitFingerprint() != before
	}
	lost, committed := attempt()
	if lost.status >= 300 || !committed {
		m.t.Errorf("%s for %s: the request has written nothing: add one to writingRequests: %d %s", o.ID, p.name, lost.status, lost.body)
		return
	}
	// Without a write in between, a request that sets a value would pass even if it ran twice.
	for _, collection := range []string{"orders", "links"} {
		m.call("PATCH", base+"/document/"+collection+"/a1", `{"sum":99}`)
	}
	m.call("PUT", base+"/kv/pairs/value", `[{"_key":"`+p.name+`","value":{"owner":"rows","sum":99}}]`)
	if repeat, committed := attempt(); committed || repeat.status != lost.status || repeat.body != lost.body {
		m.t.Errorf("%s for %s: the repeat has committed: %t\nfirst  %d %s\nrepeat %d %s", o.ID, p.name, committed, lost.status, lost.body, repeat.status, repeat.body)
	}
}

// perWrite matches what changes when a state is set again.
var perWrite = regexp.MustCompile(`"(_rev|deployed)":"[^"]*"`)

// The repeat of a safe operation leaves what the first request has left.
func TestSafeOperationsCanBeRepeated(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrix(t)
		root := m.allCallers[0]
		state := func() string {
			text := m.tenantState()
			for _, path := range []string{"/functions/report", "/c8qlfunction", "/streams", "/streams/news/subscriptions", "/token/" + userCanary} {
				text += m.sendUnchecked("GET", base+path, "").Body.String()
			}
			return perWrite.ReplaceAllString(text, "")
		}
		for _, o := range openapi.All() {
			s := samples[o.ID]
			if o.Retry != operation.Safe || o.Method == "GET" || o.Method == "HEAD" || o.Path == "" || o.ReadOnly() || s.fails {
				continue
			}
			method, path, body := s.request(m, root, &o, true)
			m.send(root, &o, &s, method, path, body)
			first := state()
			if repeat := m.send(root, &o, &s, method, path, body); repeat.status >= 500 {
				t.Errorf("%s: the repeat gets %d %s", o.ID, repeat.status, repeat.answer.body)
			}
			if second := state(); second != first {
				t.Errorf("%s is not safe to repeat:\n\t%s", o.ID, firstDifference(first, second))
			}
			m.restore()
		}
	})
}
