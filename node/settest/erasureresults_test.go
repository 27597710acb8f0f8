package settest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/value"
)

const endedByErasure = `"errorReason":"erasure"`

// newResultShop has three people in each of the regions eu and ch at fra, and three global rows. The location syd is their outsider.
func newResultShop(t *testing.T) erasureShop {
	s := newErasureShop(testplanet.New(t, "fra/a1", "syd/a1"), "eu", "ch")
	s.await(`POST /collection {"name": "goods"}`)
	for _, name := range []string{"abe", "al", "ana"} {
		s.insert(name)
		s.await(fmt.Sprintf(`POST /document/people {"_key": %q, "region": "ch"}`, name))
		s.await(`POST /document/goods {}`)
	}
	s.awaitOutsider()
	return s
}

func (s erasureShop) awaitOutsider() {
	s.Helper()
	s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "GET /document/people/eu:ana") })
	s.Settle("shop")
}

// openCursor returns the request for the second row of a query.
func (s erasureShop) openCursor(machine, query, options string, headers ...string) func() error {
	s.Helper()
	request := fmt.Sprintf(`POST /cursor {"query": %q, "batchSize": 1, "ttl": 600, "options": {%s}}`, query, options)
	id, _ := s.Call(machine, "shop", request, headers...).Get("id")
	return func() error {
		_, err := s.Try(machine, "shop", "PUT /cursor/"+id.Str(), headers...)
		return err
	}
}

// startJob returns the request for the result of a job.
func (s erasureShop) startJob(machine, request string, headers ...string) func() error {
	s.Helper()
	_, header, err := s.Exchange(machine, "shop", request, append(headers, "X-C8-Async: store")...)
	s.Must(err)
	return func() error {
		_, err := s.Try(machine, "shop", "PUT /job/"+header.Get("X-C8-Async-Id"))
		return err
	}
}

func TestErasureEndsTheCursorsAndJobsOfItsRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newResultShop(t)
		const all, swiss = "FOR p IN people RETURN p", "FOR p IN people FILTER p.region == 'ch' RETURN p"
		const joined = "FOR g IN goods RETURN DOCUMENT(CONCAT('people/eu:ana', SUBSTRING(g._key, 0, 0)))"
		ended, kept := map[string]func() error{}, map[string]func() error{}
		for _, m := range []string{"fra/a1", "syd/a1"} {
			for _, options := range []string{"", `"stream": true`} {
				at := " at " + m + " " + options
				ended["all regions"+at] = s.openCursor(m, all, options)
				ended["a named region"+at] = s.openCursor(m, all, options, "Selvedge-Region: eu")
				ended["a reference"+at] = s.openCursor(m, joined, options)
			}
			kept["another region at "+m] = s.openCursor(m, swiss, "")
			kept["global rows at "+m] = s.openCursor(m, "FOR g IN goods RETURN g", "")
			ended["a job's query at "+m] = s.startJob(m, `POST /cursor {"query": "`+all+`"}`)
			ended["a job's read at "+m] = s.startJob(m, "GET /document/people/eu:ana")
			kept["a job in another region at "+m] = s.startJob(m, "GET /document/people/ch:ana", "Selvedge-Region: ch")
			kept["a job's global query at "+m] = s.startJob(m, `POST /cursor {"query": "FOR g IN goods RETURN g"}`)
		}
		s.Pass(5 * time.Second)
		s.await(erasureOf("eu:ana"), `"complete":true`)
		later := s.openCursor("syd/a1", all, "")
		for name, next := range ended {
			if err := next(); err == nil || !strings.Contains(err.Error(), endedByErasure) {
				t.Errorf("%s: %v", name, err)
			}
		}
		s.Pass(5 * time.Second)
		kept["a cursor from after the erasure"] = later
		for name, next := range kept {
			if err := next(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

func TestEachErasureEndsOnlyEarlierCursors(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newResultShop(t)
		s.insert("bea")
		s.insert("cem")
		s.await(erasureOf("eu:ana"), `"complete":true`)
		for _, subject := range []string{"eu:bea", "eu:cem"} {
			cursors := []func() error{s.openCursor("fra/a1", "FOR p IN people RETURN p", ""), s.openCursor("syd/a1", "FOR p IN people RETURN p", "")}
			s.Pass(5 * time.Second)
			for _, next := range cursors {
				s.Must(next())
			}
			s.await(erasureOf(subject), `"complete":true`)
			for _, next := range cursors {
				s.WantError(next(), endedByErasure)
			}
		}
	})
}

func TestErasureEndsTheCursorsOfAGlobalMaterializedQuery(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const query = "FOR m IN mails RETURN m"
		s := newResultShop(t)
		s.await(globalMails)
		var cursors []func() error
		for _, m := range []string{"fra/a1", "syd/a1"} {
			s.Eventually(func() error {
				return replyHas(s.Planet, m, "shop", `POST /cursor {"query": "`+query+`"}`, "abe@", "ana@")
			})
			cursors = append(cursors, s.openCursor(m, query, ""))
		}
		s.await(erasureOf("eu:ana"), `"complete":true`)
		for _, next := range cursors {
			s.WantError(next(), endedByErasure)
		}
	})
}

func TestErasureEndsTheCursorsOfARegionInAnotherSetThatReadGlobalRows(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const query, inCH = "FOR p IN people FOR m IN mails RETURN m", "Selvedge-Region: ch"
		s := newErasureShop(testplanet.New(t, "fra/a1", "fra/b1"), "eu", "ch")
		s.await(globalMails)
		s.insert("abe")
		s.insert("ana")
		s.await(`POST /document/people {"_key": "bea", "region": "ch"}`)
		s.Move("shop.ch", "fra/b")
		s.await(`POST /cursor {"query": "FOR m IN mails RETURN m"}`, "abe@", "ana@")
		s.Pass(10 * time.Second)
		next := s.openCursor("fra/b1", query, "", inCH)
		s.await(erasureOf("eu:ana"), `"complete":true`)
		s.WantError(next(), endedByErasure)

		next = s.openCursor("fra/b1", query, "", inCH)
		ref := regional.Ref{Tenant: tenant, Fabric: "shop", Region: "ch"}
		_, err := s.Node("fra").Service().Regions.CallAt(s.Ctx(), "fra", ref, "end-results.1", []byte(`["eu/fra/1"]`))
		s.Must(err)
		s.Pass(time.Second)
		s.WantError(next(), endedByErasure)
	})
}

func TestCursorThatIsCutOffWaitsForItsRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newResultShop(t)
		next := s.openCursor("syd/a1", "FOR p IN people RETURN p", "")
		heal := s.Cut("fra", "syd")
		s.Pass(2 * time.Second)
		s.WantError(next(), "cannot confirm")
		heal()
		s.Eventually(next)
	})
}

func TestErasureFreesTheRowsOfAnIdleCursor(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newResultShop(t)
		next := s.openCursor("syd/a1", "FOR p IN people RETURN p", "")
		if s.Node("syd").Service().Figures().CursorBytes == 0 {
			t.Fatal("the cursor holds nothing")
		}
		s.await(erasureOf("eu:ana"), `"complete":true`)
		s.Eventually(func() error {
			if held := s.Node("syd").Service().Figures().CursorBytes; held > 0 {
				return fmt.Errorf("the cursor holds %d bytes", held)
			}
			return nil
		})
		s.WantError(next(), endedByErasure)
	})
}

func TestRestartedMemberStillEndsOlderExports(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newResultShop(t)
		shop, err := s.Node("syd").Fabric("demo", "shop")
		s.Must(err)
		call := &api.Call{Tenant: "demo", FabricName: "shop", Fabric: shop, InFunction: true}
		export, err := s.Node("syd").Service().ExportQuery(s.Ctx(), call, &api.QueryRequest{Text: "FOR p IN people RETURN p"})
		s.Must(err)
		defer export.Close()
		s.await(erasureOf("eu:ana"), `"complete":true`)
		s.Must(takeImage(s.Planet, "fra/a1")())
		s.Eventually(func() error { return replyHas(s.Planet, "syd/a1", "shop", "GET /document/people/eu:abe") })
		s.WantError(export.Each(s.Ctx(), func(value.Value) error { return nil }), "an erasure has ended")
	})
}

// Without the option now, a purge follows the history, which can be shorter than the life of an idempotency key.
func TestPurgeEndsTheResultsOfKeyedCallsInMemory(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Limits.HistoryAge = 5 * time.Second }
		p.Add("fra/a1")
		s := newErasureShop(p, "eu")
		s.insert("ana")
		s.await(`POST /collection {"name": "goods"}`)
		s.await(`PUT /functions/look {"code": "export default (_, db) => { const p = db.get('people', 'eu:ana'); db.insert('goods', {}); return p.mail }"}`)
		call := func() error {
			_, err := s.Try("fra/a1", "shop", "POST /functions/look/call {}", "Idempotency-Key: k")
			return err
		}
		s.Must(call())
		s.Must(call())
		s.await(`POST /regions/eu/erasures {"subject": "eu:ana"}`, `"complete":true`)
		s.WantError(call(), "its result was not kept")
	})
}

// stallReply sends a request behind a reply that fills the connection, and returns a function that reads its own reply.
func (s erasureShop) stallReply(machine, method, path, body string) func() ([]byte, error) {
	s.Helper()
	conn, err := testnet.Dial(s.Context(), "tcp", s.Find(machine)[0].Config.HTTP.Listen)
	s.Must(err)
	s.Cleanup(func() { _ = conn.Close() })
	send := func(method, path, body string) {
		_, err := fmt.Fprintf(conn, "%s /_fabric/shop/_api%s HTTP/1.1\r\nHost: %s\r\nAuthorization: apikey %s\r\nContent-Length: %d\r\n\r\n%s",
			method, path, conn.RemoteAddr(), key, len(body), body)
		s.Must(err)
		s.Pass(time.Second)
	}
	send("POST", "/cursor", `{"query": "FOR i IN 1..200000 RETURN i", "batchSize": 200000}`)
	send(method, path, body)
	return func() ([]byte, error) {
		s.Must(conn.SetReadDeadline(time.Now().Add(10 * time.Second)))
		var data []byte
		var err error
		for i, in := 0, bufio.NewReader(conn); i < 2 && err == nil; i++ {
			var reply *http.Response
			if reply, err = http.ReadResponse(in, nil); err == nil {
				data, err = io.ReadAll(reply.Body)
			}
		}
		return data, err
	}
}

func TestErasureBreaksOffLongReplies(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newErasureShop(testplanet.New(t, "fra/a1", "syd/a1"), "eu")
		for i := range 10 {
			s.await(fmt.Sprintf(`POST /document/people {"_key": "a%d", "region": "eu", "text": "%s"}`, i, strings.Repeat("x", 100_000)))
		}
		s.insert("ana")
		s.await("PUT /files/people/eu:ana/scan " + strings.Repeat("x", 3_000_000) + "ana@")
		s.awaitOutsider()
		stallAll := func() map[string]func() ([]byte, error) {
			replies := map[string]func() ([]byte, error){"a download": s.stallReply("fra/a1", "GET", "/files/people/eu:ana/scan", "")}
			for _, m := range []string{"fra/a1", "syd/a1"} {
				replies["a listing at "+m] = s.stallReply(m, "GET", "/export/people", "")
				replies["an export at "+m] = s.stallReply(m, "POST", "/export", `{"query": "FOR p IN people RETURN p"}`)
			}
			return replies
		}
		for name, read := range stallAll() {
			if data, err := read(); err != nil || !bytes.Contains(data, []byte("ana@")) {
				t.Errorf("without an erasure, %s has %d bytes: %v", name, len(data), err)
			}
		}
		replies := stallAll()
		s.await(erasureOf("eu:ana"), `"complete":true`)
		for name, read := range replies {
			if data, err := read(); err == nil || bytes.Contains(data, []byte("ana@")) {
				t.Errorf("%s has gone on for %d bytes: %v", name, len(data), err)
			}
		}
	})
}
