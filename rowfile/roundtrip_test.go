package rowfile

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/value"
)

// deceptiveTexts look like numbers, dates, nulls, formulas, JSON or the syntax of a file.
var deceptiveTexts = []string{"", " ", "a", "Ana", "50667", "01067", "12E4", "-5", "+5", "1.50", "1.234", "1 234", "1'234.5", ".5", "5.", "5 ", " 5", "1,5", "1,234.50", "5%", "€5",
	"true", "FALSE", "null", "NULL", "NA", "NaN", `\N`, `\.`, "2024-01-05", "05.01.2024", "1/2/2024", "2024-01-05T10:00:00Z", "=1+1", `="007"`, "@x", "-", "'=1", "'", " =1",
	"\t", "\r", "\n", "a\r\nb", "a\rb", `"`, `""`, `"a"`, "a,b", "a;b", "a|b", "a, b", "{}", `{"$oid":"507f1f77bcf86cd799439011"}`, "[1]", "sep=;", "#", "\ufeff", "\x00", "Ã©", "Köln",
	"PAR1", "<html", "Feature", "FeatureCollection", "_key", "value", "type", "A", "a.b", "$date", "$numberLong"}

var deceptiveValues = []string{"null", "true", "false", "0", "-5", "1.50", "1.234", "12E4", "-0.0", "1e-7", "9007199254740993", "18446744073709551616", "{}", "[]", `[1,"1",null]`,
	`{"$oid":"507f1f77bcf86cd799439011"}`, `{"$date":"2024-01-05T00:00:00Z"}`, `{"$numberLong":"5"}`, `{"type":"Point","coordinates":[1,2]}`}

func deceptiveText() *rapid.Generator[string] {
	known := rapid.SampledFrom(deceptiveTexts)
	return rapid.OneOf(known, known, known, rapid.StringOfN(rapid.RuneFrom([]rune("0159.,-+eE' \"\n=;é")), 0, 6, -1), rapid.StringN(0, 4, -1))
}

func jsonText() *rapid.Generator[string] {
	return rapid.Map(deceptiveText(), func(text string) string { return string(AppendString(nil, text)) })
}

// exportedDocuments generates the documents of a collection. A column has one kind of value or a mix, and any field may be
// absent. As in every export there is no _id. Some documents have no _key either, like the points of a time series.
func exportedDocuments() *rapid.Generator[[]string] {
	kinds := []*rapid.Generator[string]{jsonText(), rapid.SampledFrom(deceptiveValues[:3]), rapid.SampledFrom(deceptiveValues[3:12]),
		rapid.OneOf(jsonText(), rapid.SampledFrom(deceptiveValues))}
	return rapid.Custom(func(t *rapid.T) []string {
		names := rapid.SliceOfNDistinct(deceptiveText(), 1, 4, rapid.ID).Draw(t, "names")
		members := make([][]string, rapid.IntRange(1, 5).Draw(t, "rows"))
		for _, name := range names {
			kind := rapid.SampledFrom(kinds).Draw(t, "kind")
			for i := range members {
				v := rapid.OneOf(kind, kind, rapid.Just("null"), rapid.Just("")).Draw(t, "value")
				if name == "_key" {
					v = fmt.Sprintf(`"%d"`, -i)
				} else if v == "" && i == len(members)-1 && name == names[0] { // a table needs a column
					v = "null"
				}
				if v != "" {
					members[i] = append(members[i], string(AppendString(nil, name))+":"+v)
				}
			}
		}
		documents := make([]string, len(members))
		for i := range members {
			documents[i] = "{" + strings.Join(members[i], ",") + "}"
		}
		return documents
	})
}

// checkReimport reads text as a file, or as a stream if pipe is set. It returns an error unless the documents equal want, down
// to the digits of numbers.
func checkReimport(name, text string, pipe bool, o Options, want []string) error {
	in := Input{Name: name, At: strings.NewReader(text), Size: int64(len(text))}
	if pipe {
		in = Input{Name: name, Stream: strings.NewReader(text)}
	}
	r, err := Open(in, o)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	for i := 0; ; i++ {
		row, err := r.Next()
		if errors.Is(err, io.EOF) && i == len(want) {
			return nil
		}
		if err = errors.Join(err, row.Err); err != nil {
			return fmt.Errorf("row %d of %d: %w", i+1, len(want), err)
		}
		if i == len(want) {
			return fmt.Errorf("a row too many: %s", row.Document)
		}
		got, gotErr := value.Parse(row.Document, value.Limits{})
		wanted, wantedErr := value.Parse([]byte(want[i]), value.Limits{})
		if err := errors.Join(gotErr, wantedErr); err != nil {
			return err
		}
		if !value.Identical(got, wanted) {
			return fmt.Errorf("row %d: got %s, want %s", i+1, got, wanted)
		}
	}
}

// eachSeed runs check with fixed seeds, so that every run tests the same examples. It stops after five failures.
func eachSeed(t *testing.T, seeds int, check func(seed int) error) {
	t.Helper()
	failed := 0
	for seed := 0; seed < seeds && failed < 5; seed++ {
		if err := check(seed); err != nil {
			failed++
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

func someCSVOptions(seed int, delimiters string, nulls ...string) CSVOptions {
	return rapid.Custom(func(t *rapid.T) CSVOptions {
		return CSVOptions{Delimiter: rapid.SampledFrom([]byte(delimiters)).Draw(t, "delimiter"), Null: rapid.SampledFrom(nulls).Draw(t, "null"),
			EscapeFormulas: rapid.Bool().Draw(t, "escape")}
	}).Example(seed)
}

func TestRoundTripOfCSVWithLayout(t *testing.T) {
	t.Parallel()
	documents := exportedDocuments()
	eachSeed(t, 600, func(seed int) error {
		want := documents.Example(seed)
		text, written, err := exportCSV(someCSVOptions(seed, ",;\t|. '", "", `\N`, "NA", "0", "true", "-"), true, want...)
		if err != nil {
			return err
		}
		var layout Layout
		if stored, err := json.Marshal(written); err != nil || json.Unmarshal(stored, &layout) != nil {
			return fmt.Errorf("layout %s: %w", stored, err)
		}
		if err := checkReimport("c.csv", text, seed%2 == 0, Options{Layout: &layout}, want); err != nil {
			return fmt.Errorf("%q: %w", text, err)
		}
		return nil
	})
}

// Even without a Layout (the column types saved with an export), CSV preserves strings, numbers and nulls, given ordinary column names.
func TestRoundTripOfPlainCSV(t *testing.T) {
	t.Parallel()
	// A number with a comma must be quoted anyway, so quotes cannot distinguish it from a string. Such strings are left out.
	text := jsonText().Filter(func(s string) bool { return !strings.Contains(s, ",") || !resemblesScalar(unquoteJSON([]byte(s))) })
	values := rapid.OneOf(text, text, rapid.SampledFrom(deceptiveValues[3:12]), rapid.Just("null"))
	documents := rapid.Custom(func(t *rapid.T) (documents []string) {
		names := rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"zip", "name", "a,b", "a;b", "Größe", "x y", "2024", "[a]"}), 1, 3, rapid.ID).Draw(t, "names")
		for range rapid.IntRange(1, 4).Draw(t, "rows") {
			var members []string
			for _, name := range names {
				members = append(members, `"`+name+`":`+values.Draw(t, "value"))
			}
			documents = append(documents, "{"+strings.Join(members, ",")+"}")
		}
		return documents
	})
	eachSeed(t, 500, func(seed int) error {
		want, o := documents.Example(seed), someCSVOptions(seed, ",;\t", `\N`, "NULL")
		o.EscapeFormulas = false
		text, _, err := exportCSV(o, false, want...)
		if err == nil {
			err = checkReimport("c.csv", text, seed%2 == 0, Options{Null: &o.Null, Delimiter: map[bool]byte{true: o.Delimiter}[o.Delimiter != ',']}, want)
		}
		if err != nil {
			return fmt.Errorf("%q: %w", text, err)
		}
		return nil
	})
}

func TestRoundTripOfTypedFormats(t *testing.T) {
	t.Parallel()
	documents := exportedDocuments()
	for name, write := range map[string]func(io.Writer, []string) error{"c.jsonl": exportLines, "c.json": exportArray, "c.jsonl.gz": exportGzip, "c.parquet": exportParquet} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachSeed(t, 150, func(seed int) error {
				want := documents.Example(seed)
				var file bytes.Buffer
				if err := write(&file, want); err != nil {
					return err
				}
				return checkReimport(name, file.String(), seed%2 == 0, Options{}, want)
			})
		})
	}
}

// These documents resemble formats that the reader converts, such as GeoJSON and MongoDB exports, but must be read back unchanged.
func TestRoundTripOfLookalikes(t *testing.T) {
	t.Parallel()
	for _, document := range []string{
		`{"_key":"a","geometry":{"coordinates":[1,2],"type":"Point"},"properties":{"n":1},"type":"Feature"}`,
		`{"_key":"a","features":[{"geometry":null,"properties":{"n":1},"type":"Feature"}],"type":"FeatureCollection"}`,
		`{"_key":"a","at":{"$date":"2024-01-05T00:00:00Z"},"id":{"$oid":"507f1f77bcf86cd799439011"},"n":{"$numberLong":"5"}}`,
		`{"_key":"a","data":[{"n":1},{"n":2}]}`,
	} {
		for name, write := range map[string]func(io.Writer, []string) error{"c.jsonl": exportLines, "c.json": exportArray, "c.parquet": exportParquet} {
			for count := range 3 {
				want := slices.Repeat([]string{document}, count)
				var file bytes.Buffer
				if err := errors.Join(write(&file, want), checkReimport(name, file.String(), false, Options{}, want)); err != nil {
					t.Errorf("%s with %d of %s: %v", name, count, document, err)
				}
			}
		}
	}
}

func exportLines(w io.Writer, documents []string) error {
	for _, document := range documents {
		if _, err := fmt.Fprintln(w, document); err != nil {
			return err
		}
	}
	return nil
}

func exportArray(w io.Writer, documents []string) error {
	_, err := fmt.Fprintf(w, "[\n%s\n]\n", strings.Join(documents, ",\n"))
	return err
}

func exportGzip(w io.Writer, documents []string) error {
	compressor := gzip.NewWriter(w)
	return errors.Join(exportLines(compressor, documents), compressor.Close())
}

func exportParquet(w io.Writer, documents []string) error {
	p, err := NewParquetWriter(w, ParquetOptions{})
	if err != nil {
		return err
	}
	for _, document := range documents {
		err = errors.Join(err, p.Write([]byte(document)))
	}
	return errors.Join(err, p.Close())
}

func TestLayoutReadsEditedFiles(t *testing.T) {
	t.Parallel()
	o := Options{Layout: &Layout{Delimiter: ",", Columns: []LayoutColumn{{Name: "n", Type: Number}, {Name: "zip", Type: Text}, {Name: "ok", Type: Boolean}}}}
	if err := checkReimport("c.csv", "\ufeffok,zip\r\nTRUE,50667\r\n\r\n", false, o, []string{`{"ok":true,"zip":"50667"}`}); err != nil {
		t.Error(err)
	}
	for text, want := range map[string]string{"": "is empty", "n,other\n": `"other" comes twice or is not in the definition`, "n\nx\n": `"x" is not a number`,
		"n\n[]\n": "is not a number", "ok\n1\n": "is not a boolean", "zip\n\"a\nb": "line 2: a quote opens", "zip\n\"a\"b\"c\"\n": "text after a closing quote",
		"zip\n\xff\n": "not valid UTF-8", "n,zip\n1\n": "has 1 fields, want 2"} {
		if err := checkReimport("c.csv", text, false, o, []string{"{}"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
