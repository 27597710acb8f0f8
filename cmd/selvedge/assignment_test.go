package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// replyWith runs a command against a fake location that answers every request with reply. It returns the result and the requests.
func replyWith(t *testing.T, reply string, args ...string) (result, string) {
	t.Helper()
	var mu sync.Mutex
	var requests strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		requests.WriteString(r.Method + " " + r.URL.Path + " " + string(body) + "\n")
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, reply)
	}))
	r := runWith(t, "secret\n", nil, append(args, "--url", server.URL, "--api-key", "demo.root.secret")...)
	server.Close()
	return r, requests.String()
}

func TestRolesAndAttributesOnTheCommandLine(t *testing.T) {
	t.Parallel()
	const key, role = `{"key":"demo.k.s","keyid":"k","user":"root"`, `{"name":"r","implied":{"collections":{"c":["read"]}},"warnings":["grants read access"]}`
	for _, c := range []struct {
		args, reply, sent, printed string
		code                       int
	}{
		{"key create k --role a,b --fabric shop --attribute n=1 --attribute-json level=1", key + `,"unlimited":false}`,
			`/shop/_api/key {"attributes":{"level":1,"n":"1"},"keyid":"k","roles":["a","b"]}`, "demo.k.s", 0},
		{"key create k", key + `,"unlimited":true}`, `/key {"keyid":"k"}`, "all rights of the user root", 0},
		{"key create k --role a", key + "}", "DELETE /_fabric/_system/_api/key/k", "too old", 1},
		{"key create k --role=", "", "", "--role is empty", 2},
		{"user create u --role a", `{"user":"u","unlimited":false}`, `"roles":["a"]`, "is created", 0},
		{"user create u", `{"user":"u","unlimited":true}`, `"user":"u"`, "all rights", 0},
		{"user create u --role a", `{"user":"u"}`, "DELETE /_fabric/_system/_api/user/u", "too old", 1},
		{"user roles u --attribute-json level=[1,2]", "{}", `{"level":[1,2]}`, "", 0},
		{"ticket --attribute-json level=1", "{}", `"attributes":{"level":1}`, "", 0},
		{"ticket --attribute-json level=high", "", "", "want NAME=JSON", 2},
		{"ticket --role=", "", "", "--role is empty", 2},
		{"role show r", role, "GET", "warning: grants read access", 0},
		{"role set r --hide c.a", role, "PUT", "warning: grants read access", 0},
		{`role set r {"fabric":[],"fields":{"c":{"change":[]}},"warnings":["old"]}`, role, `{"name":"r","fabric":[],"fields":{"c":{"change":[]}}}`, "", 0},
	} {
		r, sent := replyWith(t, c.reply, strings.Fields(c.args)...)
		if r.code != c.code || !strings.Contains(r.out+r.err, c.printed) || !strings.Contains(sent, c.sent) {
			t.Errorf("%s: exit %d, printed %q %q, sent %q; want %d, %q and %q", c.args, r.code, r.out, r.err, sent, c.code, c.printed, c.sent)
		}
	}
}
