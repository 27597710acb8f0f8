package client

import (
	"net/http"
	"slices"
	"testing"
)

// TestOrderedFeed checks that a totally ordered change feed requests the consistency level "stable", and reports the locations that it waits for.
func TestOrderedFeed(t *testing.T) {
	t.Parallel()
	c, _ := serve(t, Config{Consistency: "bounded=1s"}, func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Selvedge-Consistency"); got != "stable" {
			t.Errorf("the feed asks for %q", got)
		}
		_, _ = w.Write([]byte("id: a\n\n: waiting for syd, fra\n\nid: b\ndata: " +
			`{"transaction":"1","changes":[{"type":"write","operations":[{"type":"delta","path":["n"],"value":2}]}]}` + "\n\n"))
	})
	var waitingFor []string
	feed := c.Changes(FeedConfig{Consistency: "stable", Waiting: func(names []string) { waitingFor = names }})
	defer func() { _ = feed.Close() }()
	m, err := feed.Next(t.Context())
	if err != nil || m.Token != "b" || len(m.Changes) != 1 || string(m.Changes[0].Operations[0].Value) != "2" {
		t.Errorf("received %+v, %v", m, err)
	}
	if !slices.Equal(waitingFor, []string{"syd", "fra"}) {
		t.Errorf("waits for %q", waitingFor)
	}
}
