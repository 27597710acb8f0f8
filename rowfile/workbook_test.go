package rowfile_test

import (
	"cmp"
	"fmt"
	"html"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/rowfile"
)

// workbook builds an .xlsx file from XML fragments. The sheets are named S1, S2 and so on.
type workbook struct {
	sheets     []string
	hidden     int // the 1-based number of the hidden sheet, or 0
	properties string
	strings    string
	formats    []string // number format of style i+1: a format code, or a built-in one such as "id 14"
}

func (w workbook) file() string {
	relation := func(id, kind, target string) string {
		return fmt.Sprintf(`<Relationship Id=%q Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/%s" Target=%q/>`, id, kind, target)
	}
	var files []string
	sheets, related := "", relation("a", "styles", "styles.xml")+relation("b", "sharedStrings", "/xl/SharedStrings.xml")
	for i, sheet := range w.sheets {
		name, state := fmt.Sprint("S", i+1), "visible"
		if i+1 == w.hidden {
			state = "hidden"
		}
		sheets += fmt.Sprintf(`<sheet name=%q state=%q r:id=%q/>`, name, state, name)
		related += relation(name, "worksheet", "worksheets/"+name+".xml")
		files = append(files, "xl/worksheets/"+name+".xml", sheet)
	}
	codes, styles := "", `<xf numFmtId="0"/>`
	for i, code := range w.formats {
		id, builtin := strings.CutPrefix(code, "id ")
		if !builtin {
			id = fmt.Sprint(164 + i)
			codes += fmt.Sprintf(`<numFmt numFmtId=%q formatCode="%s"/>`, id, html.EscapeString(code))
		}
		styles += fmt.Sprintf(`<xf numFmtId=%q/>`, id)
	}
	return zipped(append(files,
		"_rels/.rels", "<Relationships>"+relation("a", "officeDocument", "xl/workbook.xml")+"</Relationships>",
		"xl/_rels/workbook.xml.rels", "<Relationships>"+related+"</Relationships>",
		"xl/workbook.xml", `<workbook xmlns:r="r">`+w.properties+"<sheets>"+sheets+"</sheets></workbook>",
		"xl/sharedStrings.xml", "<sst>"+w.strings+"</sst>",
		"xl/styles.xml", `<styleSheet><numFmts>`+codes+`</numFmts><cellStyleXfs><xf numFmtId="14"/></cellStyleXfs><cellXfs>`+styles+"</cellXfs></styleSheet>")...)
}

func sheetXML(rows string, merges ...string) string {
	var merged string
	for _, ref := range merges {
		merged += fmt.Sprintf(`<mergeCell ref=%q/>`, ref)
	}
	return `<?xml version="1.0" encoding="UTF-8"?><worksheet><sheetData>` + rows + "</sheetData><mergeCells>" + merged + "</mergeCells></worksheet>"
}

// rowXML returns the XML of a row. A cell that begins with # is a number, and any other is a string.
func rowXML(cells ...string) string {
	row := "<row>"
	for _, cell := range cells {
		if number, ok := strings.CutPrefix(cell, "#"); ok {
			row += "<c><v>" + number + "</v></c>"
		} else {
			row += `<c t="inlineStr"><is><t>` + cell + "</t></is></c>"
		}
	}
	return row + "</row>"
}

func readSheet(o rowfile.Options, rows string, merges ...string) outcome {
	return readAsFile("", workbook{sheets: []string{sheetXML(rows, merges...)}}.file(), o)
}

func TestCellsKeepTheirTypes(t *testing.T) {
	t.Parallel()
	w := workbook{strings: `<si><t>01067</t></si><si><r><rPr><b/></rPr><t xml:space="preserve">a </t></r><r><t>b</t></r><rPh><t>no</t></rPh></si>` +
		`<si><t>x_x0009_y_x005F_x0041_&amp;_xD83D__xDE00_</t></si>`}
	rows, want := rowXML("v", "w"), []string{}
	for _, c := range []struct{ format, kind, content, want string }{
		{"", "s", "<v>0</v>", `"01067"`}, {"", "s", "<v>1</v>", `"a b"`}, {"", "s", "<v>2</v>", `"x\ty_x0041_&😀"`},
		{"", "inlineStr", "<is><t>50667</t></is>", `"50667"`}, {"", "b", "<v>1</v>", "true"}, {"", "", "", `""`},
		{"", "e", "<f>1/0</f><v>#DIV/0!</v>", `"#DIV/0!"`}, {"", "", "<f>1+1</f><v>2</v>", "2"}, {"", "str", "<f>A1</f><v>=x</v>", `"=x"`},
		{"", "str", `<f>""</f><v></v>`, `""`}, {"", "d", "<v>2024-02-29T10:00:00</v>", `"2024-02-29T10:00:00"`},
		{"", "", "<v>4.0999999999999996</v>", "4.1"}, {"", "", "<v>0.30000000000000004</v>", "0.3"}, {"", "n", "<v>1E-3</v>", "0.001"},
		{"", "", "<v>0.12345678901234568</v>", "0.12345678901234568"}, {"", "", "<v>9007199254740993</v>", "9007199254740993"},
		{"0.00", "", "<v>3.14159</v>", "3.14159"}, {"0%", "", "<v>0.19</v>", "0.19"}, {"0.00E+00", "", "<v>1200</v>", "1200"},
		{`#,##0.00\ "days";[Red]\-0`, "", "<v>2.5</v>", "2.5"}, {`_-* #,##0\ [$€-407]_-`, "", "<v>3</v>", "3"}, {"General", "", "<v>7</v>", "7"},
		{"00000", "", "<v>1067</v>", `"01067"`}, {"00000", "", "<v>50667</v>", `"50667"`}, {`00000\-0000`, "", "<v>21341234</v>", `"02134-1234"`},
		{"00000", "", "<v>1.5</v>", "1.5"}, {"0", "", "<v>5</v>", "5"},
		{"id 14", "", "<v>45351</v>", `"2024-02-29"`}, {"id 14", "", "<v>45351.5</v>", `"2024-02-29T12:00:00"`}, {"id 22", "", "<v>45351</v>", `"2024-02-29T00:00:00"`},
		{`dd\.mm\.yyyy`, "", "<v>59</v>", `"1900-02-28"`}, {"mmm", "", "<v>61</v>", `"1900-03-01"`}, {"id 14", "", "<v>60</v>", "60"},
		{`[$-F800]dddd\,\ mmmm\ dd\,\ yyyy`, "", "<v>45351</v>", `"2024-02-29"`}, {"YYYY-MM-DD HH:MM:SS", "", "<v>45351.999999999</v>", `"2024-03-01T00:00:00"`},
		{"h:mm AM/PM", "", "<v>0.60416666666666663</v>", `"14:30:00"`}, {"mm:ss.000", "", "<v>1.7361111111111111E-5</v>", `"00:00:01.5"`},
		{"m/d/yyyy;@", "", "<v>45351</v>", `"2024-02-29"`}, {`[$-409]d\-mmm\-yy`, "", "<v>45351</v>", `"2024-02-29"`}, {"dd.mm.yy", "", "<v>45351</v>", `"2024-02-29"`},
		{`yyyy"年"m"月"d"日"`, "", "<v>45351</v>", `"2024-02-29"`}, {"yyyymmdd", "", "<v>45351</v>", `"2024-02-29"`}, {"[hh]:mm:ss", "", "<v>2</v>", `"PT48H0M0S"`},
		{"# ?/?", "", "<v>1.5</v>", "1.5"}, {"@", "", "<v>12</v>", "12"}, {`[$USD]\ #,##0`, "", "<v>12</v>", "12"}, {`"Days "0`, "", "<v>12</v>", "12"},
		{`\D\M\ 0.00`, "", "<v>12</v>", "12"}, {`_("$"* #,##0.00_);_("$"* \(#,##0.00\);_(@_)`, "", "<v>12</v>", "12"}, {`General\ "h"`, "", "<v>12</v>", "12"},
		{"[Red][<100]0.0;0", "", "<v>12</v>", "12"}, {`"yes";"yes";"no"`, "", "<v>1</v>", "1"}, {";;;", "", "<v>1</v>", "1"}, {"0.00 EUR", "", "<v>12</v>", "12"},
		{"[h]:mm", "", "<v>1.5208333333333333</v>", `"PT36H30M0S"`}, {"id 14", "", "<v>1E+300</v>", "1e+300"},
	} {
		w.formats = append(w.formats, cmp.Or(c.format, "id 0"))
		rows += fmt.Sprintf(`<row><c s="%d" t=%q>%s</c><c><v>1</v></c></row>`, len(w.formats), c.kind, c.content)
		want = append(want, fmt.Sprintf(`%d {"v":%s,"w":1}`, len(want)+2, c.want))
	}
	w.sheets = []string{sheetXML(rows)}
	got := readAsStream(t, w.file(), rowfile.Options{})
	got.wantRows(t, "cells", want...)
	got.wantWarnings(t, `cell A8 ("#DIV/0!" in column "v") holds an error`, `cell A6 ("true" in column "v") has another type`, "no such date exists")

	w = workbook{properties: `<workbookPr date1904="1"/><calcPr fullCalcOnLoad="1"/>`, formats: []string{"id 14"},
		sheets: []string{sheetXML(rowXML("d", "f") + `<row><c s="1"><v>43889</v></c><c><f>1+1</f><v>0</v></c></row><row><c r="B3"><f>2+2</f><v/></c></row>`)}}
	got = readAsFile("", w.file(), rowfile.Options{})
	got.wantRows(t, "1904", `2 {"d":"2024-02-29","f":0}`,
		`3 cell B3 (column "f") has the formula "=2+2", but no result; open the workbook in a spreadsheet program and save it again`)
	got.wantWarnings(t, "may never have been computed")
}

func TestChoiceOfTheSheet(t *testing.T) {
	t.Parallel()
	data := func(n string) string { return sheetXML(rowXML("id", "n") + rowXML("#1", "#"+n)) }
	file := workbook{hidden: 1, sheets: []string{data("1"), sheetXML(`<row><c s="0"/></row>`), data("3"), data("4")}}.file()
	got := readAsFile("", file, rowfile.Options{})
	got.wantRows(t, "first with data", `2 {"id":1,"n":3}`)
	got.wantWarnings(t, `sheet "S3" is read; the workbook also has "S1", "S2", "S4"`)
	if want := `xlsx, sheet "S3", header in line 1; columns: "id" number, "n" number`; got.detected.String() != want {
		t.Errorf("detected %s", got.detected)
	}
	readAsFile("", file, rowfile.Options{Sheet: "s1"}).wantRows(t, "hidden", `2 {"id":1,"n":1}`)
	readAsFile("", file, rowfile.Options{Sheet: "x"}).wantError(t, "unknown", `it has "S1", "S2", "S3", "S4"`)
	readAsFile("", zipped("b.xlsx", file), rowfile.Options{Sheet: "S4"}).wantRows(t, "in an archive", `2 {"id":1,"n":4}`)
	readSheet(rowfile.Options{}, "").wantError(t, "empty", "no visible sheet")
}

func TestHeaderOfASheet(t *testing.T) {
	t.Parallel()
	none := rowfile.Options{}
	got := readSheet(none, rowXML("", "Customers")+`<row r="3"/>`+rowXML("", " id ", "name")+rowXML("", "#1", "Ana")+rowXML("", " ")+`<row r="90"/>`+rowXML("", "#2"), "B1:C1")
	got.wantRows(t, "title", `5 {"id":1,"name":"Ana"}`, `91 {"id":2,"name":""}`)
	got.wantWarnings(t, "row 4 has the column names")
	readSheet(none, rowXML("id", "Address", "", "Sales")+rowXML("", "city", "zip", "#2025", "#2026")+rowXML("#1", "Bonn", "53111", "#5", "#6"), "A1:A2", "B1:C1", "D1:E1").
		wantRows(t, "two rows", `3 {"id":1,"city":"Bonn","zip":"53111","2025":5,"2026":6}`)
	readSheet(none, rowXML("id", "name", "city")+rowXML("#1", "Ana", "Bonn")+rowXML("#2", "Bob"), "C2:C3").wantWarnings(t, "merged among the rows, first at C2")
	got = readSheet(none, rowXML("id", "name")+rowXML("#1", "Ana")+`<row r="99"/>`+rowXML("#2", "Eva", "", "VIP"))
	got.wantRows(t, "no name", `2 {"id":1,"name":"Ana"}`, `100 {"id":2,"name":"Eva","column4":"VIP"}`)
	got.wantWarnings(t, `cell D100 ("VIP" in column "column4") is in a column without a name`)
	got = readSheet(none, rowXML("", "item", "unit", "price")+rowXML("", "a", "kg", "#1")+rowXML("", "item", "unit", "price")+rowXML("", "b", "kg", "#2")+
		rowXML("", "Total", "", "#3")+`<row r="7"/>`+rowXML("", "Source: our shop"))
	got.wantRows(t, "footer", `2 {"item":"a","unit":"kg","price":1}`, `4 {"item":"b","unit":"kg","price":2}`,
		`5 {"item":"Total","unit":"","price":3}`, `8 {"item":"Source: our shop","unit":"","price":""}`)
	got.wantWarnings(t, "line 5 and 1 more look like a total or a note", "line 3 has the column names")
	readSheet(none, rowXML("_id")+rowXML("#7")+`<row r="5"/>`+rowXML("b")).wantRows(t, "one column, _id", `2 {"_key":"7"}`, `6 {"_key":"b"}`)
	one := 1
	readSheet(rowfile.Options{SkipLines: &one}, rowXML("a", "b")+rowXML("id", "id")+rowXML("#1", "#2")).wantError(t, "twice", `columns A and B are both named "id"`)
}

func TestOptionsForASheet(t *testing.T) {
	t.Parallel()
	rows, one, null := rowXML("id", "zip", "_to")+rowXML("#1", "#50667", "#7")+rowXML("#2", "01067", "NA"), 1, "NA"
	readSheet(rowfile.Options{Key: "id", AutoTypes: true, Null: &null, Prefix: map[string]string{"_to": "c/"}}, rows).
		wantRows(t, "auto", `2 {"_key":"1","id":1,"zip":"50667","_to":"c/7"}`, `3 {"_key":"2","id":2,"zip":"01067","_to":null}`)
	readSheet(rowfile.Options{SkipLines: &one, Columns: []string{"_key", "", "n"}, Types: map[string]string{"n": rowfile.Number}}, rows).
		wantRows(t, "columns", `2 {"_key":"1","n":7}`, `3 cell C3 (column "n") holds "NA", which is not a number`)
	readSheet(rowfile.Options{DateFormat: "DD.MM.YYYY", Types: map[string]string{"n": rowfile.DecimalComma}}, rowXML("d", "n")+rowXML("03.04.2025", "1.234,5")+rowXML("open", "#1.5")).
		wantRows(t, "texts that were typed", `2 {"d":"2025-04-03","n":1234.5}`, `3 {"d":"open","n":1.5}`)
	readSheet(rowfile.Options{Delimiter: ';'}, rows).wantError(t, "delimiter", "--delimiter does not apply to xlsx")
	readSheet(rowfile.Options{Format: rowfile.CSV}, rows).wantError(t, "format", "the input is xlsx")
	readSheet(rowfile.Options{Key: "no"}, rows).wantError(t, "key", `no column "no"`)
	readSheet(rowfile.Options{Types: map[string]string{"no": rowfile.Text}}, rows).wantError(t, "types", `no column "no"`)
}

func TestEmptyCellsReadAsInCSV(t *testing.T) {
	t.Parallel()
	const csv = "id,name,n\n1,Ana,5\n2,,\n"
	rows, empty := rowXML("id", "name", "n")+rowXML("#1", "Ana", "#5")+rowXML("#2"), ""
	for o, want := range map[*rowfile.Options]string{
		{}:                `3 {"id":2,"name":"","n":""}`,
		{AutoTypes: true}: `3 {"id":2,"name":"","n":null}`,
		{Null: &empty}:    `3 {"id":2,"name":null,"n":null}`,
		{Types: map[string]string{"n": rowfile.Number}}: `3 {"id":2,"name":"","n":null}`,
	} {
		for format, got := range map[string]outcome{"sheet": readSheet(*o, rows), "CSV": readAsFile("", csv, *o)} {
			got.wantRows(t, format, `2 {"id":1,"name":"Ana","n":5}`, want)
		}
	}
	readSheet(rowfile.Options{}, rows).wantWarnings(t, `cell C3 ("" in column "n") is empty`)
}

func TestDamagedWorkbooksNameTheCause(t *testing.T) {
	t.Parallel()
	validRows := rowXML("id", "name") + rowXML("#1", "Ana")
	for want, sheet := range map[string]string{
		"unexpected EOF":     "<worksheet><sheetData>" + validRows,
		"is not XML":         "",
		`cell A3 holds "5"`:  sheetXML(validRows + `<row><c t="s"><v>5</v></c></row>`),
		`holds "NaN"`:        sheetXML(validRows + rowXML("#NaN")),
		"follows row 2":      sheetXML(validRows + `<row r="2"/>`),
		"out of place":       sheetXML(validRows + `<row><c r="ZZZZZZZ3"/></row>`),
		"nested too deeply":  sheetXML(validRows + strings.Repeat("<a>", 100)),
		"a tag of more than": sheetXML(validRows + "<" + strings.Repeat("x", 1200<<10) + "/>"),
	} {
		readAsFile("", workbook{sheets: []string{sheet}}.file(), rowfile.Options{}).wantError(t, want, want)
	}
	file := workbook{sheets: []string{sheetXML(validRows)}}.file()
	readAsFile("", strings.Replace(file, "Ana", "Eva", 1), rowfile.Options{}).wantError(t, "checksum", "checksum error")
	readAsFile("", strings.ReplaceAll(file, "xl/styles.xml", "xl/stylez.xml"), rowfile.Options{}).wantError(t, "part", `"xl/styles.xml" is missing`)
}

func TestSheetWidthCountsEmptyColumns(t *testing.T) {
	t.Parallel()
	got := readSheet(rowfile.Options{}, rowXML("", "#1", "", "Ulm")+rowXML("", "#2", "", "Hof")).detected
	if got.SheetWidth != 4 || len(got.Columns) != 2 {
		t.Errorf("width %d, columns %v", got.SheetWidth, got.Columns)
	}
}

func TestWorkbookInAnotherFolder(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"", "book/"} {
		file := zipped("_rels/.rels", `<Relationships><Relationship Id="a" Type="x/officeDocument" Target="`+folder+`main.xml"/></Relationships>`,
			folder+"_rels/main.xml.rels", `<Relationships><Relationship Id="s" Type="x/worksheet" Target="s.xml"/></Relationships>`,
			folder+"main.xml", `<workbook><sheets><sheet name="S" id="s"/></sheets></workbook>`, folder+"s.xml", sheetXML(rowXML("id", "n")+rowXML("#1", "#2")))
		readAsFile("", file, rowfile.Options{}).wantRows(t, folder, `2 {"id":1,"n":2}`)
	}
}

func TestTextsThatAreMeantAsNumbersWarn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ column, cells, want string }{
		{"price", "|#5|#7", `cell B2 ("" in column "price") is empty`},
		{"price", "5|7.5|", `cell B2 ("5" in column "price") is a number that was typed as text`},
		{"price", "5|7,5", "decimal-comma"},
		{"price", "5|#7", "has another type"},
		{"sold", "31.01.2024|01.02.2024", "--date-format"},
		{"title", "1984|Emma", ""},
		{"area", "50667|01067", ""},
		{"zip", "50667|53111", ""},
	} {
		rows := rowXML("id", c.column)
		for cell := range strings.SplitSeq(c.cells, "|") {
			rows += rowXML("#1", cell)
		}
		if got := readSheet(rowfile.Options{}, rows); got.err != nil || !strings.Contains(got.warnings, c.want) || c.want == "" && got.warnings != "" {
			t.Errorf("%s: %+v, want the warning %q", c.cells, got, c.want)
		}
	}
}

// Padding hides whether narrow rows above a wider one are a table or notes.
func TestSkippedRowsThatMayBeATableAreNamed(t *testing.T) {
	t.Parallel()
	const want = "lines 2 to 4 are not imported as rows; if they are a part of the table, import again with --skip-lines 1"
	lines := []string{"Members,,,", "name,city,,", "Ana,Bonn,,", "Bob,Ulm,,", "Cid,Hof,new,vip", "Dan,Rom,1,2", "Eva,Bern,2,3"}
	rows, one := "", 1
	for _, line := range lines {
		rows += rowXML(strings.Split(line, ",")...)
	}
	readers := []func(rowfile.Options) outcome{func(o rowfile.Options) outcome { return readSheet(o, rows) }}
	for _, delimiter := range []string{",", ";", "\t", "|"} {
		text := strings.ReplaceAll(strings.Join(lines, "\n")+"\n", ",", delimiter)
		readers = append(readers, func(o rowfile.Options) outcome { return readAsFile("", text, o) })
	}
	for i, read := range readers {
		read(rowfile.Options{}).wantWarnings(t, want)
		if got := read(rowfile.Options{SkipLines: &one}); got.err != nil || len(got.rows) != 5 || strings.Contains(got.warnings, "not imported") {
			t.Errorf("input %d with the advised option: %+v", i, got)
		}
	}
}
