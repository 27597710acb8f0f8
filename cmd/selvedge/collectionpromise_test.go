package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Adding or dropping a promise (a constraint of a collection) sends a change that preserves the other constraints.
func TestPromiseCommandsKeepTheOtherPromises(t *testing.T) {
	t.Parallel()
	changes := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		warnings := ""
		if r.Method == http.MethodPut {
			body, _ := io.ReadAll(r.Body)
			changes <- string(body)
			warnings = `"unique(email) is withdrawn"`
		}
		fmt.Fprintf(w, `{"name":"users","invariants":{"unique":[["email"],["a","b"]],"reference":{"team":"teams"}},"warnings":[%s],"promises":[`+
			`{"name":"unique(email)","state":"active"},{"name":"unique(a,b)","state":"active"},{"name":"reference(team)","state":"active"}]}`, warnings)
	}))
	defer server.Close()
	run := func(line string) result {
		return runWith(t, "", nil, strings.Fields("collection promise "+line+" --api-key demo.root.secret --url "+server.URL)...)
	}
	const base = `{"baseInvariants":{"unique":[["email"],["a","b"]],"reference":{"team":{"collection":"teams"}}},`
	for line, want := range map[string]string{
		"add users --unique badge --unique email":   base + `"invariants":{"unique":[["email"],["a","b"],["badge"]]}}`,
		"add users --strong --reference site=sites": base + `"invariants":{"reference":{"site":{"collection":"sites"},"team":{"collection":"teams"}}},"strong":true}`,
		"drop users unique(email) reference(team)":  base + `"invariants":{"reference":{},"unique":[["a","b"]]}}`,
	} {
		r := run(line)
		if r.code != exitDone {
			t.Fatalf("%s: %s", line, r.err)
		}
		if sent, warned := <-changes, strings.Contains(r.err, "warning: unique(email)"); sent != want || warned != strings.HasPrefix(line, "add") {
			t.Errorf("%s sent %s and said %q, want %s", line, sent, r.err, want)
		}
	}
	run("drop users unique(badge)").want(t, exitFailed, `has no promise "unique(badge)"`)
	run("add users").want(t, exitUsage, "name a promise")
	run("list users").want(t, exitDone, "unique(a,b)", "active")
}

func TestPromiseBrokenInARegion(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"name":"users","promises":[{"name":"unique(a)","state":"pending","regions":{"pending":["eu","us"],"broken":["eu"]}}]}`)
	}))
	defer server.Close()
	runWith(t, "", nil, "collection", "promise", "add", "users", "--unique", "a", "--wait", "1ms", "--url", server.URL).
		want(t, exitFailed, "documents in eu break it", "correct or remove")
}
