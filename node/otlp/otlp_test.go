package otlp

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/tracing"
)

// silentNet connects to a collector in memory that reads requests and never answers.
type silentNet struct{ env.Net }

func (silentNet) Dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, far) }()
	return near, nil
}

func open(t *testing.T, endpoint string, network env.Net, log io.Writer) *Backend {
	t.Helper()
	b, err := New(Config{Endpoint: endpoint, Headers: []string{"X-Key=hush"}, Net: network, Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestASilentCollectorDelaysOnlyClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		b, start := open(t, "http://127.0.0.1:4318", silentNet{}, &log), time.Now()
		for range 2 * maxQueuedSpans {
			_, span := b.Start("", tracing.Server, "read")
			span.End("")
		}
		recorded := time.Since(start)
		b.Close(t.Context())
		if closed := time.Since(start); recorded != 0 || closed != closeTimeout || strings.Count(log.String(), "spans are dropped") != 1 {
			t.Errorf("recorded after %v and closed after %v of virtual time, with the log %s", recorded, closed, &log)
		}
	})
}

func TestHeadersReachOnlyTheEndpoint(t *testing.T) {
	t.Parallel()
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/own/path" || r.Header.Get("X-Key") != "hush" {
			t.Errorf("a request to %s with %v", r.URL, r.Header)
		}
		w.Header().Set("Location", "/elsewhere")
		http.Error(w, "the key hush has moved", http.StatusTemporaryRedirect)
	}))
	defer collector.Close()
	var log strings.Builder
	b := open(t, collector.URL+"/own/path", env.Real().Net, &log)
	_, span := b.Start("", tracing.Server, "not UTF-8: \xff")
	span.End("")
	err := b.provider.ForceFlush(t.Context())
	b.Close(t.Context())
	if text := log.String(); err != nil || !strings.Contains(text, "status 307") || strings.Contains(text, "hush") {
		t.Errorf("%v, with the log %s", err, text)
	}
}
