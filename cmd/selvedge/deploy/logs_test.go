package deploy

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestLogLinesNameTheirRegion(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("after") == "1" {
			stop()
		}
		fmt.Fprint(w, `{"result":[{"number":1,"region":"eu","level":"log","text":"paid"}]}`)
	}))
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL, APIKey: "key"})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	(&logFollowers{out: &out}).tail(ctx, c, Location{"fra", server.URL}, "pay")
	if !strings.Contains(out.String(), "fra/eu pay log: paid") {
		t.Error(out.String())
	}
}
