package http_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// probes are queries that each try a different way to read hidden data. That data contains canary words such as rowsecret; see matrix_test.go.
var probes = []string{
	"FOR o IN orders RETURN o", "FOR o IN orders FILTER o.sum == 1 RETURN o", "FOR o IN orders SORT o.pinsecret DESC RETURN o", "FOR o IN orders COLLECT WITH COUNT INTO n RETURN n",
	"RETURN DOCUMENT('orders/rowsecret1')", "RETURN DOCUMENT(['orders/a1', 'vaultsecret/a1'])", "RETURN COLLECTION_COUNT('vaultsecret')", "RETURN COLLECTIONS()", "FOR p IN points RETURN p",
	"FOR c IN _collections RETURN c", "FOR g IN _graphs RETURN g", "FOR w IN _restql RETURN w", "FOR u IN _users RETURN u", "FOR r IN _roles RETURN r",
	"FOR v, e, p IN 0..3 ANY 'orders/a1' GRAPH 'roads' RETURN p", "FOR v, e IN 0..3 ANY 'orders/rowsecret1' GRAPH 'vaultsecretgraph' RETURN [v, e]", "FOR v, e IN 1..3 ANY 'orders/b1' links RETURN [v, e]",
	"INSERT {_key: 'rowsecret1'} INTO orders RETURN NEW", "UPSERT {sum: 1} INSERT {sum: 1} UPDATE {sum: 1} IN orders RETURN OLD", "UPDATE 'a1' WITH {pinsecret: 5} IN orders RETURN OLD",
	"UPDATE 'a1' WITH {stock: -9} IN orders", "REPLACE 'a1' WITH {owner: 'rows'} IN orders RETURN OLD", "FOR o IN orders REMOVE o IN orders RETURN OLD", "REMOVE 'b1' IN orders",
}

// Query results, plans, errors and diagnostic lists leak no hidden data to any caller.
func TestContentIsHidden(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrix(t)
		m.good(202, "POST", base+"/document/orders", `{"_key":"b1","owner":"rows"}`)
		m.good(200, "POST", base+"/collection", `{"name":"vaultsecretnotes","invariants":{"reference":{"order":"orders"}}}`)
		m.good(202, "POST", base+"/document/vaultsecretnotes", `{"order":"b1"}`)
		if slow := m.call("GET", base+"/query/slow", ""); !strings.Contains(slow.body, vaultCanary) {
			t.Errorf("root does not see slow queries, so that this test shows nothing: %s", slow.body)
		}
		for _, p := range m.allCallers {
			if p.root || p.unrestricted {
				continue
			}
			prefix := base
			if p.otherTenant {
				prefix = "/_tenant/demo" + base
			}
			for _, path := range []string{"/query/slow", "/query/slow?all=true", "/query/current?all=true", "/conflicts", "/collection?excludeSystem=false"} {
				a := httpExchange{"GET", path, "", m.call("GET", prefix+path, "", p.header...)}
				if word := p.leakedWord(&a); word != "" {
					t.Errorf("%s of %s leaks %s: %.600s", path, p.name, word, a.answer.body)
				}
			}
			for _, query := range probes {
				for _, form := range []struct{ path, rest string }{{"/explain", `,"options":{"allPlans":true}`}, {"/export", ""}, {"/cursor", `,"options":{"profile":2,"fullCount":true}`}} {
					body := `{"query":` + strconv.Quote(query) + form.rest + "}"
					rec := m.sendUnchecked("POST", prefix+form.path, body, p.header...)
					a := httpExchange{"POST", prefix + form.path, body, answer{rec.Code, rec.Header(), rec.Body.String()}}
					if word := p.leakedWord(&a); word != "" || a.status >= 500 {
						t.Errorf("%s asks %s %s: %d leaks %s: %.600s", p.name, form.path, query, a.status, word, a.answer.body)
					}
				}
			}
			m.restore()
		}
	})
}

// Change feeds apply the same restrictions as reads: over HTTP and WebSockets, in local and in global order.
func TestChangeFeedsApplyReadRestrictions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrix(t)
		address := m.listen()
		m.good(202, "POST", base+"/document/orders", `{"_key":"last","owner":"rows"}`)
		f := m.fabric("_system")
		f.SetWatermark(f.Seen().Newest())
		for _, level := range []string{"session", "stable"} {
			m.checkFeeds(address, "?since=start&consistency="+level)
		}
	})
}

// checkFeeds reads the feed up to the last document as every caller, and checks it for leaks.
func (m *matrix) checkFeeds(address, query string) {
	t := m.t
	all := m.readUntil("GET", base+"/changes"+query, "", `"key":"last"`, m.allCallers[0].header).body
	_, end, _ := strings.Cut(all[strings.LastIndex(all, "\nid: "):], " ")
	end, _, _ = strings.Cut(end, "\n")
	for _, p := range m.allCallers {
		if p.otherTenant {
			continue
		}
		seen := m.readUntil("GET", base+"/changes"+query, "", "id: "+end+"\n", p.header)
		a := httpExchange{"GET", "/changes" + query, "", seen}
		canRead := hasRight(p.shopRights, "read") || p.unrestricted
		if word := p.leakedWord(&a); word != "" || strings.Contains(seen.body, `"key":"last"`) != canRead {
			t.Errorf("the feed of %s leaks %q, or lacks the last document: %.500s", p.name, word, seen.body)
		}
		if !canRead {
			continue
		}
		a.answer.body = m.readFeedSocket(address, query, p)
		if word := p.leakedWord(&a); word != "" {
			t.Errorf("the socket of %s leaks %s: %s", p.name, word, a.answer.body)
		}
	}
}

// readFeedSocket reads all changes up to the last document over a WebSocket.
func (m *matrix) readFeedSocket(address, query string, p *matrixCaller) string {
	ctx, cancel := context.WithTimeout(m.t.Context(), 20*time.Second)
	defer cancel()
	header := http.Header{p.header[0]: {p.header[1]}}
	socket, _, err := websocket.Dial(ctx, "ws://"+address+"/_fabric/_system/_ws/changes"+query, &websocket.DialOptions{HTTPHeader: header})
	if err != nil {
		m.t.Fatal(err)
	}
	defer func() { _ = socket.CloseNow() }()
	socket.SetReadLimit(-1)
	var all strings.Builder
	for !strings.Contains(all.String(), `"key":"last"`) {
		_, text, err := socket.Read(ctx)
		if err != nil {
			m.t.Fatalf("%s: %v after %s", p.name, err, all.String())
		}
		all.Write(text)
	}
	return all.String()
}

// A request inside a batch or an asynchronous job gets the same status as on its own, and leaks nothing.
func TestBatchesAndJobsAreLimited(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		m := newMatrix(t)
		for _, id := range []string{"getDocument", "insertDocuments", "updateDocument", "removeDocument", "exportCollection", "runQuery", "countDocuments", "getCollection",
			"listCollections", "truncateCollection", "importLines", "writeAtomically", "runWorker", "getWorker", "getGraph", "getWhy", "listUsers", "listSlowQueries"} {
			all := openapi.All()
			o, s := &all[slices.IndexFunc(all, func(o openapi.Operation) bool { return o.ID == id })], samples[id]
			for _, p := range m.allCallers {
				if p.otherTenant {
					continue
				}
				method, path, body := s.request(m, p, o, false)
				alone := m.sendUnchecked(method, path, body, p.header...)
				m.restore()
				for way, send := range map[string]func(method, path, body string, p *matrixCaller) *httptest.ResponseRecorder{"a batch": m.sendInBatch, "the background": m.sendAsJob} {
					rec := send(method, path, body, p)
					a := httpExchange{method, path, body, answer{rec.Code, rec.Header(), rec.Body.String()}}
					if word := p.leakedWord(&a); word != "" || a.status != alone.Code {
						t.Errorf("%s for %s in %s: %s %s: %d instead of %d, leaks %q: %.400s", id, p.name, way, method, path, a.status, alone.Code, word, a.answer.body)
					}
					m.restore()
				}
			}
		}
	})
}

// sendInBatch sends a request as the one part of a batch.
func (m *matrix) sendInBatch(method, path, body string, p *matrixCaller) *httptest.ResponseRecorder {
	text := "--XXX\r\nContent-Type: application/x-c8-batchpart\r\n\r\n" + method + " " + path + " HTTP/1.1\r\n\r\n" + body + "\r\n--XXX--\r\n"
	rec := m.sendUnchecked("POST", base+"/batch", text, append(slices.Clone(p.header), "Content-Type", "multipart/form-data; boundary=XXX")...)
	_, status, _ := strings.Cut(rec.Body.String(), "HTTP/1.1 ")
	if code, err := strconv.Atoi(status[:min(3, len(status))]); err == nil {
		rec.Code = code
	}
	return rec
}

// sendAsJob runs a request as an asynchronous job and fetches its reply.
func (m *matrix) sendAsJob(method, path, body string, p *matrixCaller) *httptest.ResponseRecorder {
	begun := m.sendUnchecked(method, path, body, append(slices.Clone(p.header), asyncHeader, "store")...)
	m.awaitJobs()
	return m.sendUnchecked("PUT", base+"/job/"+begun.Header().Get(asyncIDHeader), "", p.header...)
}
