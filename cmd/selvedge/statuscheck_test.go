package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestStatusCheck(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		peer, link    string
		lagMs         int
		self, problem string
	}{
		{"up", "up", 500, `{"ready":true}`, ""},
		{"down", "down", 0, `{"ready":true}`, "syd is down"},
		{"up", "cut", 0, `{"ready":true}`, "the link from fra to syd is cut"},
		{"up", "up", 61_000, `{"ready":true}`, "syd is 61.0 s behind fra"},
		{"up", "up", 0, `{"ready":true,"reasons":["the disk is full"]}`, "fra: the disk is full"},
		{"up", "up", 0, `{"ready":false}`, "fra is not ready"},
		{"up", "up", 0, `{"ready":true,"machines":[{"name":"a","state":"owner"},{"name":"b","state":"drained"}]}`, ""},
		{"up", "up", 0, `{"ready":true,"location":"fra","machines":[{"name":"b","state":"down"}]}`, "machine b of fra is down"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if strings.HasSuffix(r.URL.Path, "/self") {
				fmt.Fprint(w, c.self)
				return
			}
			fmt.Fprintf(w, `{"location":"fra","locations":[{"name":"fra","state":"up"},{"name":"syd","state":%q}],
				"links":[{"from":"fra","to":"syd","state":%q,"lag":{"ms":%d}}]}`, c.peer, c.link, c.lagMs)
		}))
		t.Cleanup(server.Close)
		code := exitFailed
		if c.problem == "" {
			code = exitDone
		}
		runWith(t, "", nil, "status", "--url", server.URL).want(t, exitDone)
		runWith(t, "", nil, "status", "--url", server.URL, "--check").want(t, code, c.problem)
		runWith(t, "", nil, "status", "--url", server.URL, "--check", "--watch").want(t, exitUsage)
	}
}
