package http_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// TestOrderedFeed reads a change feed at the consistency level stable, whose order is the same at every location. The feed
// resumes from a token, and its heartbeat names the locations that it is waiting for.
func TestOrderedFeed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address := w.listen()
		w.good(200, "POST", base+"/collection", `{"name":"c","crdt":{"n":{"type":"counter","scale":1}}}`)
		lines, status := events(t, t.Context(), address, "?collection=c&consistency=stable", "")
		if status != 200 {
			t.Fatal(status)
		}
		w.good(202, "POST", base+"/document/c", `{"_key":"k","n":1.5}`)
		w.good(202, "PATCH", base+"/document/c/k", `{"n":3}`)
		first, data := event(t, lines)
		if !strings.Contains(data, `"type":"write","collection":"c","key":"k"`) || strings.Contains(data, `"document"`) {
			t.Errorf("the first write is reported as %s", data)
		}
		_, second := event(t, lines)
		if !strings.Contains(second, `"operations":[{"path":["n"],"type":"delta","value":1.5}]`) || !strings.Contains(second, `"n":3`) {
			t.Errorf("the second write is reported as %s", second)
		}
		again, _ := events(t, t.Context(), address, "?consistency=stable", first)
		if _, data := event(t, again); data != second {
			t.Errorf("the resumed feed starts with %s", data)
		}
		if _, status := events(t, t.Context(), address, "?consistency=strong", ""); status != 400 {
			t.Errorf("a strong feed: %d", status)
		}
		if _, status := events(t, t.Context(), address, "?since="+first, ""); status != 400 {
			t.Errorf("a token of an ordered feed in an unordered feed: %d", status)
		}

		q, err := w.server.BeginFeed(t.Context(), api.Envelope{Authorization: "apikey " + rootKey, Consistency: "stable"})
		w.must(err)
		w.loseSyd()
		w.planet.Pass(time.Minute)
		if got, err := q.FirstBeat(t.Context(), first); err != nil || !strings.HasPrefix(got, "id: "+first+"\n") || !strings.Contains(got, ": waiting for syd\n") {
			t.Errorf("the heartbeat of an idle feed is %q, %v", got, err)
		}
		if m := (api.Message{Token: "x", WaitingFor: []string{"fra", "syd"}}); string(m.AppendJSON(nil)) != `{"transaction":"","token":"x","changes":[],"waitingFor":["fra","syd"]}` {
			t.Errorf("%s", m.AppendJSON(nil))
		}
	})
}
