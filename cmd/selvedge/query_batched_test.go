package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestBatchedQueryThatFailsAtOnceSaysHowToResume(t *testing.T) {
	t.Parallel()
	for status, resumes := range map[int]bool{http.StatusInternalServerError: true, http.StatusBadRequest: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error":true,"code":%d,"errorMessage":"no"}`, status)
		}))
		r := runWith(t, "", nil, "query", "--batched", "m", "FOR d IN c REMOVE d IN c", "--url", server.URL, "--api-key", "demo.root.secret")
		server.Close()
		if strings.Contains(r.err, "the same command resumes") != resumes {
			t.Errorf("status %d: %s", status, r.err)
		}
	}
}
