package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// devLocation is where commands reach a location of a test planet, and with which key.
type devLocation struct{ url, key string }

// atFra returns how root reaches the location fra.
func atFra(p *testplanet.Planet) devLocation { return devLocation{p.URL("fra"), testplanet.Key} }

func (l devLocation) command(t *testing.T, args ...string) result {
	t.Helper()
	return runWith(t, "", []string{"SELVEDGE_URL=" + l.url, "SELVEDGE_API_KEY=" + l.key}, args...)
}

// send makes requests of the form "METHOD PATH BODY" and returns the last reply.
func (l devLocation) send(t *testing.T, requests ...string) (reply []byte) {
	t.Helper()
	for _, line := range requests {
		parts := append(strings.SplitN(line, " ", 3), "")
		request, err := http.NewRequestWithContext(t.Context(), parts[0], l.url+"/_api"+parts[1], strings.NewReader(parts[2]))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "apikey "+l.key)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		reply, err = io.ReadAll(response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode >= 300 || strings.Contains(string(reply), `"error":true`) {
			t.Fatalf("%s: %d %s, %v", line, response.StatusCode, reply, err)
		}
	}
	return reply
}

// dumpCollection returns a collection's properties, indexes, metadata and documents as text for comparison, without its name, ids and status fields.
func (l devLocation) dumpCollection(t *testing.T, name string) string {
	t.Helper()
	var properties map[string]any
	var indexes struct{ Indexes []map[string]any }
	if err := json.Unmarshal(l.send(t, "GET /collection/"+name+"/properties"), &properties); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(l.send(t, "GET /index?collection="+name), &indexes); err != nil {
		t.Fatal(err)
	}
	for _, member := range []string{"id", "name", "globallyUniqueId", "objectId", "promises", "upkeep"} {
		delete(properties, member)
	}
	lines := []string{canonicalJSON(properties), string(l.send(t, "GET /collection/"+name+"/metadata"))}
	for _, index := range indexes.Indexes {
		delete(index, "id")
		delete(index, "selectivityEstimate")
		lines = append(lines, canonicalJSON(index))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n" + l.command(t, "export", name).out
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestExportCSVWithoutDefinition(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	f.collections["c"] = map[string]json.RawMessage{
		"a": []byte(`{"_key":"a","zip":"50667","sku":"12E4","sign":"-5","n":null,"t":"\\N","yes":true}`),
		"b": []byte(`{"_key":"b","zip":"01067","sku":"7-A","late":-5}`)}
	file := filepath.Join(t.TempDir(), "c.csv")
	f.command(t, "export", "c", "--out", file, "--null", `\N`).want(t, exitDone, "exported 2")
	f.command(t, "import", file, "--to", "back", "--types", "auto", "--null", `\N`).want(t, exitDone, "imported 2")
	for key, want := range map[string]string{"a": `{"_key":"a","late":null,"n":null,"sign":"-5","sku":"12E4","t":"\\N","yes":true,"zip":"50667"}`,
		"b": `{"_key":"b","late":-5,"n":null,"sign":null,"sku":"7-A","t":null,"yes":null,"zip":"01067"}`} {
		if got := canonicalJSON(f.documents("back")[key]); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	f.command(t, "export", "c", "--format", "csv", "--columns", "sign,late", "--escape-formulas").wantOut(t, "sign,late\n'-5,\n,-5\n")
	f.command(t, "export", "c", "--escape-formulas").want(t, exitUsage, "apply only to --format csv")
	f.command(t, "export", "c", "--with-definition").want(t, exitUsage, "--definition FILE")
}

// CSV output quotes text that looks like a number, and has a column for a field that first appears in a late row.
func TestQueryCSVKeepsTextAndLateFields(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 1500) // all rows together exceed what the spool keeps in memory
	rows := append(slices.Repeat([]string{`{"a":"` + long + `"}`}, tableRows), `{"a":"50667","=late":"=1+1"}`)
	f, _ := answering(t, 500, rows...)
	r := f.command(t, "query", "FOR x IN y RETURN x", "-o", "csv", "--escape-formulas")
	if want := "a,'=late\n" + strings.Repeat(long+",\n", tableRows) + "\"50667\",'=1+1\n"; r.code != exitDone || r.out != want {
		t.Errorf("exit code %d, %.20q to %q\n%s", r.code, r.out, r.out[max(len(r.out)-30, 0):], r.err)
	}
	f.command(t, "query", "RETURN 1", "--escape-formulas").want(t, exitUsage, "applies only to --output csv")
}

// An interrupted export leaves the existing file unchanged, and no temporary file behind.
func TestBrokenExportLeavesNoFile(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/view") { // as a server without search answers
			http.NotFound(w, r)
			return
		}
		if strings.Contains(r.URL.Path, "/export/") {
			_, _ = io.WriteString(w, `{"result":[{"_key":"a"}`)
			return
		}
		_, _ = io.WriteString(w, `{"count":2,"type":2,"result":{},"indexes":[{"type":"primary"}]}`)
	}))
	defer s.Close()
	for _, name := range []string{"c.jsonl", "c.json.gz", "c.csv", "c.parquet"} {
		file := write(t, name, "earlier")
		runWith(t, "", []string{"SELVEDGE_URL=" + s.URL}, "export", "c", "--out", file, "--with-definition").want(t, exitFailed, "export of c")
		if left, err := os.ReadDir(filepath.Dir(file)); err != nil || len(left) != 1 || readText(t, file) != "earlier" {
			t.Errorf("%s: left %v, %v", name, left, err)
		}
	}
}

func TestExportWarnsOfUnusedNull(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	f.collections["c"] = map[string]json.RawMessage{}
	f.command(t, "export", "c", "--null", "NA").want(t, exitDone, "--null has no effect on jsonl")
}
