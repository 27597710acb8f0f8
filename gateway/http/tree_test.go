package http

import (
	"maps"
	"net/url"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/gateway/openapi"
)

// Each operation has a handler, each handler an operation, and each form of each path leads to its operation.
func TestEveryOperationIsRouted(t *testing.T) {
	t.Parallel()
	all := openapi.All()
	tree, err := newRoutes(all, handlers)
	if err != nil {
		t.Fatal(err)
	}
	find := func(method, path string) *route {
		segments := strings.Split(strings.TrimSuffix(path, "/...")[1:], "/")
		for i, s := range segments {
			if strings.HasPrefix(s, "{") {
				segments[i] = "x" + s
			}
		}
		if r := tree.root.find(segments, methodOf(method)); r != nil {
			return r
		}
		var have [methods]*route
		return tree.root.findAlternatives(segments, &have)
	}
	for _, o := range all {
		if o.Path == "" {
			continue
		}
		forms := o.Method + " " + o.Path
		if o.Also != "" { // alternative forms "METHOD PATH"
			forms += ";" + o.Also
		}
		for form := range strings.SplitSeq(forms, ";") {
			method, path, _ := strings.Cut(strings.TrimSpace(form), " ")
			got := find(method, path)
			if got != nil && o.When != "" { // a query parameter selects o over another operation with the same path
				got = got.override
			}
			if got == nil || got.ID != o.ID {
				t.Errorf("%s %s leads to %v, want %s", method, path, got, o.ID)
			}
		}
	}
	none := func(*request) error { return nil }
	for name, wrong := range map[string]func(map[string]func(*request) error) []openapi.Operation{
		"an operation without a handler": func(h map[string]func(*request) error) []openapi.Operation { delete(h, "getTime"); return all },
		"a handler without an operation": func(h map[string]func(*request) error) []openapi.Operation { h["brew"] = none; return all },
		"two operations of one path": func(h map[string]func(*request) error) []openapi.Operation {
			h["brew"] = none
			return append(all[:len(all):len(all)], openapi.Operation{Method: "GET", Path: "/collection/{name}", ID: "brew", Spec: operation.Spec{Right: operation.Read}})
		},
	} {
		h := maps.Clone(handlers)
		if _, err := newRoutes(wrong(h), h); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// The method decides whether a path segment is a literal or a parameter: a fabric may be called "user". Each case expects an
// operation id or, if no route matches, a colon and the allowed methods. useLaterParts stands for unimplemented endpoints.
func TestAmbiguousPathsAreRoutedByMethod(t *testing.T) {
	t.Parallel()
	tree, err := newRoutes(openapi.All(), handlers)
	if err != nil {
		t.Fatal(err)
	}
	for asked, want := range map[string]string{"GET /database/user": "listFabricsInFull", "DELETE /database/user": "dropFabric", "GET /transaction/begin": ": POST", "GET /key/validate": "getKey", "GET /restql/import": "getWorker",
		"GET /restql/execute": "getWorker", "PUT /document/c?onlyget=true": "readDocuments", "PUT /document/c": "replaceDocuments", "PUT /gharial/g/edge/e": "replaceEdgeDefinition",
		"GET /document/c/k/l/m": "refuseKey", "PUT /document/c/k/seal": "sealField", "DELETE /document/c/k/seal": ": GET, PUT", "PATCH /database/user": ": GET, DELETE", "GET /nothing": ": ",
		"HEAD /dynamo": "useLaterParts", "GET /streams/ttl": "getStreamsTTL", "POST /streams/clearbacklog": "clearBacklogs", "POST /streams/s/expiry/9": "keepStream", "POST /streams/s/split/9": "useLaterParts", "BREW /dynamo/a/b/c/d": "useLaterParts", "POST /user/u": ": GET, PUT, PATCH, DELETE", "POST /user/u/permission": ": ", "GET /apikey/k/roles": "getKeyRoles", "GET /user/u/database/d/c": "listUserLevels"} {
		method, text, _ := strings.Cut(asked, " ")
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		var p path
		if err := p.cut(u); err != nil {
			t.Fatal(err)
		}
		found, allowed, _ := tree.find(&p, method, query(u.RawQuery))
		got := ": " + allowed
		if found != nil {
			got = found.ID
		}
		if got != want {
			t.Errorf("%s leads to %s, want %s", asked, got, want)
		}
	}
}

// BenchmarkFind measures the route lookup, whose cost should be negligible compared with the operation.
func BenchmarkFind(b *testing.B) {
	tree, err := newRoutes(openapi.All(), handlers)
	if err != nil {
		b.Fatal(err)
	}
	for _, text := range []string{"document/c/k", "kv/c/value/k", "graph/g/vertex/c/k"} {
		b.Run(strings.ReplaceAll(text, "/", "_"), func(b *testing.B) {
			var p path
			if err := p.cut(&url.URL{Path: "/" + text}); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				if found, _, _ := tree.find(&p, "GET", ""); found == nil {
					b.Fatal("not found")
				}
			}
		})
	}
}
