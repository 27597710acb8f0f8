package parquetfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"pgregory.net/rapid"

	"github.com/selvedge-db/selvedge/value"
)

// roundTrip writes documents to Parquet, checks that they are read back unchanged, and returns the file.
func roundTrip(t rapid.TB, dir string, groupBytes int, documents []string) []byte {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	var file bytes.Buffer
	w, err := NewWriter(&file, dir)
	must(err)
	w.groupBytes = groupBytes
	for _, document := range documents {
		must(w.Write([]byte(document)))
	}
	must(w.Close())
	limits := Limits{Memory: 1 << 20, Row: 1 << 20, Check: func(int64) error { return nil }, Reserve: func(int64) error { return nil }}
	r, err := Open(bytes.NewReader(file.Bytes()), int64(file.Len()), limits, func(warning string) { t.Error(warning) })
	must(err)
	for _, document := range documents {
		row, err := r.Next()
		must(err)
		must(row.Err)
		got, err := parseJSON(row.Document)
		must(err)
		if want, _ := parseJSON([]byte(document)); got.String() != want.String() {
			t.Fatalf("read %s, want %s", got, want)
		}
	}
	if _, err := r.Next(); err != io.EOF {
		t.Fatalf("after the last row: %v", err)
	}
	return file.Bytes()
}

func TestDocumentsRoundTripThroughParquet(t *testing.T) {
	t.Parallel()
	quoted := func(s string) string { return value.String(s).String() }
	kinds := []*rapid.Generator[string]{
		rapid.Just("null"),
		rapid.SampledFrom([]string{"true", "false"}),
		rapid.Map(rapid.Int64(), func(n int64) string { return fmt.Sprint(n) }),
		rapid.Map(rapid.Float64Range(-1e300, 1e300), func(f float64) string { return value.Float(f).Digits() }),
		rapid.SampledFrom([]string{"1", "1.0", "1.50", "-0", "-0.0", "1E3", "1e-320", "0.10000000000000001", "9007199254740993", "18446744073709551615",
			"123456789012345678901234567890", "0.1234567890123456789012345"}),
		rapid.Map(rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"null", "NaN", "01067", "2024-02-29", "=1+1", "{}"})), quoted),
		rapid.SampledFrom([]string{"[]", "{}", `[1.0,null,"a"]`, `{"a":{"b":null}}`}),
	}
	names := rapid.OneOf(rapid.SampledFrom([]string{"", "a", "A", "a.b", "a,b", "_key", "_rest", "_REST_", "\x00", `"`}), rapid.String())
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		members := make([][]string, rapid.IntRange(0, 6).Draw(t, "documents"))
		for _, name := range rapid.SliceOfNDistinct(names, 0, 5, rapid.ID).Draw(t, "names") {
			// A column draws from few kinds, or nearly all columns would be JSON.
			values := rapid.OneOf(rapid.SliceOfN(rapid.SampledFrom(kinds), 1, 2).Draw(t, "kinds")...)
			optional := rapid.Bool().Draw(t, "optional")
			for i := range members {
				if !optional || rapid.Bool().Draw(t, "present") {
					members[i] = append(members[i], quoted(name)+": "+values.Draw(t, "value"))
				}
			}
		}
		var documents []string
		for _, m := range members {
			documents = append(documents, "{"+strings.Join(m, ",\n")+"}")
		}
		roundTrip(t, dir, rapid.SampledFrom([]int{40, rowGroupBytes}).Draw(t, "group"), documents)
	})
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("temporary files: %v, %v", left, err)
	}
}

func TestMembersOfOneTypeAreNativeColumns(t *testing.T) {
	t.Parallel()
	columns := func(documents ...string) (out []string) {
		file := roundTrip(t, t.TempDir(), rowGroupBytes, documents)
		f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
		if err != nil {
			t.Fatal(err)
		}
		for _, field := range f.Schema().Fields() {
			out = append(out, fmt.Sprint(field.Name(), " ", field.Type()))
		}
		return out
	}
	got := columns(`{"b":true,"i":1,"m":1,"n":1,"s":"x","w":9007199254740993}`, `{"b":null,"i":-2,"m":"1","n":2.5,"w":0.5}`)
	if want := []string{"b BOOLEAN", "i INT(64,true)", "m JSON", "n DOUBLE", "s STRING", "w JSON"}; !slices.Equal(got, want) {
		t.Errorf("columns %q, want %q", got, want)
	}
	if got, want := columns(`{"price":1.50}`, `{"price":null}`, `{}`), []string{"_rest JSON", "price DOUBLE"}; !slices.Equal(got, want) {
		t.Errorf("columns %q, want %q", got, want)
	}
	var wide []string
	for i := range maxWrittenColumns + 10 {
		wide = append(wide, fmt.Sprintf(`"m%d":%d`, i, i))
	}
	if got := columns("{" + strings.Join(wide, ",") + "}"); len(got) != maxWrittenColumns+1 {
		t.Errorf("%d columns", len(got))
	}
}

// The _rest column holds what the typed columns cannot represent exactly. If another program has edited a typed column, that value wins.
func TestEditedColumnOverridesRestColumn(t *testing.T) {
	t.Parallel()
	got, err := mergeRest([]byte(`{"a":2.5,"b":1.5,"c":3}`), []byte(`{"a":1.50,"b":1.50,"c":null,"d":null}`))
	if want := `{"a":2.5,"b":1.50,"c":3,"d":null}`; err != nil || string(got) != want {
		t.Errorf("%s, %v; want %s", got, err, want)
	}
}

func TestDeclaredColumnsDoNotDependOnTheValues(t *testing.T) {
	t.Parallel()
	for _, document := range []string{`{"d":1,"n":null}`, `{"d":1.5,"n":2}`, `{"d":10000000000000000}`, `{"d":null,"n":2}`} {
		w, err := NewWriter(new(bytes.Buffer), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		w.Declare("d", value.Float(0.5))
		w.Declare("n", value.Int(0))
		err = w.Write([]byte(document))
		if columns := w.buildTable().columns; err != nil || columns["d"].kind != kindDouble || columns["n"].kind != kindInteger {
			t.Errorf("%s gives the columns %v, %v", document, columns, err)
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	}
}
