package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The location knows no atomic truncation, and warns of any other.
func TestTruncationsWarnOrNeedTheUpgrade(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, path, _ := strings.Cut(r.URL.RequestURI(), "/_api")
		requests <- r.Method + " " + path
		w.Header().Set("Content-Type", "application/json")
		reply := `{"warnings":["split"]}`
		if strings.Contains(path, "atomically") {
			w.WriteHeader(http.StatusNotFound)
			reply = `{"error":true,"code":404,"errorNum":404,"errorCode":"route-not-found","errorMessage":"unknown path"}`
		}
		_, _ = io.WriteString(w, reply)
	}))
	defer server.Close()
	c, err := New(Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range []struct {
		plain, atomic string
		send          func(TruncateOptions) ([]string, error)
	}{
		{"PUT /collection/c/truncate", "PUT /collection/c/truncate-atomically", func(o TruncateOptions) ([]string, error) { return c.TruncateWith(t.Context(), "c", o) }},
		{"PUT /kv/c/truncate", "PUT /kv/c/truncate-atomically", func(o TruncateOptions) ([]string, error) { return c.KVTruncateWith(t.Context(), "c", o) }},
		{"DELETE /kv/c/groups?groupID=g", "PUT /kv/c/truncate-atomically?groupID=g", func(o TruncateOptions) ([]string, error) { return c.KVGroup("c", "g").TruncateWith(t.Context(), o) }},
	} {
		warnings, err := form.send(TruncateOptions{})
		if sent := <-requests; sent != form.plain || len(warnings) != 1 || err != nil {
			t.Errorf("%s gives %q, %v; want %s", sent, warnings, err, form.plain)
		}
		_, err = form.send(TruncateOptions{Atomic: true})
		refusal, refused := errors.AsType[*Error](err)
		if sent := <-requests; sent != form.atomic || !refused || refusal.Code != "upgrade-needed" {
			t.Errorf("%s gives %v; want %s", sent, err, form.atomic)
		}
	}
}
