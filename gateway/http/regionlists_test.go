package http_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

func newListWorld(t *testing.T) *regionWorld {
	w := newRegionWorld(t)
	w.good(200, "POST", base+"/kv/c", `{"placement":{"by":"_key"}}`)
	w.good(202, "PUT", base+"/kv/c/value", regionalPairs)
	w.good(200, "POST", base+"/collection", `{"name":"d","placement":{"by":"_key"}}`)
	w.good(202, "POST", base+"/document/d", `[{"_key":"eu:a;+"},{"_key":"eu:b","A":"é\n<","_j":1e30},{"_key":"us:c","n":9007199254740993}]`)
	w.good(200, "POST", base+"/collection", `{"name":"p","placement":{"by":"site"},"timeseries":{"series":["site"],"time":"at","values":["v"]}}`)
	w.good(202, "POST", base+"/timeseries/p", `[{"site":"us","at":[1,2],"v":[1,2]},{"site":"eu","at":[1],"v":[3]}]`)
	return w
}

// collectionReads are requests, each with a part of its reply.
var collectionReads = map[string]string{
	"GET /collection/d/count":                 `"count":3`,
	"GET /collection/d/figures":               `"documents":3`,
	"GET /collection/p/figures":               `"arrivedBatches":2`,
	"GET /kv/c/count":                         `"count":6`,
	"GET /kv/c/keys":                          `"us:c"]`,
	"POST /kv/c/values?order=desc":            `[{"_id":"c/us:c"`,
	"GET /export/d?limit=0":                   `[{"_key":"eu:a;+"},`,
	"GET /export/d?after=eu:a%3B%2B":          `[{"_key":"eu:b","A"`,
	"GET /export/d?format=jsonl&limit=9":      `9007199254740993`,
	"GET /export/d?format=csv&columns=_key,n": `us:c,9007199254740993`,
	"GET /export/p?offset=1":                  `"site":"us"`,
}

func TestOutsidersGiveTheSameCountsAndLists(t *testing.T) {
	testnet.Run(t, compareMemberAndOutsider) // no time passes, so the figures of the points stay the same
}

func compareMemberAndOutsider(t *testing.T) {
	w := newListWorld(t)
	first := map[string]string{}
	readAll := func(place string) {
		for request, want := range collectionReads {
			method, path, _ := strings.Cut(request, " ")
			got := w.sendAsRoot(method, base+path, "").body
			if first[request] == "" {
				first[request] = got
			}
			if got != first[request] || !strings.Contains(got, want) {
				t.Errorf("%s %s: %s\nwant %s with %s", request, place, got, first[request], want)
			}
		}
	}
	readAll("at a member")
	w.use(w.outsider)
	readAll("at an outsider")
	synctest.Wait() // the listings close their snapshots in the background, through the handlers

	w.good(200, "PUT", base+"/kv/c/truncate", "")
	w.expectKV("count", "count", "0")
	truncated := w.good(200, "PUT", base+"/collection/d/truncate", "", "Idempotency-Key", "k")
	w.good(202, "POST", base+"/document/d", `{"_key":"eu:new"}`)
	repeated := w.good(200, "PUT", base+"/collection/d/truncate", "", "Idempotency-Key", "k")
	if n := field(t, w.good(200, "GET", base+"/collection/d/count", ""), "count"); n.String() != "1" || repeated.String() != truncated.String() {
		t.Errorf("a repeated truncation leaves %s documents, and answers %s", n, repeated)
	}
}

func TestReadsNameASilentRegion(t *testing.T) {
	testnet.Run(t, readFromSilentRegions)
}

func readFromSilentRegions(t *testing.T) {
	w := newListWorld(t)
	w.use(w.outsider)
	w.interceptAll(func(ctx context.Context, method string, in regional.Inbound, serve regional.Handler) ([]byte, error) {
		<-t.Context().Done()
		return nil, ctx.Err()
	})
	var requests sync.WaitGroup
	for _, request := range append(slices.Collect(maps.Keys(collectionReads)), "GET /kv/c/groups", "GET /kv/c/count?groupID=g") {
		method, path, _ := strings.Cut(request, " ")
		want := "eu"
		if strings.Contains(path, "desc") {
			want = "us"
		}
		for _, deadline := range []string{"", "700ms"} {
			requests.Go(func() {
				a := w.sendAsRoot(method, base+path, "", deadlineHeader, deadline)
				// The request and its call to the member reach their deadline at the same instant, and either may report it.
				timedOut := a.status == 504 || a.status == 503 && strings.Contains(a.body, "which has not answered")
				if !timedOut || !strings.Contains(a.body, `region \"`+want) || !strings.Contains(a.body, `"region":"`+want) {
					t.Errorf("%s with the deadline %q: %s", request, deadline, a.body)
				}
			})
		}
	}
	requests.Wait()
}

func TestListPagesAreBoundedOnEveryLayout(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newRegionWorld(t)
		large := strings.Repeat("x", 900<<10)
		for name, spec := range map[string]string{"global": `{}`, "placed": `{"placement":{"by":"_key"}}`} {
			w.good(200, "POST", base+"/kv/"+name, spec)
			keys := strings.Fields("eu:1 eu:2 eu:3 eu:4 eu:5 eu:6 us:1 us:2")
			for _, key := range keys {
				w.good(202, "PUT", base+"/kv/"+name+"/value", fmt.Sprintf(`{"_key":"%s","value":"%s"}`, key, large))
			}
			w.converge()
			for _, server := range []*Server{w.member, w.outsider} {
				session := server.Backend().Dispatcher.NewSession("127.0.0.1")
				session.Authorization = "apikey " + rootKey
				list := command.List{Collection: name, KeyValue: true, Range: command.Range{Offset: 1, Limit: 6}}
				for i, want := range [][]string{keys[1:6], keys[6:7]} {
					page, err := dispatch.Run(t.Context(), session, list)
					matches := slices.EqualFunc(page.Rows, want, func(d api.Document, key string) bool { return d.Key == key && len(d.Text) > len(large) })
					if err != nil || !matches || page.More != (i == 0) {
						t.Fatalf("%s, page %d: %d rows, more %v, %v; want %v", name, i, len(page.Rows), page.More, err, want)
					}
					list = list.Next(page)
				}
			}
		}
	})
}
