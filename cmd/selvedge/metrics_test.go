package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestMetricsFilterIsAPrefix(t *testing.T) {
	t.Parallel()
	const line = "selvedge_store_syncs_total 4\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, line) }))
	defer server.Close()
	runWith(t, "", nil, "metrics", "--filter", "selvedge_store", "--url", server.URL).wantOut(t, line)
	r := runWith(t, "", nil, "metrics", "--filter", "sync", "--url", server.URL)
	r.wantOut(t, "")
	r.want(t, exitDone, `no metric begins with "sync"`)
}
