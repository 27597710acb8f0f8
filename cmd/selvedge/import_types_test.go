package main

import (
	"fmt"
	"strings"
	"testing"
)

const orders = "_key,paid,zip,qty\na,true,90210,1\nb,false,01234,\nc,,10115,3\n"

func TestImportWithTypes(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "orders.csv", orders)
	f.command(t, "import", file, "--to", "plain").want(t, exitDone, "imported 3",
		`column "paid" has true and false as texts; --types auto gives each column one type`)
	if got := string(f.documents("plain")["b"]); got != `{"_key":"b","paid":"false","zip":"01234","qty":""}` {
		t.Error(got)
	}
	r := f.command(t, "import", file, "--to", "typed", "--types", "auto")
	r.want(t, exitDone, "imported 3")
	if strings.Contains(r.err, "--types") {
		t.Errorf("unexpected hint about --types, although each column has one type: %s", r.err)
	}
	for key, want := range map[string]string{
		"a": `{"_key":"a","paid":true,"zip":"90210","qty":1}`, "b": `{"_key":"b","paid":false,"zip":"01234","qty":null}`, "c": `{"_key":"c","paid":null,"zip":"10115","qty":3}`,
	} {
		if got := string(f.documents("typed")[key]); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	f.command(t, "import", file, "--to", "named", "--types", "auto,qty=text").want(t, exitDone, "imported 3")
	if got := string(f.documents("named")["a"]); got != `{"_key":"a","paid":true,"zip":"90210","qty":"1"}` {
		t.Error(got)
	}
	f.command(t, "import", file, "--to", "c", "--types", "zip=number").want(t, exitFailed, file+`:3: field "zip": "01234" is not a number; --types 'zip=text'`)
	f.command(t, "import", file, "--to", "c", "--types", "zap=number").want(t, exitFailed, `no column "zap"`)
	f.command(t, "import", file, "--to", "c", "--types", "number").want(t, exitUsage, "--types")
	f.command(t, "import", write(t, "x.jsonl", "{}\n"), "--to", "c", "--types", "auto").want(t, exitUsage, "--types applies only to csv")
}

// A single non-numeric value turns a column into text, and the import reports that value.
func TestImportReportsNonNumericValues(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "sums.csv", "_key,amount,price\na,1,5\nb,2.5,7\nc,n/a,\"2.000,00 €\"\nd,4,8\n")
	f.command(t, "import", file, "--to", "c", "--types", "auto").want(t, exitDone, "imported 4",
		file+`: column "amount" becomes text: 1 of 4 values is not a number, the one in line 4, "n/a". To get numbers, --null 'n/a' makes it null;`,
		`column "price" becomes text: 1 of 4 values is not a number, the one in line 4, "2.000,00 €". To get numbers, correct it in the file; --types 'auto,price=number' `)
	if r := f.command(t, "import", file, "--to", "d", "--types", "auto,price=text", "--null", "n/a"); r.code != exitDone || strings.Contains(r.err, "becomes text") {
		t.Error(r.err)
	}
	if got := string(f.documents("d")["c"]); got != `{"_key":"c","amount":null,"price":"2.000,00 €"}` {
		t.Error(got)
	}
}

// Column types are inferred from all rows of a file, but only from the first 8 MiB of a pipe. A later value that does not fit
// is reported with its line number.
func TestImportTypesOfLateRows(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	var rows strings.Builder
	rows.WriteString("_key,zip,pad\n")
	pad := strings.Repeat("x", 100_000)
	for i := range 90 {
		fmt.Fprintf(&rows, "%d,%d,%s\n", i, 10_000+i, pad)
	}
	rows.WriteString("last,01234,x\n")
	file := write(t, "late.csv", rows.String())
	f.command(t, "import", file, "--to", "whole", "--types", "auto").want(t, exitDone, "imported 91, skipped 0")
	if got := string(f.documents("whole")["0"]); !strings.Contains(got, `"zip":"10000"`) {
		t.Errorf("%.60s", got)
	}
	runWith(t, rows.String(), []string{"SELVEDGE_URL=" + f.URL}, "import", "-", "--to", "piped", "--format", "csv", "--types", "auto", "--on-error", "skip").want(t, exitDone, "imported 90, skipped 1",
		`-:92: field "zip": "01234" is not a number; --types 'zip=text'`)
}

// A table as a German spreadsheet saves it: a title above the header, semicolons, decimal commas.
func TestImportOfSpreadsheet(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	file := write(t, "sales.csv", "Sales 2025;;\r\n_key;Ort;Umsatz\r\na;Köln;1.189,82\r\nb;Bonn;7\r\n")
	f.command(t, "import", file, "--to", "typed").want(t, exitDone, "imported 2, skipped 0", "line 2 has the column names; --skip-lines 0 ")
	if got := string(f.documents("typed")["a"]); got != `{"_key":"a","Ort":"Köln","Umsatz":1189.82}` {
		t.Error(got)
	}
	f.command(t, "import", file, "--to", "c", "--delimiter", ";", "--types", "Umsatz=number").want(t, exitFailed, `"1.189,82" is not a number; --types 'Umsatz=decimal-comma'`)
	f.command(t, "import", file, "--to", "c", "--delimiter", ";", "--skip-lines", "0").want(t, exitDone, "imported 3")
	f.command(t, "import", file, "--to", "c", "--delimiter", ";", "--skip-lines", "-1").want(t, exitUsage, "--skip-lines")
	f.command(t, "import", write(t, "x.jsonl", "{}\n"), "--to", "c", "--skip-lines", "1").want(t, exitFailed, "belong to csv")
}

// An HTML page and a broken ZIP archive are refused before the collection is created.
func TestImportRefusesHTMLAndBrokenZip(t *testing.T) {
	t.Parallel()
	f := newFakeLocation(t)
	f.command(t, "import", write(t, "page.html", "<!doctype html>\n<p>a, b</p>\n"), "--to", "c", "--format", "csv").want(t, exitFailed, "page.html: the input is a web page (HTML)")
	f.command(t, "import", write(t, "sheet.csv", "PK\x03\x04rest"), "--to", "c").want(t, exitFailed, "zip")
	if f.documents("c") != nil {
		t.Error("a failed import created the collection")
	}
}

func TestImportWarnsOfRepeatedNull(t *testing.T) {
	t.Parallel()
	newFakeLocation(t).command(t, "import", write(t, "a.csv", "a,b\nNA,\n"), "--dry-run", "--null", "NA", "--null", "").
		want(t, exitDone, "only the last --null counts", `{"a":"NA","b":null}`)
}
