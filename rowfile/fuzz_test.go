package rowfile

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"
)

var fuzzSeeds = []string{
	"a,b\n1,\"x\"\"\\\"y\"\n\\N,2\r\n", "Title;;\r\n\r\na;b;\r\n1.234,5;01;K\xf6ln\r\n;;\r\nTotal;;2\r\n", "a, b\r1, \"x\ry\"\r", "a,b\n1,true\n,\" 2\"\n\t3 ,FALSE\n",
	"id,In,,Out,\n,min,max,min,max\n1,2,3,4,5\n", "\xff\xfea\x00\n\x001\x00", "sep=|\na|_id\n31.01.2024|ObjectId(1)\n", "a\n\n$1\n1 234\nJan 31, 2024\n",
	"{\"a\":1}\n[\n", "[{\"a\":1}, {}]", `{"type":"FeatureCollection","features":[{"a":1}],"crs":{}}`,
	`{"_id":{"$oid":"1"},"a":{"$date":{"$numberLong":"1"}},"b":{"$binary":{"base64":"AQ==","subType":"00"}}}`,
}

var fuzzOptions = []string{"", "types=auto", "format=csv&null=\\N&escape=\\", "key=a", "format=jsonl", "format=json", "decimal=comma&date-format=DD.MM.YYYY",
	"columns=a,b&skip-lines=1", "encoding=windows-1252"}

// For any input, accepted rows are valid JSON objects, line numbers never decrease, and reading terminates.
func FuzzRows(f *testing.F) {
	for _, seed := range fuzzSeeds {
		for choice := range fuzzOptions {
			f.Add(seed, uint8(choice))
		}
	}
	f.Fuzz(func(t *testing.T, in string, choice uint8) {
		o := optionsOf(t, fuzzOptions[int(choice)%len(fuzzOptions)])
		r := &Reader{}
		if r.openText(Input{Stream: iotest.HalfReader(strings.NewReader(in))}, o) != nil {
			return
		}
		line := 1
		for range len(in) + 2 {
			row, err := r.Next()
			if err != nil {
				return
			}
			if row.Line < line || row.Line > len(in)+1 {
				t.Fatalf("line %d after %d", row.Line, line)
			}
			line = row.Line
			if row.Err == nil && (!json.Valid(row.Document) || !utf8.Valid(row.Document) || row.Document[0] != '{') {
				t.Fatalf("line %d: not an object: %q", row.Line, row.Document)
			}
			if o.AutoTypes && row.Err != nil && strings.Contains(row.Err.Error(), "takes the column as") {
				t.Fatalf("line %d does not fit the type inferred from all rows: %v", row.Line, row.Err)
			}
		}
		t.Fatal("more rows than bytes")
	})
}

// Records that encoding/csv writes are read back unchanged, even if the input arrives one byte at a time.
func FuzzRecords(f *testing.F) {
	f.Add("a\x00b\"c\x00,\r\n\x00 d")
	f.Fuzz(func(t *testing.T, cells string) {
		want := append(strings.Split(cells, "\x00"), "last")
		var text bytes.Buffer
		if err := csv.NewWriter(&text).WriteAll([][]string{want, want}); err != nil {
			t.Fatal(err)
		}
		in := newRecordReader(newWindow(iotest.OneByteReader(&text)), dialect{delimiter: ',', width: len(want)}, nil)
		for range 2 {
			rec, err := in.next()
			if err != nil || rec.err != nil || !slices.EqualFunc(rec.fields, want, func(f field, cell string) bool { return string(f.text) == cell }) {
				t.Fatalf("%+v, %v", rec, err)
			}
		}
		if _, err := in.next(); !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	})
}

// The reader agrees with encoding/json on what a number is, and reads every valid array to its end.
func FuzzJSONSyntax(f *testing.F) {
	for _, seed := range []string{"-0.5e+3", "1e999", "01", "1.", `{"a":"\\"},{}`, "1,,2", `"]",[]`, "tru"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var n float64
		want := len(text) <= 1000 && text == strings.TrimSpace(text) && text != "null" && json.Unmarshal([]byte(text), &n) == nil
		if IsNumber(text) != want {
			t.Fatalf("IsNumber(%q) is %v", text, !want)
		}
		var elements []json.RawMessage
		if array := "[" + text + "]"; json.Unmarshal([]byte(array), &elements) == nil {
			got := outcomeOf(Input{Stream: iotest.OneByteReader(strings.NewReader(array))}, Options{Format: JSON})
			if got.rows == "!" || strings.HasSuffix(got.rows, " !") {
				t.Fatalf("%q: %s", array, got.messages)
			}
		}
	})
}
