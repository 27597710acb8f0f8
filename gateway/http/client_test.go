package http_test

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/gateway/openapi/conform"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// answer is what a request got.
type answer struct {
	status int
	header http.Header
	body   string
}

// call sends a request with root's key. Header pairs may replace it.
func (w *world) call(method, path, body string, header ...string) answer {
	w.t.Helper()
	return w.send(w.t, method, path, body, header...)
}

// send is call for fuzz tests, each input of which is a test of its own.
func (w *world) send(t testing.TB, method, path, body string, header ...string) answer {
	t.Helper()
	hr := httptest.NewRequest(method, "http://localhost"+w.wholeKeys(w.inFabric(path)), strings.NewReader(w.wholeKeys(body)))
	hr.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i+1 < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			hr.Host = header[i+1]
		}
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, hr)
	res := rec.Result()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	if err := described.Check(conform.Exchange{Method: method, URL: path, Body: []byte(body), Status: res.StatusCode, Answer: text,
		Background: hr.Header.Get("X-C8-Async") != "", Foreign: strings.HasPrefix(path, "/_db/")}); err != nil {
		t.Errorf("the OpenAPI document: %v", err)
	}
	return answer{res.StatusCode, res.Header, string(text)}
}

// TestMain asks, when all tests ran, that every operation of the OpenAPI document was answered in them. Streams do not go
// through send, and what needs a provider of accounts, a mail server or real regions is tested in other packages.
func TestMain(m *testing.M) {
	code := testnet.Main(m)
	elsewhere := []string{"followChanges: GET /changes", "followMesh: GET /mesh/live", "followQuery: GET /live", "followLongQuery: POST /live", "endSignIn: GET /_open/oidc/callback",
		"signUp: POST /_open/sign-up", "confirmSignUp: POST /_open/sign-up/confirm"}
	unseen := slices.DeleteFunc(described.Unseen(), func(s string) bool { return slices.Contains(elsewhere, s) || strings.Contains(s, " /regions") })
	if all := flag.Lookup("test.run").Value.String()+flag.Lookup("test.skip").Value.String()+flag.Lookup("test.list").Value.String() == ""; code == 0 && all && len(unseen) > 0 {
		fmt.Fprintf(os.Stderr, "FAIL: described in the OpenAPI document and never answered:\n%s\n", strings.Join(unseen, "\n"))
		code = 1
	}
	os.Exit(code)
}

// described holds every answer of these tests to the OpenAPI document.
var described = func() *conform.Checker {
	c, err := conform.New()
	if err != nil {
		panic(err)
	}
	return c
}()

// good sends a request that must give the status, and reads the reply.
func (w *world) good(status int, method, path, body string, header ...string) value.Value {
	w.t.Helper()
	a := w.call(method, path, body, header...)
	if a.status != status {
		w.t.Fatalf("%s %s: status %d, want %d: %s", method, path, a.status, status, a.body)
	}
	v, err := value.Parse([]byte(a.body), value.DefaultLimits)
	if err != nil {
		w.t.Fatalf("%s %s: reply %q: %v", method, path, a.body, err)
	}
	checkShape(w.t, method+" "+path, status, v)
	return v
}

// checkShape holds every reply to the rule that clients rely on: the four
// members of the envelope come together in errors and never in successes.
func checkShape(t testing.TB, what string, status int, v value.Value) {
	t.Helper()
	all := true
	for _, name := range []string{"error", "code", "errorNum", "errorMessage"} {
		if _, ok := v.Get(name); !ok {
			all = false
		}
	}
	if all != (status >= 400 && status != http.StatusServiceUnavailable) && status != http.StatusServiceUnavailable {
		t.Errorf("%s: status %d with the error envelope %v: %s", what, status, all, v)
	}
}

// bad sends a request that must fail with a status and number.
func (w *world) bad(status int, num int64, method, path, body string, header ...string) value.Value {
	w.t.Helper()
	v := w.good(status, method, path, body, header...)
	if got, _ := v.Get("errorNum"); got.Digits() != value.Int(num).Digits() {
		w.t.Fatalf("%s %s: errorNum %s, want %d: %s", method, path, got, num, v)
	}
	return v
}

// field gives a member along a path with dots.
func field(t testing.TB, v value.Value, dotted string) value.Value {
	t.Helper()
	for name := range strings.SplitSeq(dotted, ".") {
		next, ok := v.Get(name)
		if !ok {
			t.Fatalf("no member %s of %s in %s", name, dotted, v)
		}
		v = next
	}
	return v
}

// sendUnchecked sends a request, as root by default. It checks neither the status nor conformance to the OpenAPI document.
func (w *world) sendUnchecked(method, path, body string, header ...string) *httptest.ResponseRecorder {
	hr := httptest.NewRequest(method, "http://localhost"+w.wholeKeys(w.inFabric(path)), strings.NewReader(w.wholeKeys(body)))
	hr.Header.Set("Authorization", "apikey "+rootKey)
	for i := 0; i+1 < len(header); i += 2 {
		hr.Header.Set(header[i], header[i+1])
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, hr)
	return rec
}

// The names of headers, as clients spell them.
const (
	asyncHeader       = "X-C8-Async"
	asyncIDHeader     = "X-C8-Async-Id"
	deadlineHeader    = "Selvedge-Deadline"
	durabilityHeader  = "Selvedge-Durability"
	ifMatch           = "If-Match"
	ifNoneMatch       = "If-None-Match"
	retryHeader       = "Selvedge-Retry"
	sessionHeader     = "Selvedge-Session"
	transactionHeader = "X-Gdn-Trxid"
	warningHeader     = "Selvedge-Warning"
)

func str(name, text string) value.Member { return value.Member{Name: name, Value: value.String(text)} }
