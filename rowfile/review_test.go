package rowfile

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// A Review warns about likely mistakes in an import, such as several spellings of one field name or value, and changes no document.
func TestReviewWarnsOfLikelyMistakes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ in, fields, wantWarning string }{
		{"n,land\n1,US\n2,DE\n3,us\n", "", `field "land" has "US" in line 2 and "us" in line 4`},
		{"n,land\n1,US\n2,US.\n", "", `"US." in line 3`},
		{"n,land\n1,US\n2,ＵＳ\n", "", `"ＵＳ" in line 3`},
		{`{"a": {"tags": ["late", "x"]}}` + "\n" + `{"a": {"tags": [" l\u0061te "]}}`, "", `field "a.tags" has "late" in line 1 and " late " in line 2`},
		{`[{"price":"1.5"},{"price":""},{"price":"-2"}]`, "", `field "price" has numbers in quotes, as "1.5" in line 1`},
		{`{"price":"１２"}`, "", `numbers in quotes, as "１２"`},
		{`{"id":1}` + "\n" + `{"id":"2"}`, "", `field "id" has numbers in quotes, as "2" in line 2`},
		{`{"day":"31\/01\/2024"}`, "", `field "day" has dates like "31/01/2024"`},
		{`{"first_name":"a"}` + "\n" + `{"firstName":"b"}`, "", `field "firstName" in line 2 is not field "first_name" in line 1`},
		{`{"a":12.0,"n":369553424691494911.0 }`, "", `field "n" has long integers with a decimal point`},
		{"_KEY,n\na,1\n", "", `field "_KEY" is not _key`},
		{"First Name,n\na,1\n", "n,first_name", `field "First Name" is not the collection's field "first_name"`},
		{"Key,n\na,1\n", "n", `field "Key" is new to the collection and is not the _key`},

		{"Ser.Nr,n\na,1\n", "Ser,Ser.Nr", "with backticks"},
		{"Ser.Nr,n.\na,1\n", "n", ""},
		{"Key,n\na,1\n", "", ""},
		{"id,Name,name,more\n1,a,b,c\n", "_id,Name,name", ""},
		{`{"e":1}` + "\n" + `{"E":1,"e":2}`, "", ""},
		{`{"_key":"1","zip":"50667","userId":"7","big":"9007199254740993","sku":"12E4","day":"2024-01-31"}`, "", ""},
		{`{"_key":"a","room":"12","town":"K\u00f6ln"}` + "\n" + `{"_key":"A","room":"12b","town":"Köln"}`, "", ""},
	} {
		o := Options{Fields: strings.FieldsFunc(c.fields, func(c rune) bool { return c == ',' })}
		unreviewed := outcomeOf(fileOf("", c.in), o)
		o.Review = true
		got := outcomeOf(fileOf("", c.in), o)
		if got.rows != unreviewed.rows || !strings.Contains(got.messages, c.wantWarning) || strings.Contains(got.messages, "\n") || c.wantWarning == "" && got.messages != "" {
			t.Errorf("%s: want only %q in the messages:\n%s\n%s", c.in, c.wantWarning, got.messages, got.rows)
		}
	}
}

func TestReviewIsBounded(t *testing.T) {
	t.Parallel()
	warnings := 0
	r := NewReview(JSONL, nil, func(string) { warnings++ })
	for i := range 2 * maxKeywords {
		r.Add(fmt.Appendf(nil, `{"name":"n%d","f%[1]d":"1"}`, i), i+1)
	}
	if r.End(); len(r.fields) != maxReviewFields || r.fields[0].shortStrings != nil || warnings != maxReviewWarnings+1 {
		t.Errorf("%d fields, %d keywords, %d warnings", len(r.fields), len(r.fields[0].shortStrings), warnings)
	}
}

// The review's scanner consumes every valid JSON document completely.
func FuzzReview(f *testing.F) {
	for _, seed := range []string{`"a\\" : [ 1 , [ ] , { } , "\"" , null ] , "" : -1e3 `, `"a":[[[[[[[{"b":"]"}]]]]]]],"A":"\u0000"`, `"a":"\ud800","b":" "`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, members string) {
		document := []byte("{" + members + "}")
		if !json.Valid(document) {
			return
		}
		r := NewReview(JSON, []string{"a"}, func(string) {})
		r.line = 1
		if rest := r.scanValue(&r.root, document, 0); len(rest) > 0 {
			t.Errorf("%q is left", rest)
		}
		r.End()
	})
}
