package node_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// expectWithoutDeadline sends a request that sets no deadline, and checks the status and that the reply contains wantText.
func expectWithoutDeadline(t *testing.T, to *node.Node, status int, wantText, method, path, body string) {
	t.Helper()
	// Retry if the default deadline expires, as it can on a busy machine. A refusal due to an outage has a different message, and is not retried.
	var code int
	var text string
	testplanet.Await(t, "an answer in time to "+method+" "+path, func() bool {
		code, text = sendWithoutDeadline(t, to, method, path, body)
		return status >= 300 || !strings.Contains(text, "did not answer in time") && !strings.Contains(text, "the deadline passed")
	})
	if code != status || !strings.Contains(text, wantText) {
		t.Errorf("%s %s: %d %.600s; want %d with %s", method, path, code, text, status, wantText)
	}
}

func sendWithoutDeadline(t *testing.T, to *node.Node, method, path, body string) (status int, text string) {
	t.Helper()
	r, err := http.NewRequestWithContext(testplanet.Ctx(t), method, to.URL()+"/_api/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "apikey "+key)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = reply.Body.Close() }()
	data, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply.StatusCode, string(data)
}

// TestKnownOutageFailsRequestsFast checks that a request fails fast if it needs a location that is known to be unreachable. It
// distinguishes that from a timeout by the message; fabric.TestFailFast measures the time.
func TestKnownOutageFailsRequestsFast(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newStorm(t, "fra", "syd", "tok") // a cluster whose links the test can cut
		fra, syd := s.dev.Node("fra"), s.dev.Node("syd")
		atSyd, atFra := caller{t, syd}, caller{t, fra}
		atSyd.expect(200, "", "POST", "/_api/collection", `{"name":"lamps","strong":true}`)
		atSyd.expect(200, "", "POST", "/_api/collection", `{"name":"users","invariants":{"unique":[["email"]]}}`)
		atSyd.expect(202, "", "POST", "/_api/document/lamps", `[{"_key":"a"},{"_key":"b"}]`)
		testplanet.Await(t, "active constraints at fra", func() bool {
			return !slices.ContainsFunc([]string{"lamps", "users"}, func(name string) bool {
				in, ok := s.at("fra").Collection(name)
				return !ok || !in.States()[0].Active
			})
		})
		same(t, s.fabrics...)
		// fra exchanges no log entries with an unreachable location, even through a relay. A silent location cannot confirm that fra
		// has all its writes; every unreachable one is also silent.
		awaitOutage := func(unreachable, silent int) {
			t.Helper()
			testplanet.Await(t, "the outage is known", func() bool {
				o := fra.Replication("demo", "_system").Outage
				return len(o.Unreachable) == unreachable && len(o.Silent) == silent
			})
		}

		s.cut("fra", "syd", false)
		awaitOutage(0, 1)
		expectWithoutDeadline(t, fra, 202, "", "PATCH", "document/lamps/a", `{"on":true}`) // tok relays
		expectWithoutDeadline(t, fra, 504, "syd may have written to it and is unreachable", "GET", "document/lamps/b", "")

		s.cut("tok", "syd", false)
		awaitOutage(1, 1)
		expectWithoutDeadline(t, fra, 503, "syd, which is unreachable", "PATCH", "document/lamps/b", `{"on":true}`)
		expectWithoutDeadline(t, fra, 503, "syd, which is unreachable", "POST", "cursor", `{"query":"INSERT {email: 'a'} INTO users"}`)
		expectWithoutDeadline(t, fra, 200, `"on":true`, "GET", "document/lamps/a", "")
		atFra.expect(503, "did not answer in time", "PATCH", "/_api/document/lamps/b", `{"on":true}`, "Selvedge-Deadline", "700ms")

		s.links.HealAll()
		awaitOutage(0, 0)
		expectWithoutDeadline(t, fra, 202, "", "PATCH", "document/lamps/b", `{"on":true}`)
		if home, err := s.at("fra").Promises().Home("lamps", "b"); err != nil || home != s.at("fra").Status().Self {
			t.Errorf("the document's owning location is %v, %v", home, err)
		}
	})
}
