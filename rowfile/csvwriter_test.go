package rowfile

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// exportCSV writes JSON rows as CSV, with all their fields unless the options name columns. With lossless, the returned Layout
// allows an exact re-import.
func exportCSV(o CSVOptions, lossless bool, rows ...string) (text string, layout *Layout, err error) {
	survey := &Survey{Only: o.Columns}
	for _, row := range rows {
		if err := survey.Add([]byte(row)); err != nil {
			return "", nil, err
		}
	}
	if o.Columns = survey.Names(); lossless {
		o.Lossless = survey
	}
	var b bytes.Buffer
	w, err := NewCSVWriter(&b, o)
	if err != nil {
		return "", nil, err
	}
	for _, row := range rows {
		if err := w.Write([]byte(row)); err != nil {
			return "", nil, err
		}
	}
	err = w.Close()
	return b.String(), w.Layout(), err
}

func TestCSVWriterFields(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		o    CSVOptions
		rows string
		want string
	}{
		{"text like other types", CSVOptions{}, `{"_key":"1","a":"50667","b":"12E4","c":"-5","d":"true","e":"01067","f":"2024-01-05","g":"1.234"}`,
			"_key,a,b,c,d,e,f,g\n" + `1,"50667","12E4","-5","true",01067,2024-01-05,"1.234"` + "\n"},
		{"other types", CSVOptions{}, `{"a":1.50,"b":true,"c":null,"d":"","e":{"x":[1,"}"]}}`, "a,b,c,d,e\n" + `1.50,true,,"","{""x"":[1,""}""]}"` + "\n"},
		{"null text", CSVOptions{Null: `\N`}, `{"a":"\\N","b":null,"c":""}` + "\n" + `{"a":"","b":"","c":""}`, "a,b,c\n" + `"\N",\N,` + "\n" + `"","",""` + "\n"},
		{"decimal comma", CSVOptions{Delimiter: ';'}, `{"a":"1,5","b":"x,y","c":"x;y"}`, "a;b;c\n" + `"1,5";x,y;"x;y"` + "\n"},
		{"late member", CSVOptions{}, `{"a":1}` + "\n" + `{"b":2}` + "\n7", "a,b,value\n1,,\n,2,\n,,7\n"},
		{"formulas", CSVOptions{EscapeFormulas: true}, `{"=a":"=1+1","b":"-5","c":-5,"d":"@x","e":"\tx","f":"'+1","g":"'x","h":"a-b"}`,
			"'=a,b,c,d,e,f,g,h\n'=1+1,'-5,-5,'@x,\"'\tx\",''+1,'x,a-b\n"},
		{"no name can go unquoted", CSVOptions{}, `{"a,b":"7"}`, "\"a,b\",\n\"7\",\n"},
	} {
		if got, _, err := exportCSV(c.o, false, strings.Split(c.rows, "\n")...); err != nil || got != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestCSVWriterLayout(t *testing.T) {
	t.Parallel()
	text, layout, err := exportCSV(CSVOptions{}, true, `{"a":null,"b":null,"c":"7","d":""}`, `{"a":1,"c":7}`, `{"a":2,"b":true,"c":"x"}`)
	if want := "a,b,c,d\n" + `,\N,"""7""",""` + "\n1,,7,\n2,true,x,\n"; err != nil || text != want {
		t.Errorf("got %q, %v; want %q", text, err, want)
	}
	want := `{"delimiter":",","columns":[{"name":"a","type":"number","null":""},{"name":"b","type":"boolean","null":"\\N"},` +
		`{"name":"c","type":"json"},{"name":"d","type":"text"}]}`
	if got, _ := json.Marshal(layout); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCSVWriterRefusals(t *testing.T) {
	t.Parallel()
	wide := make([]string, maxSurveyColumns+1)
	for i := range wide {
		wide[i] = fmt.Sprintf(`{"m%d":1}`, i)
	}
	for want, c := range map[string]struct {
		o    CSVOptions
		rows []string
	}{
		"would need quotes":    {CSVOptions{Null: "a,b"}, []string{`{"a":1}`}},
		"comes twice":          {CSVOptions{Columns: []string{"a", "a"}}, []string{`{"a":1}`}},
		"not valid JSON":       {CSVOptions{}, []string{`{"a":`}},
		"too many for a table": {CSVOptions{}, wide},
	} {
		if _, _, err := exportCSV(c.o, true, c.rows...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
