package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestDeployRefusesOptionUnknownToLocation(t *testing.T) {
	t.Parallel()
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s was sent", r.Method, r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"result":[]}`)
	}))
	defer older.Close()
	c, err := New(Config{URL: older.URL})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.DeployFunction(t.Context(), Deployment{Name: "f", Code: "export default () => 1", RunAs: "caller"})
	if refusal := (*Error)(nil); !errors.As(err, &refusal) || refusal.Code != "upgrade-needed" {
		t.Errorf("got %v, want upgrade-needed", err)
	}
}
