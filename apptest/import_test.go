package apptest

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	neturl "net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// importRows is large enough to need several requests, and several reads of the input.
const importRows = 3_000

// rowsFile writes rows with or without keys of their own.
func rowsFile(t *testing.T, name string, keys bool) string {
	t.Helper()
	var text bytes.Buffer
	text.WriteString("\ufeff") // as spreadsheets begin their files
	for i := range importRows {
		if keys {
			fmt.Fprintf(&text, "{\"_key\":\"k%d\",\"n\":%d,\"city\":\"Llanfairpwllgwyngyll\"}\n", i, i)
		} else {
			fmt.Fprintf(&text, "{\"n\":%d,\"city\":\"Llanfairpwllgwyngyll\"}\n", i)
		}
	}
	file := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(file, text.Bytes(), 0o600))
	return file
}

// wantRows checks that a collection has each row once.
func wantRows(t *testing.T, port int, collection string) {
	t.Helper()
	var counts [][2]int
	must(t, at(t, port).QueryAll(t.Context(), client.Query{Text: "RETURN [LENGTH(" + collection + "), LENGTH(FOR d IN " + collection + " COLLECT n = d.n RETURN 1)]"}, &counts))
	if counts[0] != [2]int{importRows, importRows} {
		t.Errorf("%s has %d rows with %d values, want %d of both", collection, counts[0][0], counts[0][1], importRows)
	}
}

// Input from a pipe, which can be read only once, is imported completely.
func TestImportFromPipes(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port := testport.Take(t, 1)
	dev(t, t.TempDir(), port, "--locations", "1", "--api-key", apiKey, "--wan", "none")
	environment := []string{"SELVEDGE_URL=" + url(port), "SELVEDGE_API_KEY=" + apiKey}
	text, err := os.ReadFile(rowsFile(t, "rows.jsonl", false))
	must(t, err)
	pipe := filepath.Join(t.TempDir(), "pipe.jsonl")
	must(t, syscall.Mkfifo(pipe, 0o600))
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(pipe, text, 0) }()
	if code, output := command(t, "", environment, "import", pipe, "--to", "piped"); code != 0 {
		t.Fatalf("exit %d: %s", code, output)
	}
	must(t, <-written)
	wantRows(t, port, "piped")
}

// An import generates no keys for a collection that forbids user keys.
func TestImportWithoutKeys(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port := testport.Take(t, 1)
	dev(t, t.TempDir(), port, "--locations", "1", "--api-key", apiKey, "--wan", "none")
	_, err := at(t, port).CreateCollection(t.Context(), client.CollectionSpec{Name: "given", KeyOptions: []byte(`{"allowUserKeys":false}`)})
	must(t, err)
	environment := []string{"SELVEDGE_URL=" + url(port), "SELVEDGE_API_KEY=" + apiKey}
	if code, output := command(t, "", environment, "import", rowsFile(t, "rows.jsonl", false), "--to", "given"); code != 0 {
		t.Fatalf("exit %d: %.1000s", code, output)
	}
	wantRows(t, port, "given")
}

// Bodies may begin with a byte order mark, and a bulk write in which every item fails returns an error status.
func TestBulkRequests(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port := testport.Take(t, 1)
	dev(t, t.TempDir(), port, "--locations", "1", "--api-key", apiKey, "--wan", "none")
	for _, test := range []struct {
		method, path, body string
		status             int
		wantText           string
	}{
		{"POST", "collection", "\ufeff{\"name\":\"c\"}", 200, `"name":"c"`},
		{"POST", "import?collection=c", "\ufeff{\"n\":1}\n{\"n\":2}\n", 201, `"created":2`},
		{"POST", "import?collection=c", "\xff\xfe{\x00\"\x00n\x00\"\x00:\x003\x00}\x00", 201, `"created":1`},
		{"POST", "kv/k", "", 200, `"name":"k"`},
		{"PUT", "kv/k/value", `[{"_key":"a"},{"_key":"b"}]`, 400, `"result":[{"error":true`},
		{"PUT", "kv/k/value", `[{"_key":"a"},{"_key":"b","value":1}]`, 202, `"_key":"b"`},
	} {
		request, err := http.NewRequestWithContext(t.Context(), test.method, url(port)+"/_fabric/_system/_api/"+test.path, strings.NewReader(test.body))
		must(t, err)
		request.Header.Set("Authorization", "apikey "+apiKey)
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		text, err := io.ReadAll(response.Body)
		must(t, err)
		_ = response.Body.Close()
		if response.StatusCode != test.status || !strings.Contains(string(text), test.wantText) {
			t.Errorf("%s %s: %d %s, want %d with %s", test.method, test.path, response.StatusCode, text, test.status, test.wantText)
		}
	}
}

// faultProxy injects faults between the command line and a location.
type faultProxy struct {
	shortenDeadline    atomic.Bool // the next insert request gets a deadline of 10 ms
	loseReply          atomic.Bool // the next insert request runs, but an error replaces its reply
	dropIdempotencyKey atomic.Bool // while set, the location cannot recognize retries
	injected           atomic.Int32
}

func (f *faultProxy) serve(t *testing.T, port int) string {
	t.Helper()
	location, err := neturl.Parse(url(port))
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(location)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.Header.Get("Lose") != "" {
			r.Header.Del("Content-Length")
			r.StatusCode, r.ContentLength, r.Body = http.StatusUnauthorized, -1, io.NopCloser(strings.NewReader(`{"error":true,"code":401,"errorNum":11,"errorMessage":"lost"}`))
		}
		return nil
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/document/") {
			if f.dropIdempotencyKey.Load() {
				r.Header.Del("Idempotency-Key")
			}
			if f.shortenDeadline.CompareAndSwap(true, false) {
				f.injected.Add(1)
				r.Header.Set("Selvedge-Deadline", "10ms")
			}
			if f.loseReply.CompareAndSwap(true, false) {
				f.injected.Add(1)
				r.Header.Set("Lose", "1")
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// Rows of a request with an unknown outcome are neither lost nor duplicated.
func TestImportOfUnknownOutcome(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	port := testport.Take(t, 1)
	dev(t, t.TempDir(), port, "--locations", "1", "--api-key", apiKey, "--wan", "none")
	for _, keys := range []bool{false, true} {
		var f faultProxy
		environment := []string{"SELVEDGE_URL=" + f.serve(t, port), "SELVEDGE_API_KEY=" + apiKey}
		file := rowsFile(t, "rows.jsonl", keys)
		run := func(want int, collection string, flags ...string) {
			t.Helper()
			args := append([]string{"import", file, "--on-error", "skip", "--quiet", "--to", collection}, flags...)
			if code, output := command(t, "", environment, args...); code != want || want == 0 && !strings.Contains(output, fmt.Sprintf("imported %d, skipped 0", importRows)) {
				t.Errorf("%v: exit %d, want %d: %.1000s", args, code, want, output)
			}
		}
		f.shortenDeadline.Store(true)
		run(0, fmt.Sprintf("late_%t", keys))
		wantRows(t, port, fmt.Sprintf("late_%t", keys))
		for _, forgotten := range []bool{false, true} {
			collection := fmt.Sprintf("lost_%t_%t", keys, forgotten)
			f.loseReply.Store(true)
			run(1, collection)
			f.dropIdempotencyKey.Store(forgotten)
			run(0, collection, "--resume")
			f.dropIdempotencyKey.Store(false)
			wantRows(t, port, collection)
		}
		if n := f.injected.Load(); n != 3 {
			t.Errorf("%d faults, want 3", n)
		}
	}
}
