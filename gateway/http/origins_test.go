package http_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// CORS allows every header that a route reads, and exposes every header that a reply carries.
func TestCORSCoversAllHeaders(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		list := func(a answer, name string) []string { return strings.Split(a.header.Get(name), ", ") }
		allowed := list(w.call("OPTIONS", base+"/document/c", "", "Origin", "https://elsewhere.example"), "Access-Control-Allow-Headers")
		exposed := list(w.call("GET", base+"/version", "", "Origin", "https://elsewhere.example"), "Access-Control-Expose-Headers")
		for _, name := range []string{"authorization", "content-type", "idempotency-key", "if-match", "selvedge-session", "selvedge-consistency", "selvedge-deadline",
			"x-arango-version", "x-arango-driver", "x-arango-trx-id", "x-arango-async", "x-arango-allow-dirty-read", "x-gdn-trxid", "x-c8-version"} {
			if !slices.Contains(allowed, name) {
				t.Errorf("%s is not allowed", name)
			}
		}
		for _, name := range []string{"etag", "location", "selvedge-session", "x-arango-async-id", "x-c8-async-id", "x-c8-errors"} {
			if !slices.Contains(exposed, name) {
				t.Errorf("%s is not exposed", name)
			}
		}
		files, err := filepath.Glob("*.go")
		if err != nil || len(files) < 20 {
			t.Fatalf("%d files: %v", len(files), err)
		}
		headerName := regexp.MustCompile(`"((?:Selvedge|X-Arango|X-C8|X-Gdn|If|Idempotency|Last-Event|Retry)-[A-Z][A-Za-z0-9-]*)"`)
		found := 0
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range headerName.FindAllStringSubmatch(string(text), -1) {
				found++
				if name := strings.ToLower(m[1]); !slices.Contains(allowed, name) && !slices.Contains(exposed, name) {
					t.Errorf("%s: %s is neither allowed nor exposed to pages of other sites", file, m[1])
				}
			}
		}
		if found < 20 {
			t.Errorf("%d header names found in the source: is the pattern out of date?", found)
		}
	})
}
