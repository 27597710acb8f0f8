package http_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// queryCounts holds the query metrics of one machine.
type queryCounts struct{ requests, received, started, failed uint64 }

func queryCountsOf(s *Server) queryCounts {
	stats := s.Service().Figures()
	counts := queryCounts{started: stats.Started, failed: stats.Failed}
	meter, _ := s.Service().Accounting()
	meter.Each(func(t *metering.Tenant) {
		counts.requests += t.Used().Requests[metering.Queries]
		counts.received += t.Used().In
	})
	return counts
}

// expectQueryAt sends a query to the follower c, which either answers from its read-only copy or forwards it to the machine
// that runs the fabric. It checks the reply, and that only the given machine has run the query. The owner also meters what its followers report.
func (w *machinesWorld) expectQueryAt(machine, want, text, options string, header ...string) {
	w.t.Helper()
	flush := w.first.Service().FlushFollowers
	flush()
	before := map[string]queryCounts{}
	for _, name := range allMachines {
		before[name] = queryCountsOf(w.gateway(name))
	}
	body := fmt.Sprintf(`{"query":%q%s}`, text, options)
	got := w.sendUnchecked("POST", base+"/cursor", body, header...)
	if !strings.Contains(got.Body.String(), want) {
		w.t.Errorf("%.200s: want %s in %s", body, want, got.Body)
	}
	flush()
	for _, name := range allMachines {
		counts := before[name]
		if name == machine || name == owner {
			counts.requests, counts.received = counts.requests+1, counts.received+uint64(len(body))
		}
		if name == machine {
			counts.started++
			if got.Code != http.StatusCreated {
				counts.failed++
			}
		}
		if now := queryCountsOf(w.gateway(name)); now != counts {
			w.t.Errorf("%.200s %q: machine %q has counted %+v, want %+v", body, header, name, now, counts)
		}
	}
}

// The fabric runs on the leader or on a follower. The follower c answers simple reads itself, and forwards other queries.
func TestWhichMachineAnswersAQuery(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, runner := range []string{owner, followerB} {
			w := newMachinesWorld(t)
			w.moveFabric(runner, false)
			w.good(200, "POST", base+"/collection", `{"name":"e","type":3}`)
			for name, spec := range map[string]string{"c": "", "bank": `,"strong":true`, "fast": `,"allowAsync":true`, "agreed": `,"consistency":"stable"`} {
				w.good(200, "POST", base+"/collection", `{"name":"`+name+`"`+spec+`}`)
				w.good(201, "POST", base+"/index?collection="+name, `{"type":"geo","fields":["at"]}`)
				w.expectQueryAt(runner, `"writesExecuted":1`, "INSERT {_key: 'a', n: 7, at: [1, 1]} INTO "+name, "")
				w.good(202, "POST", base+"/document/e", `{"_from":"`+name+`/a","_to":"`+name+`/a"}`)
				at := runner
				if name == "c" { // only the collection with default consistency and durability is read at the follower
					at = followerC
				}
				for _, text := range []string{"FOR d IN %s RETURN d.n", "FOR i IN ['%s'] RETURN DOCUMENT(CONCAT(i, '/a')).n",
					"FOR v IN OUTBOUND '%s/a' e RETURN v.n", "RETURN 7 * LENGTH(%s)", "FOR d IN NEAR('%s', 1, 1, 1) RETURN d.n"} {
					for i, options := range []string{"", `,"skipInaccessibleCollections":true`, `,"stream":true`} {
						w.expectQueryAt(at, `"result":[7]`, fmt.Sprintf(text, name)+strings.Repeat(" ", i), options) // a new text avoids the follower's backoff for forwarded queries
					}
				}
			}
			w.good(201, "POST", base+"/c8qlfunction", `{"name":"my::seven","code":"function () { return 7 }"}`)
			w.expectQueryAt(runner, `[7]`, "RETURN my::seven()", "")
			w.expectQueryAt(runner, `"bank"`, "RETURN COLLECTIONS()", "")
			w.expectQueryAt(runner, `"bank"`, "FOR d IN _collections RETURN d.name", "")
			w.expectQueryAt(runner, `"error":true`, "RETURN", "")
			w.expectQueryAt(runner, `"error":true`, "FOR i IN 1..2 RETURN ASSERT(i < 2, 'no')", `,"stream":true`)
			w.expectQueryAt(followerC, `"count":2`, "FOR i IN 1..2 RETURN i", `,"batchSize":2,"count":true`)
			w.expectQueryAt(runner, `"hasMore":true`, "FOR i IN 1..2 RETURN i", `,"batchSize":1`)
			w.expectQueryAt(runner, `[1]`, "RETURN 1"+strings.Repeat(" ", MaxShortBodyBytes), "")
			w.expectQueryAt(runner, `[1]`, "RETURN 1", "", "Selvedge-Consistency", "stable")
			w.expectQueryAt(runner, `[1]`, "RETURN 1", "", transactionHeader, w.openTransaction())
			for name, text := range map[string]string{"read": "FOR d IN c RETURN d", "write": "INSERT {} INTO c"} {
				w.good(200, "POST", base+"/restql", fmt.Sprintf(`{"query":{"name":%q,"value":%q}}`, name, text))
			}
			w.expectAnsweredBy(followerC, 201, "POST", "/restql/execute/read", "")
			w.expectAnsweredBy(runner, 201, "POST", "/restql/execute/write", "")
			w.expectAnsweredBy(runner, 404, "POST", "/restql/execute/missing", "{}")
		}
	})
}

func TestFollowerQueryPlansTrackSchemaChanges(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		const text = "FOR d IN c FILTER d.n == 7 RETURN d.n"
		for _, runner := range []string{followerB, followerC, owner} {
			w.good(200, "POST", base+"/collection", `{"name":"c"}`)
			w.expectQueryAt(followerC, `"result":[]`, text, "")
			w.good(202, "POST", base+"/document/c", `[{"n":7},{"n":8},{"n":9}]`)
			w.expectQueryAt(followerC, `"scannedFull":3`, text, "")
			index := field(t, w.good(201, "POST", base+"/index?collection=c", `{"type":"persistent","fields":["n"]}`), "id").Str()
			w.expectQueryAt(followerC, `"scannedIndex":1`, text, "")
			w.moveFabric(runner, false)
			w.expectQueryAt(followerC, `"scannedIndex":1`, text, "")
			w.good(200, "DELETE", base+"/index/"+index, "")
			w.expectQueryAt(followerC, `"scannedFull":3`, text, "")
			w.good(200, "DELETE", base+"/collection/c", "")
		}
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.expectQueryAt(followerC, `"result":[]`, text, "")
		w.good(200, "PUT", base+"/collection/c/properties", `{"allowAsync":true}`)
		w.expectQueryAt(owner, `"result":[]`, text, "")
	})
}

func TestQueriesOfAFollowerAreListedAndKilled(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.moveFabric(followerB, false)
		w.good(200, "PUT", base+"/query/properties", `{"slowQueryThreshold":0}`)
		w.expectQueryAt(followerB, `[1]`, "RETURN 1", "")
		if slow := w.call("GET", base+"/query/slow", ""); strings.Count(slow.body, "RETURN 1") != 1 {
			t.Errorf("slow queries: %s", slow.body)
		}
		w.good(200, "PUT", base+"/query/properties", `{"trackSlowQueries":false}`)
		w.expectQueryAt(followerC, `[1]`, "RETURN 1", "")

		w.server.Service().Offload.Budget = time.Millisecond
		var sleeper sync.WaitGroup
		defer sleeper.Wait()
		sleeper.Go(func() { w.expectQueryAt(followerB, "killed", "RETURN SLEEP(90)", "") })
		for ; !t.Failed(); time.Sleep(time.Millisecond) {
			if running := w.good(200, "GET", base+"/query/current", "").Items(); len(running) > 0 {
				w.good(200, "DELETE", base+"/query/"+field(t, running[0], "id").Str(), "")
				return
			}
		}
	})
}

func TestMovesFailNoQuery(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newMachinesWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		var clients sync.WaitGroup
		var done atomic.Bool
		var keys atomic.Int64
		writeAndRead := func() {
			key := keys.Add(1)
			for _, body := range []string{`{"query":"INSERT {_key: 'k%d', n: 7} INTO c RETURN NEW.n"}`, `{"query":"RETURN DOCUMENT('c/k%d').n"}`} {
				if got := w.sendUnchecked("POST", base+"/cursor", fmt.Sprintf(body, key)); !strings.Contains(got.Body.String(), `"result":[7]`) {
					t.Errorf("%s: %s", body, got.Body)
				}
			}
		}
		for range 3 {
			clients.Go(func() {
				for !done.Load() {
					writeAndRead()
					time.Sleep(time.Millisecond)
				}
			})
		}
		for i := range 12 {
			writeAndRead()
			w.moveFabric([]string{followerB, followerC, owner}[i%3], false)
		}
		done.Store(true)
		clients.Wait()
	})
}
