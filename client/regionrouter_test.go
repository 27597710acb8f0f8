package client

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// The client routes requests for the rows of a region to a member, a location that stores the region. With Config.Regional, no
// other location (outsider) even sees their keys.
func TestCallsReachAMember(t *testing.T) {
	t.Parallel()
	const refusal = `{"error":true,"errorNum":30153,"errorCode":"outside-region","region":"eu"}`
	var leaks, writes atomic.Int32
	location := func(own, euURL string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if own != "eu" && strings.Contains(r.URL.Path+string(body), "ana") {
				leaks.Add(1)
			}
			var docs []map[string]string
			switch {
			case strings.HasSuffix(r.URL.Path, "/regions"):
				fmt.Fprintf(w, `{"result":[{"name":"eu","outside":"refuse","urls":[%q]},{"name":"us","member":true}],"placements":{"c":{"by":"f"}}}`, euURL)
			case json.Unmarshal(body, &docs) == nil:
				items := make([]string, len(docs))
				for i, d := range docs {
					if items[i] = refusal; d["f"] == own {
						items[i] = fmt.Sprintf(`{"_key":"%s:%s"}`, own, d["_key"])
						writes.Add(1)
					}
				}
				fmt.Fprintf(w, "[%s]", strings.Join(items, ","))
			case own == "eu" && strings.HasSuffix(r.URL.Path, "old"):
				http.Redirect(w, r, "./us:new", http.StatusPermanentRedirect)
			case (own == "eu") == strings.HasSuffix(r.URL.Path, "us:new"):
				http.Error(w, refusal, http.StatusMisdirectedRequest)
			default:
				fmt.Fprintf(w, `{"count":%d}`, len(r.Header.Get("Selvedge-Region")))
			}
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	us := location("us", location("eu", ""))
	for regional, wantLeaks := range map[bool]int32{true: 0, false: 2} {
		first, _ := New(Config{URL: us, Regional: regional})
		second, _ := first.At(us)
		items, err := first.InsertMany(t.Context(), "c", []byte(`[{"_key":"ana","f":"eu"},{"_key":"bob","f":"us"}]`), WriteOptions{})
		if err != nil || len(items) != 2 || items[0].Key != "eu:ana" || items[1].Key != "us:bob" {
			t.Fatalf("%+v, %v", items, err)
		}
		for _, c := range []*Client{first, second, second} {
			if _, err := c.Remove(t.Context(), "c", "eu:ana", WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := first.Atomic(t.Context(), []Operation{{Op: "remove", Collection: "c", Key: "eu:ana"}}, WriteOptions{}); err != nil {
			t.Error(err)
		}
		third, _ := first.At(us)
		if _, err := third.Remove(t.Context(), "c", "eu:old", WriteOptions{}); err != nil {
			t.Errorf("a subject that has moved: %v", err)
		}
		if n, err := first.InRegion("eu").Count(t.Context(), "c"); err != nil || n == 0 {
			t.Errorf("the member got no header: %v", err)
		}
		if leaked, written := leaks.Swap(0), writes.Swap(0); leaked != wantLeaks || written != 2 {
			t.Errorf("Regional %v: the outsider saw the key %d times, and %d documents were written", regional, leaked, written)
		}
	}
}

func TestFeedsAndLiveQueriesReachAMember(t *testing.T) {
	t.Parallel()
	member, _ := serve(t, Config{}, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "data: {\"result\":[1]}\n\n") })
	for staleTables := range int32(2) {
		var loads, refusals atomic.Int32
		c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/regions") {
				fmt.Fprintf(w, `{"result":[{"name":"eu","outside":"refuse","member":%t,"urls":[%q]}]}`, loads.Add(1) <= staleTables, member.URL())
				return
			}
			refusals.Add(1)
			answer(w, 421, `{"error":true,"errorNum":30153,"errorCode":"outside-region"}`)
		})
		feed, live := c.InRegion("eu").Changes(FeedConfig{}), c.InRegion("eu").Live(Query{}, 0)
		if err := feed.Open(t.Context()); err != nil {
			t.Errorf("feed: %v", err)
		}
		if rows, err := live.Next(t.Context()); err != nil || len(rows) != 1 {
			t.Errorf("live query: %s, %v", rows, err)
		}
		_, _ = feed.Close(), live.Close()
		if n := refusals.Load(); n != staleTables {
			t.Errorf("the outsider got %d requests, want %d", n, staleTables)
		}
		if err := c.InRegion("unlisted").Changes(FeedConfig{}).Open(t.Context()); StatusOf(err) != 421 {
			t.Errorf("a region without a route: %v", err)
		}
	}
}
