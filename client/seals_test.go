package client

import (
	"io"
	"net/http"
	"testing"
)

// TestSeal checks the requests that seal an increasing field (close it to later writes) and that read the state of the seal.
func TestSeal(t *testing.T) {
	t.Parallel()
	var requests []string
	c, _ := serve(t, Config{}, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests = append(requests, r.Method+" "+r.URL.RequestURI()+" "+string(body))
		answer(w, 200, `{"error":false,"code":200,"field":"highest.amount","sealed":"2026-12-24T12:00:00.000Z","final":true,"value":{"amount":7}}`)
	})
	sealed, err := c.Seal(t.Context(), "lots", "vase", "highest", true)
	if err != nil || !sealed.Final || string(sealed.Value) != `{"amount":7}` || sealed.Sealed == "" {
		t.Errorf("seal: %+v, %v", sealed, err)
	}
	if shown, err := c.Sealing(t.Context(), "lots", "vase", "highest", false); err != nil || shown.Field != "highest.amount" {
		t.Errorf("sealing: %+v, %v", shown, err)
	}
	want := []string{`PUT /_fabric/_system/_api/document/lots/vase/seal?wait=true {"field":"highest"}`, "GET /_fabric/_system/_api/document/lots/vase/seal?field=highest "}
	if len(requests) != 2 || requests[0] != want[0] || requests[1] != want[1] {
		t.Errorf("sent %q, want %q", requests, want)
	}
}
