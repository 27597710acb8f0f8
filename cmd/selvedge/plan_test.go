package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Setting some limits of a plan leaves its other limits unchanged.
func TestPlanSetKeepsOtherLimits(t *testing.T) {
	t.Parallel()
	requestBodies := make(chan string, 1)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /_fabric/_system/_api/plans", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"result":[{"name":"free","limits":{"fabrics":5,"stored-bytes":100,"streams":20}},{"name":"other","limits":{"collections":1}}]}`)
	})
	mux.HandleFunc("PUT /_fabric/_system/_api/plan/free", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requestBodies <- string(body)
		_, _ = io.WriteString(w, `{}`)
	})
	location := httptest.NewServer(mux)
	defer location.Close()
	runWith(t, "", []string{"SELVEDGE_URL=" + location.URL}, "plan", "set", "free", "streams=50", "fabrics=0").want(t, exitDone, "plan free is set")
	if got, want := <-requestBodies, `{"name":"free","limits":{"stored-bytes":100,"streams":50}}`; got != want {
		t.Errorf("asked for %s, want %s", got, want)
	}
}
