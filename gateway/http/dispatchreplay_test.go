package http

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/metering"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/internal/env"
)

// queryCounts is what one machine has counted.
type queryCounts struct{ requests, received, started, failed uint64 }

func (m *testMachine) queryCounts() queryCounts {
	figures := m.server.service.Figures()
	counts := queryCounts{started: figures.Started, failed: figures.Failed}
	meter, _ := m.server.service.Accounting()
	meter.Each(func(t *metering.Tenant) {
		counts.requests += t.Used().Requests[metering.Queries]
		counts.received += t.Used().In
	})
	return counts
}

// queriedAt sends a query to c, and checks its reply and that one machine alone has counted it.
func (w *machinesWorld) queriedAt(machine, want, text, options string, header ...string) {
	w.t.Helper()
	before := map[string]queryCounts{}
	for name, m := range w.machines {
		before[name] = m.queryCounts()
	}
	body := fmt.Sprintf(`{"query":%q%s}`, text, options)
	got := w.quiet("POST", base+"/cursor", body, header...)
	if !strings.Contains(got.Body.String(), want) {
		w.t.Errorf("%.200s: want %s in %s", body, want, got.Body)
	}
	for name, m := range w.machines {
		counts := before[name]
		if name == machine {
			counts.requests, counts.started, counts.received = counts.requests+1, counts.started+1, counts.received+uint64(len(body))
			if got.Code != http.StatusCreated {
				counts.failed++
			}
		}
		if now := m.queryCounts(); now != counts {
			w.t.Errorf("%.200s %q: machine %q has counted %+v, want %+v", body, header, name, now, counts)
		}
	}
}

func TestWhichMachineAnswersAQuery(t *testing.T) {
	t.Parallel()
	for _, runs := range []string{routing.Owner, "b"} {
		w := newMachinesWorld(t)
		w.settles.Store(true)
		w.move(runs, false)
		w.good(200, "POST", base+"/collection", `{"name":"e","type":3}`)
		for name, spec := range map[string]string{"c": "", "bank": `,"strong":true`, "fast": `,"allowAsync":true`, "agreed": `,"consistency":"stable"`} {
			w.good(200, "POST", base+"/collection", `{"name":"`+name+`"`+spec+`}`)
			w.good(201, "POST", base+"/index?collection="+name, `{"type":"geo","fields":["at"]}`)
			w.queriedAt(runs, `"writesExecuted":1`, "INSERT {_key: 'a', n: 7, at: [1, 1]} INTO "+name, "")
			w.good(202, "POST", base+"/document/e", `{"_from":"`+name+`/a","_to":"`+name+`/a"}`)
			at := runs
			if name == "c" {
				at = "c"
			}
			for _, text := range []string{"FOR d IN %s RETURN d.n", "FOR i IN ['%s'] RETURN DOCUMENT(CONCAT(i, '/a')).n",
				"FOR v IN OUTBOUND '%s/a' e RETURN v.n", "RETURN 7 * LENGTH(%s)", "FOR d IN NEAR('%s', 1, 1, 1) RETURN d.n"} {
				for i, options := range []string{"", `,"skipInaccessibleCollections":true`, `,"stream":true`} {
					w.queriedAt(at, `"result":[7]`, fmt.Sprintf(text, name)+strings.Repeat(" ", i), options) // a new text is not paused
				}
			}
		}
		w.good(201, "POST", base+"/c8qlfunction", `{"name":"my::seven","code":"function () { return 7 }"}`)
		w.queriedAt(runs, `[7]`, "RETURN my::seven()", "")
		w.queriedAt(runs, `"bank"`, "RETURN COLLECTIONS()", "")
		w.queriedAt(runs, `"bank"`, "FOR d IN _collections RETURN d.name", "")
		w.queriedAt(runs, `"error":true`, "RETURN", "")
		w.queriedAt(runs, `"error":true`, "FOR i IN 1..2 RETURN ASSERT(i < 2, 'no')", `,"stream":true`)
		w.queriedAt("c", `"count":2`, "FOR i IN 1..2 RETURN i", `,"batchSize":2,"count":true`)
		w.queriedAt(runs, `"hasMore":true`, "FOR i IN 1..2 RETURN i", `,"batchSize":1`)
		w.queriedAt(runs, `[1]`, "RETURN 1"+strings.Repeat(" ", maxShortBodyBytes), "")
		w.queriedAt(runs, `[1]`, "RETURN 1", "", "Selvedge-Consistency", "stable")
		w.queriedAt(runs, `[1]`, "RETURN 1", "", transactionHeader, w.openTransaction())
		for name, text := range map[string]string{"read": "FOR d IN c RETURN d", "write": "INSERT {} INTO c"} {
			w.good(200, "POST", base+"/restql", fmt.Sprintf(`{"query":{"name":%q,"value":%q}}`, name, text))
		}
		w.answeredBy("c", 201, "POST", "/restql/execute/read", "")
		w.answeredBy(runs, 201, "POST", "/restql/execute/write", "")
		w.answeredBy(runs, 404, "POST", "/restql/execute/missing", "{}")
	}
}

func TestFollowedPlansKeepUpWithTheSchema(t *testing.T) {
	t.Parallel()
	w := newMachinesWorld(t)
	const text = "FOR d IN c FILTER d.n == 7 RETURN d.n"
	for _, runs := range []string{"b", "c", routing.Owner} {
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.queriedAt("c", `"result":[]`, text, "")
		w.good(202, "POST", base+"/document/c", `[{"n":7},{"n":8},{"n":9}]`)
		w.queriedAt("c", `"scannedFull":3`, text, "")
		index := field(t, w.good(201, "POST", base+"/index?collection=c", `{"type":"persistent","fields":["n"]}`), "id").Str()
		w.queriedAt("c", `"scannedIndex":1`, text, "")
		w.move(runs, false)
		w.queriedAt("c", `"scannedIndex":1`, text, "")
		w.good(200, "DELETE", base+"/index/"+index, "")
		w.queriedAt("c", `"scannedFull":3`, text, "")
		w.good(200, "DELETE", base+"/collection/c", "")
	}
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	w.queriedAt("c", `"result":[]`, text, "")
	w.good(200, "PUT", base+"/collection/c/properties", `{"allowAsync":true}`)
	w.queriedAt(routing.Owner, `"result":[]`, text, "")
}

func TestQueriesOfAFollowerAreListedAndKilled(t *testing.T) {
	t.Parallel()
	w := newMachinesWorld(t)
	w.move("b", false)
	w.good(200, "PUT", base+"/query/properties", `{"slowQueryThreshold":0}`)
	w.queriedAt("b", `[1]`, "RETURN 1", "")
	if slow := w.call("GET", base+"/query/slow", ""); strings.Count(slow.body, "RETURN 1") != 1 {
		t.Errorf("slow queries: %s", slow.body)
	}
	w.good(200, "PUT", base+"/query/properties", `{"trackSlowQueries":false}`)
	w.queriedAt("c", `[1]`, "RETURN 1", "")

	w.server.service.Offload.Budget = time.Millisecond
	var sleeper sync.WaitGroup
	defer sleeper.Wait()
	sleeper.Go(func() { w.queriedAt("b", "killed", "RETURN SLEEP(90)", "") })
	for !t.Failed() {
		if running := w.good(200, "GET", base+"/query/current", "").Items(); len(running) > 0 {
			w.good(200, "DELETE", base+"/query/"+field(t, running[0], "id").Str(), "")
			return
		}
	}
}

func TestMovesFailNoQuery(t *testing.T) {
	t.Parallel()
	w := newMachinesWorld(t)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	var clients sync.WaitGroup
	var done atomic.Bool
	var keys atomic.Int64
	writeAndRead := func() {
		key := keys.Add(1)
		for _, body := range []string{`{"query":"INSERT {_key: 'k%d', n: 7} INTO c RETURN NEW.n"}`, `{"query":"RETURN DOCUMENT('c/k%d').n"}`} {
			if got := w.quiet("POST", base+"/cursor", fmt.Sprintf(body, key)); !strings.Contains(got.Body.String(), `"result":[7]`) {
				t.Errorf("%s: %s", body, got.Body)
			}
		}
	}
	for range 3 {
		clients.Go(func() {
			for !done.Load() {
				writeAndRead()
			}
		})
	}
	for i := range 12 {
		writeAndRead()
		w.move([]string{"b", "c", routing.Owner}[i%3], false)
	}
	done.Store(true)
	clients.Wait()
}

type readDeadlineRecorder struct {
	http.ResponseWriter
	deadline time.Time
}

func (r *readDeadlineRecorder) SetReadDeadline(at time.Time) error {
	r.deadline = at
	return nil
}

func TestReplayedBodyLeavesNoReadDeadline(t *testing.T) {
	t.Parallel()
	w := new(readDeadlineRecorder)
	_, err := io.ReadAll(&proxiedBody{body: strings.NewReader("{}"), control: http.NewResponseController(w), clock: env.RealClock()})
	if err != nil || !w.deadline.IsZero() {
		t.Errorf("a long query would be cancelled at %s: %v", w.deadline, err)
	}
}
