package http_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// FuzzCursors sends bodies and numbers of batches to the cursor of a location: whatever comes, the answer is an envelope
// or rows, and nothing is left open that a deletion would not free.
func FuzzCursors(f *testing.F) {
	w := newWorld(f)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	f.Add(`{"query":"FOR i IN 1..5 RETURN i","batchSize":2,"options":{"allowRetry":true}}`, "2")
	f.Add(`{"query":"FOR d IN c FILTER d.a == @a RETURN d","bindVars":{"a":[1]},"count":true}`, "")
	f.Add(`{"query":"INSERT {a: 1} INTO c RETURN NEW","options":{"stream":true,"profile":2}}`, "x")
	f.Add(`{"query":"RETURN","memoryLimit":1,"maxRuntime":0.001}`, "-1")
	f.Fuzz(func(t *testing.T, body, batch string) {
		if strings.Contains(strings.ToUpper(body), "SLEEP") {
			return
		}
		a := w.send(t, "POST", base+"/cursor", body, "Selvedge-Deadline", "200ms")
		v, err := value.Parse([]byte(a.body), value.DefaultLimits)
		if err != nil || a.status == 500 {
			t.Fatalf("%s: %d %s: %v", body, a.status, a.body, err)
		}
		checkShape(t, body, a.status, v)
		more, _ := v.Get("hasMore")
		if a.status != 201 || !more.Bool() {
			return
		}
		id := base + "/cursor/" + field(t, v, "id").Str()
		if next := w.send(t, "POST", id+"/"+url.PathEscape(batch), ""); next.status == 500 {
			t.Errorf("%s, batch %q: %s", body, batch, next.body)
		}
		if end := w.send(t, "DELETE", id, ""); end.status != 202 && end.status != 404 {
			t.Errorf("%s: %d %s", body, end.status, end.body)
		}
	})
}
