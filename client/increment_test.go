package client

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestIncrementIsRepeatedUnderOneKey(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		options           WriteOptions
		query, reply, new string
	}{
		{WriteOptions{}, "silent=true", `{}`, ""},
		{WriteOptions{ReturnOld: true}, "returnOld=true&silent=false", `{"old":{"n":3}}`, ""},
		{WriteOptions{ReturnNew: true}, "returnNew=true&silent=false", `{"new":{"n":5}}`, `{"n":5}`},
	} {
		keys := make(chan string, 2)
		c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if r.Method != http.MethodPost || !strings.HasSuffix(r.RequestURI, "/document/totals?overwriteMode=increment&"+test.query) ||
				strings.TrimSpace(string(body)) != `{"_key":"a","n":2}` {
				t.Errorf("got %s %s %s", r.Method, r.RequestURI, body)
			}
			if keys <- r.Header.Get("Idempotency-Key"); len(keys) == 1 {
				hangUp(w)
				return
			}
			answer(w, http.StatusAccepted, test.reply)
		})
		meta, err := c.Increment(t.Context(), "totals", map[string]any{"_key": "a", "n": 2}, test.options)
		if err != nil || string(meta.New) != test.new {
			t.Fatalf("%s: got %s, %v", test.query, meta.New, err)
		}
		if first, second := <-keys, <-keys; first == "" || first != second {
			t.Errorf("the attempts have the keys %q and %q", first, second)
		}
	}
}
