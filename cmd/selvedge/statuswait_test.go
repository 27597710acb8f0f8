package main

import (
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

// A location becomes a member of a new fabric one network delay before it opens the fabric.
func TestStatusWaitsForAMemberToOpenTheFabric(t *testing.T) {
	t.Parallel()
	var refusals atomic.Int64
	syd := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reply := map[string]any{"location": "syd"}
		if refusals.Add(-1) >= 0 {
			w.WriteHeader(http.StatusNotFound)
			reply = map[string]any{"error": true, "errorNum": client.NumFabricNotFound, "errorMessage": "fabric not found"}
		}
		_ = json.NewEncoder(w).Encode(reply)
	}))
	defer syd.Close()
	fra := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"location": "fra", "locations": []map[string]string{{"name": "fra"}, {"name": "syd", "url": syd.URL}}})
	}))
	defer fra.Close()

	refusals.Store(3)
	runWith(t, "", nil, "status", "--wait", "--url", fra.URL).want(t, exitDone, "fra, syd: all have")
	if refusals.Load() >= 0 {
		t.Error("the command ended before syd had the fabric")
	}
	refusals.Store(math.MaxInt64)
	runWith(t, "", nil, "status", "--wait", "--url", fra.URL, "--timeout", "2s").want(t, exitFailed, "after 2s", "syd has not opened the fabric")
	runWith(t, "", nil, "status", "--wait", "--url", syd.URL).want(t, exitFailed, "fabric not found") // as for a mistyped name
}
