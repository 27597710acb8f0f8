package main

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return out.String()
}

// zipped returns a ZIP archive. Its arguments are alternating file names and contents.
func zipped(members ...string) string {
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for member := range slices.Chunk(members, 2) {
		file, _ := w.Create(member[0])
		_, _ = io.WriteString(file, member[1])
	}
	_ = w.Close()
	return out.String()
}

var generatedKey = regexp.MustCompile(`"_key":"[0-9a-v]{24}",`)

// importedJSON lists the documents of a collection in the order of their keys, without the keys that the import generated.
func (f *fakeLocation) importedJSON(collection string) string {
	documents := f.documents(collection)
	var list []string
	for _, key := range slices.Sorted(maps.Keys(documents)) {
		list = append(list, generatedKey.ReplaceAllString(string(documents[key]), ""))
	}
	return strings.Join(list, " ")
}

// Common variants of CSV and JSON are imported without any format flag, both from a file and from a pipe.
func TestImportDetectsCommonFormats(t *testing.T) {
	t.Parallel()
	const plain, two = "no,part\n7,Bolt\n8,Nut\n", `{"no":7,"part":"Bolt"} {"no":8,"part":"Nut"}`
	const feature = `{"type":"Feature","properties":{"name":"Århus"},"geometry":{"type":"Point","coordinates":[10.2,56.15]}}`
	for name, c := range map[string]struct{ text, want string }{
		"array.jsonl":    {"[{\"no\":7,\"part\":\"Bolt\"},\n{\"no\":8,\"part\":\"Nut\"}]\n", two},
		"lines.json":     {strings.ReplaceAll(two, " ", "\n"), two},
		"mark.jsonl":     {"\ufeff" + strings.ReplaceAll(two, " ", "\r\n"), two},
		"blank.csv":      {"no,part\n7,Bolt\n  \n8,Nut\n", two},
		"returns.csv":    {strings.ReplaceAll(plain, "\n", "\r"), two},
		"quoted.csv":     {"\"no\",\"part\"\n\"7\",\"Bolt\"\n\"8\",\"Nut\"\n", two},
		"sep.csv":        {"sep=|\n" + strings.ReplaceAll(plain, ",", "|"), two},
		"separators.csv": {plain + ",\n,\n", two},
		"spaces.csv":     {strings.ReplaceAll(plain, ",", ", "), two},
		"title.csv":      {"Parts in stock,\n" + plain, two},
		"wide.csv":       {utf16LE(plain), two},
		"tabs.tsv":       {strings.ReplaceAll(plain, ",", "\t"), two},
		"tabs.txt":       {strings.ReplaceAll(plain, ",", "\t"), two},
		"parts.csv.gz":   {gzipped(plain), two},
		"parts.zip":      {zipped("parts.csv", plain), two},
		"towns.geojson":  {`{"type":"FeatureCollection","features":[` + feature + `]}`, feature},
		"mongo.json":     {"{\"_id\":\"b7\",\"n\":1}\n{\"_id\":{\"$oid\":\"ffffffffffffffffffffffzz\"},\"n\":2}\n", `{"_key":"b7","n":1} {"_key":"ffffffffffffffffffffffzz","n":2}`},
		"texts.jsonl":    {`{"_key":"a","zip":"80331","code":"3E2","sign":"-1"}`, `{"_key":"a","zip":"80331","code":"3E2","sign":"-1"}`},
		"german.csv": {"Ort;PLZ;Betrag\r\nG\xf6rlitz;02826;1234,50\r\nM\xfcnchen;80331;9\r\n",
			`{"Ort":"Görlitz","PLZ":"02826","Betrag":1234.50} {"Ort":"München","PLZ":"80331","Betrag":9}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeLocation(t)
			file := write(t, name, c.text)
			f.command(t, "import", file, "--to", "file").want(t, exitDone, "skipped 0")
			runWith(t, c.text, []string{"SELVEDGE_URL=" + f.URL}, "import", "-", "--to", "pipe").want(t, exitDone, "skipped 0")
			for _, collection := range []string{"file", "pipe"} {
				if got := f.importedJSON(collection); got != c.want {
					t.Errorf("%s: %s, want %s", collection, got, c.want)
				}
			}
		})
	}
}

func TestImportKeepsColumnWithoutName(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	f.command(t, "import", write(t, "parts.csv", "no,part,\n7,Bolt,rare\n8,Nut,\n"), "--to", "c").want(t, exitDone, "column 3")
	if got := f.importedJSON("c"); !strings.Contains(got, `"rare"`) {
		t.Error(got)
	}
}

func TestImportOfNamedPipe(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	_, _ = io.WriteString(w, numbered(2))
	_ = w.Close()
	f.command(t, "import", fmt.Sprintf("/dev/fd/%d", r.Fd()), "--to", "c").want(t, exitDone, "imported 2, skipped 0")
}

func TestImportFlagsOverrideDetection(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	for i, c := range []struct{ name, text, flags, want string }{
		{"a.csv", "a;b\n1.200;x\n", "--decimal comma", `{"a":1200,"b":"x"}`},
		{"a.csv", "a,b\nÃ¼,1\n", "--encoding utf-8", `{"a":"Ã¼","b":1}`},
		{"a.csv", "a,b\nü,1\n", "--encoding windows-1252", `{"a":"Ã¼","b":1}`},
		{"a.csv", "a,b\n03/04/2025,1\n", "--date-format DD/MM/YYYY", `{"a":"2025-04-03","b":1}`},
		{"a.csv", "1,2,3\n", `--columns a, --columns "b,c"`, `{"a":1,"b,c":3}`},
		{"a.zip", zipped("x.csv", "a,b\n1,2\n", "y.csv", "a,b\n3,4\n"), "--member y.csv", `{"a":3,"b":4}`},
	} {
		to := fmt.Sprint("c", i)
		f.command(t, append([]string{"import", write(t, c.name, c.text), "--to", to}, strings.Fields(c.flags)...)...).want(t, exitDone)
		if got := f.importedJSON(to); got != c.want {
			t.Errorf("%s: %s, want %s", c.flags, got, c.want)
		}
	}
	large := write(t, "large.jsonl.gz", gzipped(numbered(500)))
	f.command(t, "import", large, "--dry-run", "--max-expanded", "1KiB").want(t, exitFailed, "expands", "--max-expanded")
	for _, flag := range []string{"--decimal", "--encoding", "--max-expanded", "--format"} {
		f.command(t, "import", large, "--to", "c", flag, "what").want(t, exitUsage, flag)
	}
}

func TestImportPrintsWhatWasDetected(t *testing.T) {
	t.Parallel()
	r := newFakeLocation(t).command(t, "import", write(t, "a.csv", "a;b\n1;2\nx;3\n"), "--to", "c", "--output", "json")
	r.want(t, exitDone, `a.csv: csv, utf-8, delimiter ";"`)
	var got importSummary
	if err := json.Unmarshal([]byte(r.out), &got); err != nil || got.Imported != 2 || got.Detected.Delimiter != ";" || len(got.Warnings) != 1 || !strings.Contains(r.err, got.Warnings[0]) {
		t.Errorf("%v: %s%s", err, r.out, r.err)
	}
}

func TestImportDryRun(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "a.csv", "no,part\n"+strings.Repeat("7,Bolt\n", 20)+"8,Nut,M4\n9,Pin\n")
	r := f.command(t, "import", file, "--to", "c", "--dry-run")
	r.want(t, exitFailed, "COLUMN", "number", file+":22: ", "readable 21, bad 1; nothing was written", "--on-error skip")
	if n := strings.Count(r.out, `{"no":7,"part":"Bolt"}`); n != previewDocuments || f.documents("c") != nil || exists(file+stateSuffix) {
		t.Errorf("%d documents are shown, collection %v, state %v", n, f.documents("c"), exists(file+stateSuffix))
	}
	f.Close()
	r = f.command(t, "import", file, "--dry-run", "--on-error", "skip", "--output", "json")
	r.wantJSON(t)
	r.want(t, exitDone, `"rows": 21`, `"badRows": 1`, `"part": "Bolt"`)
	f.command(t, "import", write(t, "open.csv", "a,b\n1,2\n\"3,4\n"), "--dry-run", "--on-error", "skip").want(t, exitFailed, "never closed")
}
