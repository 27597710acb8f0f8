package http_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The document is malformed at its end, so a parser would have given 400.
func TestOversizeDocumentsAreNotParsed(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		large := `{"a":"` + strings.Repeat("x", 4<<20+2000) + `"?}`
		for _, c := range []struct {
			path, body string
			status     int
		}{
			{"/document/c", large, 413},
			{"/document/c?transaction=all", "[{}," + large + "]", 413},
			{"/document/c", "[{}," + large + ",{}]", 202},
			{"/import?collection=c&details=true&type=array", "[{}," + large + ",{}]", 201},
			{"/import?collection=c&details=true&type=documents", "{}\n" + large + "\n{}", 201},
		} {
			if got := w.sendUnchecked("POST", base+c.path, c.body); got.Code != c.status || !strings.Contains(got.Body.String(), "document too large") {
				t.Errorf("%s: %d %.300s", c.path, got.Code, got.Body)
			}
		}
		wantQueryResult(w, "RETURN LENGTH(c)", "[6]")
	})
}
