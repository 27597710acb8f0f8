package http

import (
	"errors"
	"net/http"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/multiplex"
)

// withMultiplexing sends multiplexed requests to the multiplex.Server, and all others to next. A multiplexed request carries
// many small requests, called parts. Like HTTP/2, this layer is below authentication and routing, so each part is authenticated
// and routed separately. It uses the method and path of multipart batches, so a proxy's rules for batches apply to it too.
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
