package http_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// createRemoteStrongCollection creates a strong collection whose home, the only location that may write it, is syd. The
// argument home selects ownership per document or per collection.
func (w *world) createRemoteStrongCollection(name, home string) {
	w.t.Helper()
	if len(w.planet.Find("syd")) == 0 {
		w.addSyd()
	}
	defer w.use(w.server)
	w.use(w.gateway("syd"))
	w.good(200, "POST", base+"/collection", `{"name":"`+name+`","strong":{"home":"`+home+`"}}`)
	w.planet.Pass(time.Second) // until the promise is active
}

// queryOf returns the request body for a query.
func queryOf(text string) string { return `{"query":"` + text + `"}` }

// TestStrongReads checks which requests accept the consistency level strong, and that those wait for the owning location.
func TestStrongReads(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.createRemoteStrongCollection("each", schema.HomeDocument)
		w.createRemoteStrongCollection("one", schema.HomeCollection)
		w.good(200, "POST", base+"/collection", `{"name":"plain"}`)
		w.good(202, "POST", base+"/document/plain", `{"_key":"k"}`)
		sydOrigin := w.planet.Fabric("syd", api.SystemFabric).Status().Self
		for _, c := range []struct{ method, path, body, refusal string }{
			{"GET", "/document/each/k", "", ""},
			{"GET", "/document/one/k", "", ""},
			{"GET", "/document/plain/k", "", "have no home"},
			{"PUT", "/document/each?onlyget=true", `["k"]`, ""},
			{"POST", "/document/plain", `{"_key":"l"}`, "write without the header"},
			{"POST", "/document/plain", `[{"_key":"l"}]`, "write without the header"},
			{"GET", "/collection/one/count", "", ""},
			{"GET", "/collection/each/count", "", "has a home of its own"},
			{"GET", "/collection/one", "", "does not read documents"},
			{"POST", "/cursor", queryOf("FOR d IN one RETURN d"), ""},
			{"POST", "/cursor", queryOf("FOR d IN one FOR p IN plain RETURN [d, p]"), ""},
			{"POST", "/cursor", queryOf("FOR d IN one RETURN DOCUMENT('plain/k')"), ""},
			{"POST", "/cursor", queryOf("RETURN [DOCUMENT('each/k'), DOCUMENT('plain/k')]"), ""},
			{"POST", "/cursor", `{"query":"RETURN DOCUMENT('one/k')","options":{"stream":true}}`, ""},
			{"POST", "/cursor", queryOf("FOR d IN each RETURN d"), "read them by key"},
			{"POST", "/cursor", queryOf("FOR d IN plain RETURN d"), "is not strong"},
			{"POST", "/cursor", queryOf("FOR d IN one INSERT {} INTO plain"), "write without the header"},
			{"POST", "/transaction/begin", `{"collections":{"read":["one"]}}`, ""},
			{"POST", "/transaction/begin", `{"collections":{"read":["each"]}}`, ""},
			{"POST", "/transaction/begin", `{"collections":{}}`, ""},
			{"POST", "/transaction/begin", `{"collections":{"read":["plain"]}}`, "is not strong"},
		} {
			w.awaited.Store(nil)
			a := w.call(c.method, base+c.path, c.body, "Selvedge-Consistency", "strong")
			if refused := a.status == 400; refused != (c.refusal != "") || a.status > 404 || !strings.Contains(string(a.body), c.refusal) {
				t.Errorf("%s %s %s: %d %s", c.method, c.path, c.body, a.status, a.body)
			}
			// awaited holds the last wait for replication. An accepted request must wait until this location has all writes that the owning
			// location made before the wait began.
			want := w.awaited.Load()
			if waits := c.refusal == ""; waits != (want != nil) || waits && (!want.Fresh || !want.Now || !slices.Equal(want.Of, []clock.Origin{sydOrigin})) {
				t.Errorf("%s %s %s waits for %+v", c.method, c.path, c.body, want)
			}
		}
		if w.call("GET", base+"/document/one/k", ""); w.awaited.Load() == nil {
			t.Error("a read of a strong document without the header did not wait for the owning location")
		}
		w.loseSyd()
		for _, c := range []struct{ method, path, body string }{{"GET", "/document/each/k", ""}, {"POST", "/cursor", queryOf("FOR d IN one RETURN d")}} {
			a := w.call(c.method, base+c.path, c.body, "Selvedge-Consistency", "strong")
			if a.status != 504 || !strings.Contains(string(a.body), "syd may have written to it and is unreachable") {
				t.Errorf("%s while the owning location is unreachable: %d %s", c.path, a.status, a.body)
			}
		}
	})
}
