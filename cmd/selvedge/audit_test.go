package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAuditFollowKeepsTimeBounds(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, "/changes") {
			fmt.Fprint(w, `{"result":[]}`)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		for _, ms := range []int{999, 1000, 2000, 1999} { // entries of other locations may arrive late
			fmt.Fprintf(w, `data: {"changes":[{"type":"write","document":{"_key":"%013d-fra-a-1","name":"at%d"}}]}`+"\n\n", ms, ms)
		}
		fmt.Fprint(w, "data: not JSON, which ends the command\n\n")
	}))
	defer s.Close()
	for flags, lines := range map[string]int{"": 4, "--until 1h": 4, "--until 0000000002000-fra-a-1": 3, "--since 1000": 3, "--since 1000 --until 1970-01-01T00:00:02Z": 2} {
		r := runWith(t, "", []string{"SELVEDGE_URL=" + s.URL}, strings.Fields("audit --follow "+flags)...)
		r.want(t, exitFailed, "at1000", "at1999")
		if strings.Count(r.out, "\n") != lines {
			t.Fatalf("%q prints\n%swant %d lines", flags, r.out, lines)
		}
	}
}
