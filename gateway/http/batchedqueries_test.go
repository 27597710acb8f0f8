package http_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/batched"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/region"
)

const (
	incrementAll = "FOR d IN c UPDATE d WITH {n: d.n + 1} IN c"
	countByN     = "FOR d IN c COLLECT n = d.n WITH COUNT INTO k RETURN [n, k]"
)

// fillForBatches creates the collection c with 20 documents, and the empty collection o.
func fillForBatches(w *world, options string) {
	w.good(200, "POST", base+"/collection", `{"name":"c"`+options+`}`)
	w.good(200, "POST", base+"/collection", `{"name":"o"`+options+`}`)
	var documents []string
	for i := range 20 {
		documents = append(documents, fmt.Sprintf(`{"_key":"k%02d","i":%[1]d,"n":0,"region":%q}`, i, []string{"eu", "us"}[i%2]))
	}
	w.good(202, "POST", base+"/document/c", "["+strings.Join(documents, ",")+"]")
}

// wantBatched sends one request. want is a part of "STATE SCANNED/TOTAL WRITTEN", or of the error.
func wantBatched(w *world, id, query, options, want string, header ...string) {
	w.t.Helper()
	a := w.call("POST", base+"/query/batched", fmt.Sprintf(`{"id":%q,"query":%q%s}`, id, query, options), header...)
	got := a.body
	var r struct {
		State                          string
		Scanned, Total, WritesExecuted int
	}
	if json.Unmarshal([]byte(got), &r) == nil && a.status == 200 {
		got = fmt.Sprintf("%s %d/%d %d", r.State, r.Scanned, r.Total, r.WritesExecuted)
	}
	switch {
	case strings.Contains(got, want):
	case r.State == "running" && !strings.Contains(options, "maxDocuments"): // a slow machine needs several requests
		wantBatched(w, id, query, options, want, header...)
	default:
		w.t.Errorf("%s%s: got %s, want %s", query, options, got, want)
	}
}

func TestBatchedQueryHandlesEachDocumentOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for _, placement := range []string{``, `,"placement":{"by":"region"}`, `,"placement":{"shardBy":"_key","shards":2}`} {
			w := newRegionWorld(t)
			fillForBatches(w.world, placement)
			const query = "FOR d IN c UPDATE d WITH {n: d.n + 1, at: DATE_NOW()} IN c"
			wantBatched(w.world, "a", query, `,"maxDocuments":3`, "running 3/20 3")
			w.use(w.outsider) // has only what is stored
			var racing sync.WaitGroup
			for range 3 {
				racing.Go(func() { wantBatched(w.world, "a", query, `,"batchSize":2`, "done 20/20 20") })
			}
			racing.Wait()
			wantBatched(w.world, "a", query, ``, "done 20/20 20")
			wantBatched(w.world, "a", incrementAll, ``, "another batched query")
			wantQueryResult(w.world, countByN, "[[1,20]]")
			wantQueryResult(w.world, "RETURN LENGTH(FOR d IN c RETURN DISTINCT d.at)", "[1]")
			wantBatched(w.world, "copy", "FOR d IN c FILTER d.i < 5 UPSERT {_key: d._key} INSERT d UPDATE {} IN o", `,"batchSize":3`, "done 20/20 5")
			wantBatched(w.world, "join", "FOR d IN c FOR e IN o FILTER e.i == d.i - 1 REMOVE d._key IN c", `,"batchSize":3`, "done 20/20 5")
			wantBatched(w.world, "move", "FOR d IN c FILTER d.i > 9 INSERT d INTO o REMOVE d IN c", ``, "done 15/15 20")
			wantQueryResult(w.world, "FOR d IN c SORT d.i RETURN d.i", "[0,6,7,8,9]")
		}
	})
}

func TestBatchedQueryResumesAfterAFailure(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		fillForBatches(w, `,"invariants":{"check":["n < 5"]}`)
		w.good(202, "PATCH", base+"/document/c/k10", `{"n":4}`)
		wantBatched(w, "a", incrementAll, `,"batchSize":4`, "earlier batches stay committed")
		wantQueryResult(w, countByN, "[[0,11],[1,8],[4,1]]")
		w.good(202, "PATCH", base+"/document/c/k10", `{"n":0}`)
		w.good(202, "POST", base+"/document/c", `{"_key":"later","n":0}`)
		wantBatched(w, "a", incrementAll, ``, "done 20/20 20")
		wantQueryResult(w, countByN, "[[0,1],[1,20]]")
		wantBatched(w, "empty", "FOR d IN o REMOVE d IN o", ``, "done 0/0 0")
		w.good(200, "DELETE", base+"/collection/c", "")
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		wantBatched(w, "a", incrementAll, ``, "has been replaced")
	})
}

func TestBatchesShrinkToFitATransaction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := limitedWorld(t, api.Limits{Transactions: api.TransactionLimits{Size: 16 << 10}})
		fillForBatches(w, "")
		for i, options := range []string{"", "OPTIONS {ignoreErrors: true}"} {
			wantBatched(w, fmt.Sprint(i), "FOR d IN c UPDATE d WITH {n: d.n + 1, a: 1..400} IN c "+options, ``, "done 20/20 20")
		}
		wantQueryResult(w, countByN, "[[2,20]]")
	})
}

func TestBatchedQueryHasTheRightsOfItsCaller(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		fillForBatches(w, "")
		ann := w.caller("ann", `{"collections":{"c":["read","write"]},"rows":{"c":"d.i >= 15"},"fields":{"c":{"hide":["region"]}}}`)
		const query = "FOR d IN c FILTER d.region == null UPDATE d WITH {n: d.n + 1} IN c"
		wantBatched(w, "a", query, `,"maxDocuments":2`, "running 2/0 2", ann...)
		wantBatched(w, "a", query, ``, "another batched query")
		wantBatched(w, "a", query, ``, "done 5/5 5", ann...)
		wantQueryResult(w, countByN, "[[0,15],[1,5]]")
		wantBatched(w, "b", incrementAll, `,"maxDocuments":1`, "running 1/20 1")
		wantBatched(w, "b", "", `,"cancel":true`, "query-not-found", ann...)
	})
}

func TestBatchedQueryRespectsPoliciesAndBlocksMoves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		fillForBatches(w.world, `,"placement":{"by":"region"}`)
		w.setPolicy("us", region.Refuse)
		wantBlocked := func(want bool) {
			t.Helper()
			f, _ := w.first.Fabric("demo", api.SystemFabric)
			if err := batched.RefuseMoves(f); (err != nil) != want {
				t.Errorf("moves get %v", err)
			}
		}
		wantBatched(w.world, "a", incrementAll, `,"maxDocuments":4`, "running 4/20 4")
		wantBlocked(true)
		wantBatched(w.world, "a", "", `,"cancel":true`, "cancelled 4/")
		wantBatched(w.world, "a", incrementAll, ``, "cancelled 4/")
		wantBlocked(false)
		wantBatched(w.world, "b", incrementAll, ``, "done 20/20 20")
		wantBlocked(false)
		wantBatched(w.world, "c", incrementAll, ``, "done 10/10 10", euRegionHeader...)
		wantBatched(w.world, "d", "FOR d IN c FILTER d.friend == 'us:k01' REMOVE d IN c", ``, "keys of region us")
		w.good(200, "POST", base+"/collection", `{"name":"global"}`)
		wantBatched(w.world, "d", "FOR d IN c INSERT {} INTO global", ``, "placed differently")
		w.use(w.outsider)
		wantBatched(w.world, "d", incrementAll, ``, "outside-region")
		wantBatched(w.world, "d", "FOR d IN c FILTER d.region == 'eu' REMOVE d IN c", ``, "done 10/10 10")
	})
}

func TestShapesOfBatchedQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		fillForBatches(w, "")
		w.good(202, "POST", base+"/streams/s", "")
		for i, c := range [][2]string{
			{"FOR d IN c RETURN d", "writes nothing"},
			{"FOR i IN 1..3 INSERT {} INTO c", "must begin with FOR"},
			{"FOR d IN _collections INSERT {} INTO c", "no stored keys"},
			{"FOR d IN c LIMIT 3 REMOVE d IN c", "each batch alone"},
			{"FOR d IN c COLLECT n = d.n INSERT {n} INTO o", "each batch alone"},
			{"FOR d IN c REMOVE d IN c RETURN OLD", "leave out RETURN"},
			{"FOR d IN c INSERT {} INTO c", "may only UPDATE"},
			{"FOR d IN c UPDATE d.next WITH {} IN c", "may only UPDATE"},
			{"FOR d IN c UPDATE {_key: d._key, [d.region]: 1} IN c", "may only UPDATE"},
			{"FOR d IN c UPDATE d WITH {n: LENGTH(c)} IN c", "besides its first FOR"},
			{"FOR d IN c FILTER !DOCUMENT('o', d.region) INSERT {} INTO o", "besides its first FOR"},
			{"FOR d IN c FILTER DOCUMENT(d.next) REMOVE d IN c", "name its collection"},
			{"LET r = RAND() FOR d IN c UPDATE d WITH {r} IN c", "another value"},
			{"LET x = (INSERT {} INTO o) FOR d IN c REMOVE d IN c", "in a subquery"},
			{"FOR d IN c UPSERT {_key: d.region} INSERT {_key: d.region, n: 1} UPDATE {n: OLD.n + 1} IN o", "done 20/20 20"},
			{"FOR d IN c FOR i IN 1..2 INSERT {i} INTO s", "done 20/20 40"},
			{"LET top = FIRST(FOR e IN o SORT e.n LIMIT 1 RETURN e.n) FOR d IN c REPLACE {_key: d._key, n: top + DOCUMENT(o, d.region).n} IN c", "done 20/20 20"},
		} {
			wantBatched(w, fmt.Sprint(i), c[0], `,"batchSize":7`, c[1])
		}
		wantBatched(w, "bound", "FOR d IN @@c UPDATE d WITH {n: d.n + @n} IN @@c OPTIONS {ignoreRevs: false}", `,"bindVars":{"@c":"c","n":1}`, "done 20/20 20")
		wantQueryResult(w, countByN, "[[21,20]]")
	})
}
