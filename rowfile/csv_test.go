package rowfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

// In the tables of this file, rows lists the expected documents: "3!" stands for a rejected row in line 3, and "!" for an error
// that ends the input. wantMessages lists substrings of the expected errors and warnings, separated by |.
func TestDialects(t *testing.T) {
	t.Parallel()
	const two = `{"a":1,"b":"x"} {"a":2,"b":"y"}`
	checkCases(t, []readCase{
		{name: "CR", in: "a,b\r1,x\r2,y\r", rows: two},
		{name: "three kinds of line ends", in: "a,b\n1,x\r2,y\r\n", rows: two},
		{name: "CR CR LF", in: "a,b\r\r\n1,x\r\r\n2,y\r\r\n", rows: two},
		{name: "a CR inside a row", in: "a,b\n1,x\ry\n2\r,z\n", rows: `{"a":1,"b":"x\u000dy"} {"a":"2\u000d","b":"z"}`, wantMessages: "numbers (1) and texts (1)"},
		{name: "semicolons", in: "a;b\n1;x\n2;y\n", file: "t.txt", rows: two},
		{name: "tabs", in: "a\tb\n1\tx\n2\ty\n", file: "t.tsv", rows: two},
		{name: "tsv with more commas than tabs", in: "a\tr,g,b\n1\tx,y,z\n", options: "format=tsv", rows: `{"a":1,"r,g,b":"x,y,z"}`},
		{name: "tsv of one column", in: "a\nx,y\n", options: "format=tsv", rows: `{"a":"x,y"}`},
		{name: "bars", in: "a|b\n1|x\n2|y\n", rows: two},
		{name: "sep=", in: "sep=:\ra:b\r1:x\r2:y\r", rows: two},
		{name: "bars in values", in: "a,b\n1,x|y|z\n2,u|v|w\n", rows: `{"a":1,"b":"x|y|z"} {"a":2,"b":"u|v|w"}`},
		{name: "one column with semicolons", in: "a\nx;y;z\nu;v;w\n", rows: `{"a":"x;y;z"} {"a":"u;v;w"}`},
		{name: "a comma in every line", in: "a;b, net\nx;1,5\n", rows: `{"a":"x","b, net":1.5}`, wantMessages: "both ';' and ','"},
		{name: "no delimiter", in: "a b\n1 x\n", rows: `{"a b":"1 x"}`, wantMessages: "there is one column"},
		{name: "spaces after commas", in: "a, b, c\n1, \"x, y\" , 49.90\n", rows: `{"a":1,"b":"x, y","c":49.90}`, wantMessages: "a space follows"},
		{name: "spaces only in rows", in: "a,b\n1, x\n2, y\n", rows: two, wantMessages: "a space follows"},
		{name: "a space in one value", in: "a,b\n1, x\n2,y\n", rows: `{"a":1,"b":" x"} {"a":2,"b":"y"}`, wantMessages: `spaces around a value, as " x" in line 2`},
		{name: "spaces after names", in: "a ,b \n1,x\n2,y\n", rows: two},
		{name: "a name with its space", in: "a ,b\n1,x\n", options: "types=a =text", rows: `{"a ":"1","b":"x"}`},
		{name: "separators only", in: "a,b\n1,x\n,\n  \n2,y\n , \n", rows: two, wantMessages: "line 3 and 1 more have no values"},
		{name: "empty texts", in: "a,b\n\"\",\n", rows: `{"a":"","b":""}`},
		{name: "empty lines of one column", in: "a\nx\n\n\ny\n\n", rows: `{"a":"x"} {"a":""} {"a":""} {"a":"y"}`, wantMessages: "line 6 has no values"},
		{name: "Markdown", in: "| a | b |\n|---|--:|\n| 1 | x |\n| 2 | y |\n", rows: two, wantMessages: "line 2 has no values"},
		{name: "a surplus field", in: "a,b\n1,x,\n2,y\n", rows: `2! {"a":2,"b":"y"}`, wantMessages: "3 fields, want 2"},
		{name: "all digits stay", in: "a\n12345678901234567890\n-0.10\n1E3\n", options: "types=auto", rows: `{"a":12345678901234567890} {"a":-0.10} {"a":1E3}`},
		{name: "booleans beside numbers", in: "a\ntrue\n1\n", options: "types=auto", rows: `{"a":"true"} {"a":"1"}`},
		{name: "a rejected row decides no type", in: "a,b\n1,2\nx\n3,4\n", options: "types=auto", rows: `{"a":1,"b":2} 3! {"a":3,"b":4}`, wantMessages: "want 2"},
		{name: "JSON as CSV", in: `{"a":1,"b":2}`, options: "format=csv", rows: "!", wantMessages: "is JSON"},
		{name: "binary", in: "\x01\x02\x00\x00\x00\x00\x03,\x04\n", rows: "!", wantMessages: "binary data"},
	})
}

func TestHeaders(t *testing.T) {
	t.Parallel()
	const table, rows = "id,name,n\n1,Ana,5\n2,Bob,6\n", `{"id":1,"name":"Ana","n":5} {"id":2,"name":"Bob","n":6}`
	checkCases(t, []readCase{
		{name: "a title above words", in: "Customers March,,\nid,name,city\nC1,Ana,Bonn\n", rows: `{"id":"C1","name":"Ana","city":"Bonn"}`, wantMessages: "line 2 has the column names"},
		{name: "titles", in: "Sales\n\n\"As of 1 May, all shops\"\n,,\n" + table, rows: rows, wantMessages: "line 5 has the column names"},
		{name: "a title with a comma", in: "Sales, 2025\na;b\nx;1,5\ny;2,5\n", rows: `{"a":"x","b":1.5} {"a":"y","b":2.5}`, wantMessages: "line 2 has the column names"},
		{name: "a title above a quoted delimiter", in: "Sales\nNo,\"City, land\"\n-1,Bonn\n", rows: `{"No":-1,"City, land":"Bonn"}`, wantMessages: "line 2 has the column names"},
		{name: "comments", in: "# one, two, three, four\n# five\n" + table, rows: rows, wantMessages: "line 3 has the column names"},
		{name: "details above", in: "Exported,2025-03-16\nSource,shop\n\n" + table, rows: rows, wantMessages: "line 4 has the column names"},
		{name: "details directly above", in: "Report,sales\nSource,shop\nBy,Ana\n" + table, rows: rows, wantMessages: "line 4 has the column names"},
		{name: "a date directly above", in: "Report,sales\nExported,2025-03-16\nname,city,n\nAna,Bonn,5\n", rows: `{"name":"Ana","city":"Bonn","n":5}`, wantMessages: "line 3 has the column names"},
		{name: "wider rows below", in: "name,city\nAna,Bonn\nBob,Ulm\nCid,Hof,new\nDan,Rom,1\nEva,Bern,2\nFay,Graz,3\n",
			rows: `{"name":"Ana","city":"Bonn"} {"name":"Bob","city":"Ulm"} 4! 5! 6! 7!`, wantMessages: "3 fields, want 2"},
		{name: "wider rows below numbers", in: "name,age\nAna,5\nCid,old,x\nDan,7,y\nEva,8,z\n", rows: `{"name":"Ana","age":5} 3! 4! 5!`, wantMessages: "3 fields, want 2"},
		{name: "years below a title", in: "Sales;;\ncity;2023;2024\nBonn;1;2\n", rows: `{"city":"Bonn","2023":1,"2024":2}`, wantMessages: "line 2 has the column names"},
		{name: "empty lines above", in: strings.Repeat("\n", 100) + table, rows: rows},
		{name: "lines to skip", in: "a,b,c\n" + table, options: "skip-lines=1", rows: rows},
		{name: "groups above the names", in: "Person,,Values\n" + table, rows: rows, wantMessages: "lines 1 and 2 are read as one header"},
		{name: "names that repeat in groups", in: "id,In,,Out,\n,min,max,min,max\n1,2,3,4,5\n", rows: `{"id":1,"In min":2,"In max":3,"Out min":4,"Out max":5}`, wantMessages: "one header"},
		{name: "units", in: "id,t\n,°C\n1,5\n2,6\n", rows: `{"id":"","t":"°C"} {"id":1,"t":5} {"id":2,"t":6}`, wantMessages: "line 2 has words|units"},
		{name: "one name", in: "id,,\n1,x,y\n", rows: "!", wantMessages: "line 1 names only one of 3 columns; want --skip-lines 1"},
		{name: "one name, surely", in: "id,,\n1,x,\n", options: "skip-lines=0", rows: `{"id":1,"column2":"x"}`, wantMessages: "column 2 has values but no name"},
		{name: "a title above too few names", in: "Members\nname,city\nIda,Bonn\n", rows: "2! 3!", wantMessages: "want --skip-lines"},
		{name: "a title below sep=", in: "sep=,\nSales,,\n" + table, rows: rows, wantMessages: "--skip-lines 0 takes them from line 2"},
		{name: "groups below sep=", in: "sep=,\nPerson,,Values\n" + table, rows: rows, wantMessages: "--skip-lines 0 takes the names from line 2"},
		{name: "one name below sep=", in: "sep=,\nid,,\n1,x,y\n", rows: "!", wantMessages: "--skip-lines 1 if it is a title, and --skip-lines 0 if"},
		{name: "two keys", in: "_key,id\na,1\n", options: "key=id", rows: "!", wantMessages: "a column _key already"},
		{name: "no header", in: "1,Ana\n2,Bob\n", rows: `{"1":2,"Ana":"Bob"}`, wantMessages: "--columns"},
		{name: "a column without a name", in: "id,name,\n1,Ana,VIP\n2,Bob,\n", rows: `{"id":1,"name":"Ana","column3":"VIP"} {"id":2,"name":"Bob"}`, wantMessages: "column 3 has values but no name"},
		{name: "an index without a name", in: ",a,b\nr1,x,n/a\nr2,y,2\n", rows: `{"column1":"r1","a":"x","b":"n/a"} {"column1":"r2","a":"y","b":2}`, wantMessages: "column 1 has values"},
		{name: "a column left out", in: "id,name,\n1,Ana,VIP\n", options: "columns=id,name,", rows: `{"id":1,"name":"Ana"}`, wantMessages: "line 1 has the column names"},
		{name: "an empty last column", in: "id,name,n,\n1,Ana,5,\n2,Bob,6,\n", rows: rows},
		{name: "joined files", in: "id,name,n\n1,Ana,5\n\ufeffid,name,n\n2,Bob,6\n", rows: rows, wantMessages: "line 3 has the column names"},
		{name: "no rows", in: "a,b\n", wantMessages: "no rows"},
		{name: "mongoexport", in: "_id,n\nObjectId(65f1),1\n", rows: `{"_key":"65f1","n":1}`},
	})
}

func TestLinesAboveRowsSkipExactlyTheHeader(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"id,name,n", "sep=,\nid,name,n", "sep=,\nSales,,\nid,name,n", "Person,,Values\nid,name,n", "id,\"first\nname\",n"} {
		in := fileOf("", header+"\n1,Ana,5\n")
		above := outcomeOf(in, Options{}).detected.LinesAboveRows
		if got := outcomeOf(in, Options{SkipLines: &above, Columns: []string{"a", "b", "c"}}); got.rows != `{"a":1,"b":"Ana","c":5}` {
			t.Errorf("%q without %d lines: %s", header, above, got.rows)
		}
	}
}

func TestColumnTypes(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "postcodes and decimal commas", in: "PLZ;Umsatz\n01067;1234,50\n50667;80\n", rows: `{"PLZ":"01067","Umsatz":1234.50} {"PLZ":"50667","Umsatz":80}`},
		{name: "postcodes without a zero", in: "zip\n50667\n", rows: `{"zip":50667}`, wantMessages: "--types 'zip=text'"},
		{name: "numbers and words", in: "a\n1\nn/a\n007\n", rows: `{"a":1} {"a":"n/a"} {"a":"007"}`, wantMessages: `numbers (1) and texts (2), as "n/a" in line 3`},
		{name: "numbers and gaps", in: "a,b\n1,x\n,y\n", rows: `{"a":1,"b":"x"} {"a":"","b":"y"}`, wantMessages: "empty fields"},
		{name: "booleans", in: "a\ntrue\n", rows: `{"a":"true"}`, wantMessages: "--types auto"},
		{name: "all in quotes", in: "\"a\",\"b\",\"c\"\n\"1\",\"x\",\"49.90\"\n\"2\",\"3\",\"120\"\n\"\",\"\",\"\"\n", rows: `{"a":1,"b":"x","c":49.90} {"a":2,"b":"3","c":120}`, wantMessages: "line 4"},
		{name: "some in quotes", in: "\"a\",\"b\",\"c\"\n\"1\",2,\"1,234.5\"\n", rows: `{"a":"1","b":2,"c":"1,234.5"}`, wantMessages: "numbers in quotes"},
		{name: "only values in quotes", in: "a,b\n\"1\",\"x\"\n", rows: `{"a":"1","b":"x"}`, wantMessages: "--types 'a=number'"},
		{name: "thousands commas", in: "a,b\n\"1,234.50\",x\n\"2,000\",y\n7,z\n", rows: `{"a":1234.50,"b":"x"} {"a":2000,"b":"y"} {"a":7,"b":"z"}`, wantMessages: "read as numbers"},
		{name: "thousands points", in: "a;b\n1.234,5;x\n1.500;y\n", rows: `{"a":1234.5,"b":"x"} {"a":1500,"b":"y"}`},
		{name: "other thousands", in: "a;b;c\n1\u00a0234,5;1'234.5;1,5E+03\n", rows: `{"a":1234.5,"b":1234.5,"c":1.5E+03}`},
		{name: "1.234 alone", in: "a;b\n1.234;x\n", rows: `{"a":1.234,"b":"x"}`, wantMessages: `"1.234" in line 2, which is read as 1.234|--decimal`},
		{name: "1.234 beside points", in: "a,b\n1.234,2.5\n", rows: `{"a":1.234,"b":2.5}`},
		{name: "1.234 beside commas", in: "a;b\n1.234;2,5\n", rows: `{"a":1234,"b":2.5}`, wantMessages: "which is read as 1234"},
		{name: "1,234 alone", in: "a;b\n1,234;x\n", rows: `{"a":"1,234","b":"x"}`, wantMessages: "more than one way|--decimal"},
		{name: "a decimal comma by option", in: "a;b\n1,234;1.234\n", options: "decimal=comma", rows: `{"a":1.234,"b":1234}`},
		{name: "a decimal point by option", in: "a;b\n1,234;1.234\n", options: "decimal=point", rows: `{"a":1234,"b":1.234}`},
		{name: "the other sign", in: "a\n2.50\n", options: "decimal=comma", rows: `{"a":"2.50"}`, wantMessages: "do not fit --decimal"},
		{name: "both signs", in: "a;b\n1,5;x\n2.5;y\n", rows: `{"a":"1,5","b":"x"} {"a":2.5,"b":"y"}`, wantMessages: "numbers (1) and texts (1)"},
		{name: "lists or decimal commas", in: "a,b\n\"1,5\",x\n", rows: `{"a":"1,5","b":"x"}`, wantMessages: "--decimal comma"},
		{name: "addresses", in: "a;b\n10.100.200.250;1,5\n", rows: `{"a":"10.100.200.250","b":1.5}`, wantMessages: "stay text"},
		{name: "currencies", in: "a,b\n$80,5 kg\n", rows: `{"a":"$80","b":"5 kg"}`, wantMessages: `"$80" in line 2|"5 kg" in line 2`},
		{name: "auto", in: "_to,paid,zip,qty,note\n1,true,90210,1,x\n2,FALSE,01234,,7\n", options: "types=auto",
			rows: `{"_to":"1","paid":true,"zip":"90210","qty":1,"note":"x"} {"_to":"2","paid":false,"zip":"01234","qty":null,"note":"7"}`},
		{name: "auto and strays", in: "a\n1\n2\nn/a\n", options: "types=auto", rows: `{"a":"1"} {"a":"2"} {"a":"n/a"}`,
			wantMessages: `1 of 3 values is not a number, the one in line 4, "n/a". To get numbers, --null 'n/a'`},
		{name: "declared", in: "a,b\n\"1\",\"FALSE\"\nNA,no\nx,\n,true\n", options: "types=a=number,b=boolean&null=NA", rows: `{"a":1,"b":false} 3! 4! {"a":null,"b":true}`,
			wantMessages: `field "b": "no" is not a boolean; --types 'b=text'|field "a": "x" is not a number`},
		{name: "a declared number is not guessed", in: "a;b\n1,234;x\n", options: "types=a=number", rows: "2!", wantMessages: "a=decimal-comma|--decimal point"},
		{name: "an unknown type", in: "a\n1\n", options: "types=a=int", rows: "!", wantMessages: `type "int"`},
		{name: "an unknown column", in: "a\n1\n", options: "types=b=text", rows: "!", wantMessages: `no column "b"`},
	})
}

func TestDates(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "never guessed", in: "d\n01/02/2024\n31/01/2024\n", rows: `{"d":"01/02/2024"} {"d":"31/01/2024"}`, wantMessages: "--date-format"},
		{name: "ISO", in: "d\n2024-01-02\n", rows: `{"d":"2024-01-02"}`},
		{name: "day first", in: "d,n\n1.2.2024,1\n31.01.2024 14:30,2\n,3\n", options: "date-format=DD.MM.YYYY", rows: `{"d":"2024-02-01","n":1} {"d":"2024-01-31T14:30:00","n":2} {"d":"","n":3}`},
		{name: "month first", in: "d\n1/2/2024 3:04 PM\n", options: "date-format=M/D/YYYY h:mm a", rows: `{"d":"2024-01-02T15:04:00"}`},
		{name: "strftime", in: "d\n5 Mar 24\n", options: "date-format=%d %b %y", rows: `{"d":"2024-03-05"}`, wantMessages: "1969 to 2068"},
		{name: "a digit short", in: "d,n\n20240131,2024111\n", options: "date-format=YYYYMMDD", rows: `{"d":"2024-01-31","n":2024111}`},
		{name: "digits alone", in: "d,n\n20240131,2024131\n", options: "date-format=YYYYMMDD", rows: `{"d":"2024-01-31","n":2024131}`},
		{name: "swapped", in: "d\n01/02/2024\n01/31/2024\n", options: "date-format=DD/MM/YYYY", rows: `{"d":"2024-02-01"} 3!`, wantMessages: `"01/31/2024" is not a date like DD/MM/YYYY`},
		{name: "no column", in: "d\n31.01.2024\n", options: "date-format=DD/MM/YYYY", rows: "!", wantMessages: `fits no column: column "d" has "31.01.2024" in line 2`},
		{name: "serial numbers", in: "day\n45356\n", rows: `{"day":45356}`, wantMessages: "may be dates"},
	})
	for _, format := range []string{"DD.MM", "banana", "DD.DD.YYYY", "02.01.2006"} {
		if _, err := Open(fileOf("", "d\n1.2.2024\n"), Options{DateFormat: format}); err == nil {
			t.Errorf("the invalid format %q is accepted", format)
		}
	}
}

func TestEncodings(t *testing.T) {
	t.Parallel()
	const text, rows = "id,name\n1,Zoë 😀\n", `{"id":1,"name":"Zoë 😀"}`
	le := inUTF16(text, binary.LittleEndian)
	checkCases(t, []readCase{
		{name: "UTF-16LE", in: "\xff\xfe" + le, rows: rows},
		{name: "UTF-16LE without a mark", in: le, rows: rows},
		{name: "UTF-16BE without a mark", in: inUTF16(text, binary.BigEndian), rows: rows},
		{name: "JSON in UTF-16", in: inUTF16(rows, binary.LittleEndian), rows: rows},
		{name: "half a character", in: le[:len(le)-4], rows: "2!", wantMessages: "an incomplete character"},
		{name: "UTF-32", in: "\xff\xfe\x00\x00a\x00\x00\x00", rows: "!", wantMessages: "UTF-32"},
		{name: "Windows-1252", in: "Gr\xf6\xdfe;b\n\x84Fu\xdf\x93;5 \x80 net\n", rows: `{"Größe":"„Fuß“","b":"5 € net"}`, wantMessages: `Windows-1252, which gives "Größe" in line 1`},
		{name: "JSON in Windows-1252", in: "{\"a\":1}\n{\"a\":\"K\xf6ln\"}\n", rows: `{"a":1} {"a":"Köln"}`, wantMessages: `"Köln" in line 2`},
		{name: "mixed", in: "a\nK\xf6ln\nKöln\n", rows: `2! {"a":"Köln"}`, wantMessages: `field "a" is not valid UTF-8, but line 3 is: the input mixes encodings`},
		{name: "mixed in a row", in: "a,b\nK\xf6ln,Köln\n", rows: "2!", wantMessages: "not valid UTF-8"},
		{name: "neither", in: "a\nx\x81\n", rows: "2!", wantMessages: "neither UTF-8 nor Windows-1252"},
		{name: "Windows-1252 by option", in: "a\nÃ\n", options: "encoding=windows-1252", rows: `{"a":"Ãƒ"}`},
		{name: "UTF-8 by option", in: "a\nK\xf6ln\n", options: "encoding=utf-8", rows: "2!", wantMessages: "not valid UTF-8"},
		{name: "an option against the mark", in: "\xff\xfe" + le, options: "encoding=utf-8", rows: "!", wantMessages: "contradicts"},
	})
}

func TestLineNumbersWithMixedLineEndings(t *testing.T) {
	t.Parallel()
	for in, want := range map[string][]int{
		"sep=;\r\nTitle\r\n\r\na;b\r\n1;\"x\r\ny\"\r\n\r\n2;z": {5, 8},
		"a,b\r1,\"x\ry\"\r\r2,z\n3,w":                          {2, 5, 6},
		"\r\r{\"a\":1}\r\r\n{\"a\":2}":                         {3, 5},
		"[\r{\"a\":\r\n1},\r\r{\"a\":2}]":                      {2, 5},
	} {
		if got := outcomeOf(Input{Stream: iotest.OneByteReader(strings.NewReader(in))}, Options{}); !slices.Equal(got.lines, want) {
			t.Errorf("%q: lines %v, want %v", in, got.lines, want)
		}
	}
}

// Column types are inferred from all rows of a file, but only from the first 8 MiB of a stream. A later value that does not fit is always reported.
func TestValuesBeyondTheTypeSample(t *testing.T) {
	t.Parallel()
	pad := strings.Repeat("x", 1<<20)
	in := "code;sum;n;city;;pad\n" + strings.Repeat("50667;1;1;Bonn;;"+pad+"\n", 8) + "01067;1,5;1.234;K\xf6ln;VIP;x\n1;1;1;Köln;;x\n"
	withoutPadding := func(o outcome) string { return strings.ReplaceAll(o.rows, pad, "") }
	legacy := strings.TrimSuffix(in, "1;1;1;Köln;;x\n")

	file := outcomeOf(fileOf("", legacy), Options{})
	if rows := withoutPadding(file); !strings.HasPrefix(rows, `{"code":"50667"`) || !strings.HasSuffix(rows, `{"code":"01067","sum":1.5,"n":1234,"city":"Köln","column5":"VIP","pad":"x"}`) {
		t.Errorf("file: %s", rows)
	}
	stream := outcomeOf(Input{Stream: io.MultiReader(strings.NewReader(legacy))}, Options{})
	for _, want := range []string{`column "code" was read as number by the first 8 MiB of the input, but later values, as "01067" in line 10`,
		`column "sum" was read`, `column "n" was read`, "column 5 has values but no name", `"Köln" in line 10`} {
		if !strings.Contains(stream.messages, want) {
			t.Errorf("stream: want %q in\n%s", want, stream.messages)
		}
	}
	if auto := outcomeOf(Input{Stream: strings.NewReader(in)}, Options{AutoTypes: true}); !strings.Contains(withoutPadding(auto), " 10! ") {
		t.Errorf("stream with one type for each column: %s", withoutPadding(auto))
	}
}

func TestDetected(t *testing.T) {
	t.Parallel()
	got := outcomeOf(fileOf("", "Sales\nNr;Ort;PLZ;Umsatz;Notiz\n1;K\xf6ln;01067;1,5;x\n2;Bonn;53111;2;7\n"), Options{}).detected.String()
	const want = `csv, windows-1252, delimiter ";", decimal sign ",", header in line 2; ` +
		`columns: "Nr" number, "Ort" text, "PLZ" text, "Umsatz" decimal-comma, "Notiz" mixed`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A row that is truncated by a read error is not returned as a document.
func TestFailingInput(t *testing.T) {
	t.Parallel()
	for _, in := range []string{"a,b\n" + strings.Repeat("1,22\n", 200) + "1,2", strings.Repeat("{\"b\":22}\n", 200) + "{}", "[" + strings.Repeat("{\"b\":22},", 200) + "{"} {
		got := outcomeOf(Input{Stream: io.MultiReader(strings.NewReader(in), iotest.ErrReader(errors.New("disk on fire")))}, Options{})
		if len(got.lines) != 200 || !strings.HasSuffix(got.rows, "22} !") || !strings.Contains(got.messages, "disk on fire") {
			t.Errorf("%.10q: %d rows, %s", in, len(got.lines), got.messages)
		}
	}
}

// Files that are not tables are rejected with an error that names their type, even if a format was specified.
func TestNonTabularFilesAreRejected(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"%PDF-1.7\n": "PDF", "\x89PNG\r\n\x1a\n": "picture", "\n<!DOCTYPE html>\n<p>a, b": "web page", "\ufeff<?xml version='1.0'?>": "XML"} {
		for _, format := range []string{"", CSV, JSONL, JSON} {
			if _, err := Open(fileOf("", in), Options{Format: format}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q as %s: %v", in, format, err)
			}
		}
	}
	checkCases(t, []readCase{{name: "a column named like Parquet", in: "PAR1,PAR2\n1,2\n", rows: `{"PAR1":1,"PAR2":2}`}})
}

func smallRows(n int) string {
	text := []byte("id,name,city,zip,price\n")
	for i := range n {
		text = fmt.Appendf(text, "%d,Name %d,Köln,%05d,%d.%02d\n", i, i, i%99999, i%1000, i%100)
	}
	return string(text)
}

func countRows(t testing.TB, in Input) (rows int) {
	r, err := Open(in, Options{})
	for err == nil {
		var row Row
		if row, err = r.Next(); row.Document != nil {
			rows++
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return rows
}

// A row costs one allocation, its document.
func TestAllocationsOfRows(t *testing.T) {
	const rows = 30_000
	text := smallRows(rows)
	if got := testing.AllocsPerRun(1, func() { countRows(t, fileOf("", text)) }); got > 1.2*rows {
		t.Errorf("%.0f allocations for %d rows", got, rows)
	}
}

// BenchmarkCSV reads a million small rows, including the scan for their types.
func BenchmarkCSV(b *testing.B) {
	const rows = 1_000_000
	text := smallRows(rows)
	b.SetBytes(int64(len(text)))
	b.ReportAllocs()
	for b.Loop() {
		if got := countRows(b, fileOf("", text)); got != rows {
			b.Fatalf("%d rows", got)
		}
	}
}
