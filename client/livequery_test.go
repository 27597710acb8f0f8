package client

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// A live query applies changes to its rows, and reconnects when its connection breaks or the location is overloaded.
func TestLiveQuery(t *testing.T) {
	t.Parallel()
	var connections atomic.Int32
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		var body struct{ Query string }
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || body.Query != "RETURN 1" || !strings.HasSuffix(r.URL.Path, "/live") || r.URL.RawQuery != "every=5" {
			t.Errorf("asked %s?%s for %q, %v", r.URL.Path, r.URL.RawQuery, body.Query, err)
		}
		text := "data: {\"result\":[1,2]}\n\n: heartbeat\n\ndata: {\"changes\":[{\"at\":0,\"remove\":1,\"insert\":[]},{\"at\":1,\"remove\":0,\"insert\":[3,4]}]}\n\n"
		switch connections.Add(1) {
		case 2:
			text = "event: error\ndata: {\"error\":true,\"code\":503,\"errorNum\":30001,\"errorMessage\":\"overloaded\"}\n\n"
		case 3:
			text = "data: {\"result\":[9]}\n\nevent: error\ndata: {\"error\":true,\"code\":403,\"errorNum\":11,\"errorMessage\":\"no\"}\n\n"
		}
		_, _ = w.Write([]byte(text))
	})
	live := c.Live(Query{Text: "RETURN 1"}, 5e9)
	defer func() { _ = live.Close() }()
	for _, want := range []string{"[1,2]", "[2,3,4]", "[9]"} {
		rows, err := live.Next(t.Context())
		if got, _ := json.Marshal(rows); err != nil || string(got) != want {
			t.Errorf("rows %s, %v; want %s", got, err, want)
		}
	}
	if _, err := live.Next(t.Context()); StatusOf(err) != 403 || !strings.Contains(err.Error(), "no") {
		t.Errorf("the loss of permission is reported as %v", err)
	}
}

func TestLiveQueryRefusesChangeOutOfRange(t *testing.T) {
	t.Parallel()
	for _, change := range []string{`{"at":-1}`, `{"at":3}`, `{"at":1,"remove":-1}`, `{"at":1,"remove":2}`, `{"at":1,"remove":9223372036854775807}`} {
		c, _ := serve(t, Config{}, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(`data: {"result":[1,2],"changes":[` + change + "]}\n\n"))
		})
		live := c.Live(Query{Text: "RETURN 1"}, 0)
		if _, err := live.Next(t.Context()); err == nil || !strings.Contains(err.Error(), "not understood") {
			t.Errorf("%s: %v", change, err)
		}
		_ = live.Close()
	}
}
