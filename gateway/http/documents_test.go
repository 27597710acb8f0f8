package http_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The Location header of a new document is a valid URI for it, whatever characters the key contains.
func TestLocationIsEscaped(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		for _, key := range []string{"plain-1", "100%", "100%25", "it's", "(a)!*", "a:b@c", "a,b;c=d+e$"} {
			a := w.call("POST", base+"/document/c", `{"_key":"`+key+`"}`)
			at := a.header.Get("Location")
			u, err := url.Parse(at)
			if a.status != 202 || err != nil || u.Path != "/_tenant/demo/_fabric/_system/_api/document/c/"+key || strings.ContainsAny(at, ` "'()!*`) {
				t.Errorf("key %s: %d %q: %v", key, a.status, at, err)
				continue
			}
			if got := field(t, w.good(200, "GET", at, ""), "_key").Str(); got != key {
				t.Errorf("%s leads to %s", at, got)
			}
		}
	})
}

// A merge patch (RFC 7396) removes the fields that it sets to null. Plain JSON stores null.
func TestMergePatch(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		w.good(202, "POST", base+"/graph", `{"name":"g","orphanCollections":["v"]}`)
		const old, patch = `{"_key":"k","a":1,"o":{"x":1,"y":2}}`, `{"a":null,"o":{"x":null},"n":{"z":null,"l":[null]}}`
		const removed, kept = `{"n":{"l":[null]},"o":{"y":2}}`, `{"a":null,"n":{"l":[null],"z":null},"o":{"x":null,"y":2}}`
		for _, test := range [][3]string{
			{"application/merge-patch+json", "", removed}, {"Application/Merge-Patch+JSON; charset=utf-8", "", removed},
			{"application/merge-patch+json", "&keepNull=true", kept}, {"application/merge-patch+json", "&waitForSync=false", removed},
			{"application/json", "", kept}, {"application/json", "&keepNull=false", removed}, {"", "", kept},
		} {
			for _, at := range []string{"/document/c", "/graph/g/vertex/v"} {
				w.good(202, "POST", base+at+"?overwrite=true", old)
				a := w.good(202, "PATCH", base+at+"/k?returnNew=true"+test[1], patch, "Content-Type", test[0])
				if got := field(t, a, "new").Without("_id").Without("_key").Without("_rev").String(); got != test[2] {
					t.Errorf("%s with %s%s: %s, want %s", at, test[0], test[1], got, test[2])
				}
			}
		}
	})
}
