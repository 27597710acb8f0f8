package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// aroundWrites wraps the fake's handler of document writes, which around runs by calling serve. Call it before the first request.
func (f *fakeLocation) aroundWrites(around func(w http.ResponseWriter, body []byte, serve func())) {
	next := f.Config.Handler
	f.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/index"):
			_, _ = io.WriteString(w, `{"indexes":[{"type":"primary","unique":true}]}`)
		case r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/document/"):
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			around(w, body, func() { next.ServeHTTP(w, r) })
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func TestImportOfChangingFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text           string
		replace        bool
		resumeExitCode int
	}{
		"appended":  {numbered(41), false, exitDone},
		"rewritten": {strings.ReplaceAll(numbered(41), "n", "m"), false, exitFailed},
		"truncated": {"", false, exitFailed},
		"replaced":  {numbered(41), true, exitDone},
	} {
		f := newFakeLocation(t)
		file, other := write(t, "rows.jsonl", numbered(40)), write(t, "other", c.text)
		change := sync.OnceValue(func() error {
			if c.replace {
				return os.Rename(other, file)
			}
			return os.WriteFile(file, []byte(c.text), 0o600)
		})
		f.aroundWrites(func(_ http.ResponseWriter, _ []byte, serve func()) {
			if err := change(); err != nil {
				t.Error(err)
			}
			serve()
		})
		f.command(t, "import", file, "--to", "c", "--batch", "5", "--on-error", "skip").want(t, exitFailed, "the file changed while it was read", "--resume")
		f.command(t, "import", file, "--to", "c", "--resume").want(t, c.resumeExitCode)
		if n := len(f.documents("c")); strings.Contains(f.importedJSON("c"), `"m"`) || c.resumeExitCode == exitDone && n != 41 {
			t.Errorf("%s: %d documents: %s", name, n, f.importedJSON("c"))
		}
	}
}

func TestImportLeavesNoStateWithoutRows(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	f.aroundWrites(func(w http.ResponseWriter, body []byte, serve func()) {
		if bytes.Contains(body, []byte("forbidden")) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		serve()
	})
	for _, text := range []string{"{bad\n{}\n", `{"_key":"a/b"}`, `{"a":"forbidden"}`} {
		file := write(t, "rows.jsonl", text)
		r := f.command(t, "import", file, "--to", "c")
		r.want(t, exitFailed)
		if exists(file+stateSuffix) || strings.Contains(r.err, "--resume") {
			t.Errorf("%s: state %v: %s", text, exists(file+stateSuffix), r.err)
		}
	}
}

func TestImportResumesEveryFormat(t *testing.T) {
	t.Parallel()
	const table = "n;part\n1;a\n2;b\n3;c\n"
	for name, text := range map[string]string{"a.csv": utf16LE(table), "a.csv.gz": gzipped(table), "a.zip": zipped("a.csv", table),
		"a.json": `[{"n":1,"part":"a"},{"n":2,"part":"b"},{"n":3,"part":"c"}]`} {
		f := newFakeLocation(t)
		f.refuseAfter = 1
		args := []string{"import", write(t, name, text), "--to", "c", "--batch", "1"}
		f.command(t, args...).want(t, exitFailed, "imported 1,", "--resume goes on")
		f.refuseAfter = 0
		f.command(t, append(args, "--resume")...).want(t, exitDone, "imported 3,")
		if got := f.importedJSON("c"); got != `{"n":1,"part":"a"} {"n":2,"part":"b"} {"n":3,"part":"c"}` {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// A resumed import keeps the column types of the first run, although the removed row was the only evidence of postcodes and decimal commas.
func TestResumeKeepsColumnTypesOfCorrectedFile(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "a.csv", "_key;zip;sum\na;80331;1.200\nb/c;02826;2,5\nd;10115;3.400\n")
	args := []string{"import", file, "--to", "c", "--batch", "1"}
	f.command(t, args...).want(t, exitFailed, file+":3: ")
	f.command(t, append(args, "--resume", "--delimiter", ",")...).want(t, exitFailed, "give the options of the first run")
	rewriteFile(t, file, "_key;code;sum\na;80331;1.200\nd;10115;3.400\n")
	f.command(t, append(args, "--resume")...).want(t, exitFailed, "has changed since")
	rewriteFile(t, file, "_key;zip;sum\na;80331;1.200\nd;10115;3.400\n")
	f.command(t, append(args, "--resume")...).want(t, exitDone, "imported 2")
	if got := f.importedJSON("c"); got != `{"_key":"a","zip":"80331","sum":1200} {"_key":"d","zip":"10115","sum":3400}` {
		t.Error(got)
	}
}

// The import reads the state files of released versions. Each case has the fields that one of them wrote after importing two rows.
func TestImportResumesReleasedState(t *testing.T) {
	t.Parallel()
	const plain, separators = "n,m\n1,a\n2,b\n3,c\n", "n,m\n1,a\n,\n3,c\n"
	for _, c := range []struct {
		text, members string
		resumes       bool
	}{
		{plain, `"started":1700000000000,"seen":858799680033485416`, true},
		{plain, `"started":1700000000000,"seen":858799680033485416,"sent":3`, true},
		{plain, `"started":1700000000000`, true},
		{separators, `"started":1700000000000,"seen":1080518312133966690`, false},
		{separators, `"started":1700000000000`, false},
	} {
		f := newFakeLocation(t)
		f.collections["c"] = map[string]json.RawMessage{"0": []byte(`{}`), "1": []byte(`{}`)}
		file := write(t, "a.csv", c.text)
		in, err := (&app{}).openInput(t.Context(), file)
		if err != nil {
			t.Fatal(err)
		}
		in.close()
		id, _ := json.Marshal(in.id)
		rewriteFile(t, file+stateSuffix, fmt.Sprintf(`{"run":"R","input":%s,"target":{"url":%q,"fabric":"_system","collection":"c"},"rows":2,"imported":2,"skipped":0,"ahead":{},%s}`, id, f.URL, c.members))
		r := f.command(t, "import", file, "--to", "c", "--resume")
		if !c.resumes {
			r.want(t, exitFailed, "an earlier version of selvedge began the import")
			continue
		}
		r.want(t, exitDone, "imported 3")
		if got := f.importedJSON("c"); got != `{} {} {"n":3,"m":"c"}` {
			t.Errorf("%s: %s", c.members, got)
		}
	}
}

func withRefusedRow(rows, n int) string {
	return strings.Replace(numbered(rows), fmt.Sprintf(`{"n":%d}`, n), `{"_key":"a/b"}`, 1)
}

func TestImportSendsNothingAfterRefusedRow(t *testing.T) {
	t.Parallel()
	const rows = largeBatchThreshold + 2*largeBatchRows + 1
	f := newFakeLocation(t)
	f.aroundWrites(func(_ http.ResponseWriter, _ []byte, serve func()) { serve() })
	file := write(t, "rows.jsonl", withRefusedRow(rows, largeBatchThreshold+largeBatchRows-7))
	f.command(t, "import", file, "--to", "c").want(t, exitFailed, "bad document key", fmt.Sprintf("imported %d,", largeBatchThreshold+largeBatchRows-1))
	rewriteFile(t, file, numbered(rows))
	f.command(t, "import", file, "--to", "c", "--resume").want(t, exitDone, fmt.Sprintf("imported %d,", rows))
	if n := len(f.documents("c")); n != rows {
		t.Errorf("%d documents, want %d", n, rows)
	}
}

// The second large request is committed while the first fails. The next run stops before it has sent those rows again.
func TestImportResumesOverlappingRequests(t *testing.T) {
	t.Parallel()
	const rows = largeBatchThreshold + 2*largeBatchRows + 1
	f := newFakeLocation(t)
	overtaken := make(chan struct{})
	overtake := sync.OnceFunc(func() { close(overtaken) })
	var failed atomic.Bool
	f.aroundWrites(func(w http.ResponseWriter, body []byte, serve func()) {
		if bytes.Contains(body, []byte("a/b")) && !failed.Swap(true) {
			<-overtaken
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if serve(); bytes.Contains(body, fmt.Appendf(nil, `"n":%d}`, rows-1)) {
			overtake()
		}
	})
	args := []string{"import", write(t, "rows.jsonl", withRefusedRow(rows, largeBatchThreshold+1)), "--to", "c", "--resume"}
	f.command(t, append(args, "--on-error", "skip")...).want(t, exitFailed, "--resume goes on")
	stopped := f.command(t, args...)
	f.command(t, append(args, "--on-error", "skip")...).want(t, exitDone, fmt.Sprintf("imported %d, skipped 1", rows-1))
	if n := len(f.documents("c")); n != rows-1 {
		t.Errorf("%d documents, want %d", n, rows-1)
	}
	stopped.want(t, exitFailed, "bad document key", "leave the file as it is")
}

// Requests that may hold the same key must not overtake each other.
func TestKeyHistory(t *testing.T) {
	t.Parallel()
	h := newKeyHistory()
	for i, c := range []struct {
		document    string
		independent bool
	}{
		{`{"_key":"a"}`, false}, {`{"_key":"b"}`, true}, {`{"_key":"b"}`, false}, {`{"_key":"a"}`, true},
		{`{"_key":"\u0061"}`, false}, {`{"_key":"a"}`, false}, {`{"n":1,"_key":"a"}`, false}, {`{"_key":"c"}`, false}, {`{"_key":"d"}`, true},
	} {
		var row indexedRow
		row.Document = []byte(c.document)
		if got := h.add([]indexedRow{row}); got != c.independent {
			t.Errorf("batch %d, %s: independent is %v", i, c.document, got)
		}
	}
}

func TestResumeComparesIntegersExactly(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ stored, sent, want string }{
		{"9007199254740993", "9007199254740993", "imported 1"},
		{"1", "1.0", "imported 1"},
		{"{}", `{"a":null}`, "skipped 1"},
		{"[9007199254740992]", "[9007199254740993]", "skipped 1"},
	} {
		f := newFakeLocation(t)
		f.collections["c"] = map[string]json.RawMessage{"a": json.RawMessage(`{"_key":"a","_rev":"r1","n":` + c.stored + "}")}
		f.lose = 1
		file := write(t, "rows.jsonl", `{"_key":"a","n":`+c.sent+"}\n")
		f.command(t, "import", file, "--to", "c", "--on-error", "skip").want(t, exitFailed)
		if r := f.command(t, "import", file, "--to", "c", "--on-error", "skip", "--resume"); !strings.Contains(r.out+r.err, c.want) {
			t.Errorf("%s over %s gives %+v, want %q", c.sent, c.stored, r, c.want)
		}
	}
}

// The fake refuses any request that contains "poison". The import must split the request to find the bad rows, even if all rows are on one line.
func TestImportBisectsRowsOfOneLine(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "a.json", `[{"n":1},{"n":2},{"n":"poison"},{"n":4},{"n":5},{"n":"poison"},{"n":7},{"n":8}]`)
	r := f.command(t, "import", file, "--to", "c", "--on-error", "skip")
	if n := len(f.documents("c")); n != 6 {
		t.Errorf("%d documents, want 6: %+v", n, r)
	}
}

// The state file names the last imported document (the witness), even if the request was split to isolate bad rows.
func TestImportBisectionKeepsWitness(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "a.jsonl", `{"n":"poison"}`+"\n"+`{"_key":"witnessed"}`+"\n"+`{"n":"poison"}`+"\n")
	f.command(t, "import", file, "--to", "c").want(t, exitFailed)
	if state, err := os.ReadFile(file + stateSuffix); err != nil || !strings.Contains(string(state), "witnessed") {
		t.Errorf("the state lacks the imported row: %s, %v", state, err)
	}
}
