package http_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// firstEventRecorder ends a stream of server-sent events once it has data.
type firstEventRecorder struct {
	*httptest.ResponseRecorder
	end func()
}

func (r firstEventRecorder) Flush() {
	if strings.Contains(r.Body.String(), "data:") {
		r.end()
	}
}

// sendAsRoot is call for requests that the OpenAPI document does not describe.
func (w *world) sendAsRoot(method, path, body string, header ...string) answer {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	hr := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	hr.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(firstEventRecorder{rec, cancel}, hr)
	return answer{rec.Code, rec.Header(), rec.Body.String()}
}

func TestEmptyNameReachesNoOtherRoute(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/kv/values", "")
		w.good(201, "POST", base+"/user", `{"user":"u","passwd":"secret"}`)
		w.good(202, "POST", base+"/graph", `{"name":"g","edgeDefinitions":[{"collection":"e","from":["v"],"to":["v"]}],"orphanCollections":["o"]}`)
		for _, request := range []string{"DELETE /kv//values", "DELETE /kv//values/", "DELETE /graph/g/edge/e/", "DELETE /graph/g/vertex//o", "DELETE /graph/g/vertex/o//",
			"POST /streams/clearbacklog/", "POST /streams//clearbacklog/s", "POST /streams//publish", "PUT /user/u/database/_system/", "PUT /user/u/database/_system/collection/",
			"GET /collection//count"} {
			method, path, _ := strings.Cut(request, " ")
			if got := w.sendAsRoot(method, base+path, `{"grant":"rw"}`); got.status != 400 || !strings.Contains(got.body, "is empty") {
				t.Errorf("%s: %d %s", request, got.status, got.body)
			}
		}
		w.good(200, "GET", base+"//collection/", "")
		w.good(201, "POST", base+"/cursor/", `{"query":"RETURN 1"}`)
		w.good(202, "POST", base+"/document//v", `{"_key":"a"}`)
		w.good(202, "DELETE", base+"/document/v/", `["a"]`)
		w.good(200, "DELETE", base+"/kv/values/", "")
	})
}
