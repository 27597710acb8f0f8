package rowfile

import (
	"strings"
	"testing"
)

// A record that could be data is never dropped as a footer: it becomes a document or is reported as a bad row.
func TestRowsThatResembleFooters(t *testing.T) {
	t.Parallel()
	const table, rows = "name,note,n\nEni,a,1\nShell,b,2\n", `{"name":"Eni","note":"a","n":1} {"name":"Shell","note":"b","n":2}`
	checkCases(t, []readCase{
		{name: "a last customer named Total", in: table + "Total,,3\n", rows: rows + ` {"name":"Total","note":"","n":3}`, wantMessages: "line 4 looks like a total or a note"},
		{name: "a name alone", in: table + "\nAna Lima,,\n", rows: rows + ` {"name":"Ana Lima","note":"","n":""}`, wantMessages: "line 5 looks like a total or a note"},
		{name: "a count", in: table + "Summe: 2,,\n", rows: rows + ` {"name":"Summe: 2","note":"","n":""}`, wantMessages: "line 4 looks like a total"},
		{name: "a count and a sum", in: table + "Summe: 2,,3\n", rows: rows + ` {"name":"Summe: 2","note":"","n":3}`, wantMessages: "line 4 looks like a total"},
		{name: "a count in words", in: table + "Total 2 rows,,\n", rows: rows + ` {"name":"Total 2 rows","note":"","n":""}`, wantMessages: "line 4 looks like a total"},
		{name: "a sparse last row", in: table + "Ana Lima,,\n", options: "null=", rows: rows + ` {"name":"Ana Lima","note":null,"n":null}`},
		{name: "a short last row", in: table + "\nAna Lima\n", rows: rows + " 5!", wantMessages: "1 fields, want 3; remove it if it is a note"},
		{name: "Total between rows", in: table + "Total,,3\nBP,c,4\n", rows: rows + ` {"name":"Total","note":"","n":3} {"name":"BP","note":"c","n":4}`},
	})
}

func TestRowsThatResembleHeaders(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "an index and missing values", in: ",x,y\nr1,NA,NA\nr2,1,2\n", wantMessages: "column 1 has values",
			rows: `{"column1":"r1","x":"NA","y":"NA"} {"column1":"r2","x":1,"y":2}`},
		{name: "an index and words", in: ",x,y\nr1,low,high\nr2,1,2\n", wantMessages: "column 1 has values",
			rows: `{"column1":"r1","x":"low","y":"high"} {"column1":"r2","x":1,"y":2}`},
		{name: "remarks without names", in: "name,age,,\nAna,old,VIP,new\nBob,3,,\n", wantMessages: "column 3 has values",
			rows: `{"name":"Ana","age":"old","column3":"VIP","column4":"new"} {"name":"Bob","age":3}`},
		{name: "placeholders", in: "name,,a,b\nAna,x,n/a,<5\nBob,y,1,2\n", wantMessages: "column 2 has values",
			rows: `{"name":"Ana","column2":"x","a":"n/a","b":"<5"} {"name":"Bob","column2":"y","a":1,"b":2}`},
		{name: "an index and one column", in: ",value\nmean,NA\nsd,2\n", wantMessages: "column 1 has values", rows: `{"column1":"mean","value":"NA"} {"column1":"sd","value":2}`},
		{name: "two columns and one name", in: "name,\nAna,VIP\nBob,new\n", wantMessages: "column 2 has values", rows: `{"name":"Ana","column2":"VIP"} {"name":"Bob","column2":"new"}`},
		{name: "rows that end with a delimiter", in: "name,street\nAna,Main St,\nBob,3rd St,\n", rows: "2! 3!", wantMessages: "3 fields, want 2"},
		{name: "one column of lists", in: "Product tags\na;b;c\nd;e;f\n", rows: `{"Product tags":"a;b;c"} {"Product tags":"d;e;f"}`, wantMessages: "--skip-lines"},
		{name: "one column with one list", in: "tag\nx\na|b\n7\n", rows: `{"tag":"x"} {"tag":"a|b"} {"tag":7}`, wantMessages: "numbers (1) and texts (2)"},
		{name: "a title above words", in: "Our shops\n\na;b\nx;y\n", rows: `{"a":"x","b":"y"}`, wantMessages: "line 3 has the column names"},
	})
}

// Exported CSV is read back unchanged, even if its strings look like localized numbers, a repeated header or a Markdown rule.
func TestExportsThatResembleOtherFiles(t *testing.T) {
	t.Parallel()
	for _, documents := range []string{
		`{"_key":"a","price":"1,234.50"}`,
		`{"_key":"a","price":"1.234,50","weight":1.234}`,
		`{"en":"x","de":"y"} {"en":"en","de":"de"}`,
		`{"a":"--","b":"--"} {"a":"x","b":"y"}`,
	} {
		text, _, err := exportCSV(CSVOptions{}, false, strings.Fields(documents)...)
		if got := outcomeOf(fileOf("t.csv", text), Options{}); err != nil || got.rows != documents {
			t.Errorf("%q (%v):\ngot  %s\nwant %s", text, err, got.rows, documents)
		}
	}
}
