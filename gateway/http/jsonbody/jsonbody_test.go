package jsonbody

import (
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/value"
)

// Each text lacks one byte of the sample, or its end.
func TestParseAgreesWithTheWholeParser(t *testing.T) {
	t.Parallel()
	const sample = " [ {\"b\":[1.50,null,{}],\"a\":\"é\\\"],\\\\\\u0041\"},\n[],true ,{\"n\":null}] "
	texts := []string{sample, "[ ]", "[1,]", "[,1]", "[1}", "[1]]", strings.Repeat("[", 100) + strings.Repeat("]", 100), strings.Repeat("[", 101) + strings.Repeat("]", 101)}
	for i := range sample {
		texts = append(texts, sample[:i], sample[:i]+sample[i+1:])
	}
	for _, text := range texts {
		want, wantErr := value.Parse([]byte(text), value.DefaultLimits)
		got, _, err := parse([]byte(text), 0, 1000, 0)
		a, _ := errors.AsType[*value.ParseError](err)
		b, _ := errors.AsType[*value.ParseError](wantErr)
		if got.String() != want.String() || (a == nil) != (b == nil) || a != nil && (a.Line != b.Line || a.Column != b.Column) {
			t.Errorf("%q: got %s, %v; want %s, %v", text, got, err, want, wantErr)
		}
		if _, size := measure([]byte(text)); err == nil && size > len(want.String()) {
			t.Errorf("%q is measured as %d bytes", text, size)
		}
	}
}

func TestLongArrayHasTheLimitsOfItsRowsAndTheMemoryOfItsText(t *testing.T) {
	t.Parallel()
	text := "[" + strings.Repeat(`{"a":[`+strings.Repeat("1,", 44)+`1]},`, 94) + "{}]"
	if v, _, err := parse([]byte(text), 0, 100, 0); err != nil || v.Len() != 95 || v.Memory() > 2*len(text) {
		t.Errorf("%d rows in %d bytes, from a text of %d: %v", v.Len(), v.Memory(), len(text), err)
	}
}

func TestOnlyWhatCannotShrinkIsRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`{"a":[` + strings.Repeat("1,", 2000) + `the parser would refuse this]}`: true,
		`{"a":"` + strings.Repeat("x", 4000) + `"}`:                              true,
		`{"a":"` + strings.Repeat(`\u0041`, 900) + `"}`:                          false,
		`{"a":` + strings.Repeat(" ", 4000) + `1}`:                               false,
		`{"` + strings.Repeat("x", 4000) + `":null}`:                             false,
	} {
		if _, refused, err := Parse([]byte("[{},"+text+"]"), 1000); err != nil || (len(refused) == 1 && refused[0].Index == 1) != want {
			t.Errorf("%.20s: %v, %v", text, refused, err)
		}
	}
}

func TestLargeTableFitsTheDefaultLimits(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it measures memory on large inputs")
	const rows, columns = 95_000, 45
	if rows*columns <= value.DefaultLimits.Members {
		t.Fatal("value.Parse takes this table too: enlarge it")
	}
	var members []string
	for _, name := range "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"[:columns] {
		members = append(members, `"`+string(name)+`":1`)
	}
	row := "{" + strings.Join(members, ",") + "}"
	text := []byte("[" + strings.Repeat(row+",", rows-1) + row + "]")
	v, refused, err := Parse(text, 1<<20)
	if err != nil || len(refused) > 0 || v.Len() != rows {
		t.Fatalf("%d rows, %d refused: %v", v.Len(), len(refused), err)
	}
	if last := v.Items()[rows-1].String(); last != row || v.Memory() > maxTreeBytes+2*len(text) {
		t.Errorf("the rows take %d bytes, and the last is %s", v.Memory(), last)
	}
}
