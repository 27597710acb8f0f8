package http

import (
	"errors"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/multiplex"
)

// withMultiplexing passes multiplexed requests, which carry many small requests (parts), to the server parts, and all others to next.
// Like HTTP/2 it is a layer below authentication and routing, which each part goes through by itself.
// It uses the method and path of multipart batches, so the rules that a proxy has for batches apply to it too.
func withMultiplexing(next http.Handler, parts *multiplex.Server) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		prefix, ok := multiplexPrefix(hr)
		if !ok {
			next.ServeHTTP(w, hr)
			return
		}
		w.Header().Set("Access-Control-Allow-Origin", "*")
		if err := parts.Serve(w, hr, prefix); err != nil {
			code := api.BadBatch
			if errors.Is(err, http.ErrServerClosed) {
				code = api.ShuttingDown
			}
			refusal := api.Fail(code, "%v", err)
			w.Header().Set("Content-Type", "application/json; charset=utf-8")
			w.WriteHeader(refusal.Status)
			_, _ = w.Write(refusal.AppendJSON(nil)) // a write fails only if the client has left
		}
	})
}

// multiplexPrefix returns the escaped path up to /_api of a request that asks for multiplexing.
func multiplexPrefix(hr *http.Request) (string, bool) {
	const maxPathBytes = 1024 // each part gets a copy
	if !strings.HasSuffix(hr.URL.Path, "/_api/batch") || len(hr.URL.Path) > maxPathBytes || !multiplex.Requested(hr) {
		return "", false
	}
	var p path
	if p.cut(hr.URL) != nil || p.n != 1 || p.at(0) != "batch" || hr.URL.RawPath != "" && hr.URL.RawPath != hr.URL.EscapedPath() {
		return "", false
	}
	return strings.CutSuffix(hr.URL.EscapedPath(), "/batch")
}
