package openapi

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"net/http"
	"sync"
	"time"
)

// Handler serves the document of a version of the server. The first request builds the document, so that the start of a location does not wait for it.
func Handler(version string) http.Handler {
	var tag string
	build := sync.OnceValues(func() ([]byte, error) {
		text, err := Document(version)
		sum := fnv.New64a()
		_, _ = sum.Write(text) // a hash never fails
		tag = fmt.Sprintf(`"%016x"`, sum.Sum64())
		return text, err
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, err := build()
		if err != nil {
			http.Error(w, "building the OpenAPI document: "+err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json; charset=utf-8")
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("ETag", tag)
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
	})
}
