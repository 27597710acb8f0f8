package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestParseSince(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{"": {}, "0s": now, "2h": now.Add(-2 * time.Hour), "2026-01-31T12:00:00+01:00": now.Add(-time.Hour)} {
		if got, err := parseSince(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q gives %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"-2h", "yesterday"} {
		if _, err := parseSince(text, now); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestRetrySaysThatRequestsAreOnlyQueued(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"result": {"retried": 1}}`)
	}))
	defer server.Close()
	environment := []string{"SELVEDGE_URL=" + server.URL, "SELVEDGE_API_KEY=demo.root.secret"}
	runWith(t, "", environment, "fn", "faults", "retry", "hook").want(t, 0, "original URL", "stream read hook-faults")
}
