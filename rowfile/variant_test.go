package rowfile

import (
	"encoding/binary"
	"strings"
	"testing"
)

// Variants of one table, as spreadsheets, Windows tools and manual edits produce them, yield either the same documents or a
// message that names the difference.
func TestVariantsOfOneTable(t *testing.T) {
	t.Parallel()
	const header = "id,name,zip,price,day\n"
	const clean = header + "1,Ana Müller,50667,1234.50,2024-03-05\n2,Bob,01067,80,2024-12-24\n3,Zoë,10115,-0.25,2025-01-02\n"
	with := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	want := outcomeOf(fileOf("t.csv", clean), Options{})
	if len(want.lines) != 3 || want.messages != "" {
		t.Fatalf("the clean table: %+v", want)
	}
	for name, in := range map[string]string{
		"CRLF":                       with("\n", "\r\n"),
		"CR":                         with("\n", "\r"),
		"no last line end":           strings.TrimSpace(clean),
		"byte order mark":            "\ufeff" + clean,
		"UTF-16":                     inUTF16("\ufeff"+with(",", "\t", "\n", "\r\n"), binary.LittleEndian),
		"Windows-1252":               with("ü", "\xfc", "ë", "\xeb"),
		"German spreadsheet":         with(",", ";", "1234.50", "1.234,50", ".", ","),
		"French spreadsheet":         with(",", ";", "1234.50", "1\u202f234,50", ".", ","),
		"thousands commas":           with("1234.50", `"1,234.50"`),
		"all in quotes":              `"` + strings.TrimSuffix(with(",", `","`, "\n", "\"\n\""), `"`),
		"spaces after commas":        with(",", ", "),
		"a last separator":           with("\n", ",\n"),
		"empty rows":                 with("\n2", "\n\n,,,,\n2") + ",,,,\n \n",
		"a title":                    "Orders,,,,\n,,,,\n" + clean,
		"details above":              "# Exported: 2025-03-16\n# Source: shop\n" + clean,
		"groups above":               "Customer,,,Order,\n" + clean,
		"a line with sep=":           "sep=;\n" + with(",", ";"),
		"two files one on the other": with("\n3", "\n"+header+"3"),
	} {
		if got := outcomeOf(fileOf("t.csv", in), Options{}); got.rows != want.rows {
			t.Errorf("%s:\ngot  %s\nwant %s\n%s", name, got.rows, want.rows, got.messages)
		}
	}
	for cause, in := range map[string]string{
		"--date-format":                  with("2024-03-05", "05/03/2024", "2024-12-24", "24/12/2024", "2025-01-02", "02/01/2025"),
		`dates like "5 Mar 2024"`:        with("2024-03-05", "5 Mar 2024", "2024-12-24", "24 Dec 2024", "2025-01-02", "2 Jan 2025"),
		"spreadsheet serial numbers":     with("2024-03-05", "45356", "2024-12-24", "45650", "2025-01-02", "45659"),
		`"(0.25)" in line 4`:             with("-0.25", "(0.25)"),
		`"−0.25" in line 4`:              with("-0.25", "−0.25"),
		"a unit or a sign":               with("1234.50", "$1234.50", ",80", ",$80", "-0.25", "-$0.25"),
		"if it holds units":              with(header, header+",,,EUR,\n"),
		"looks like a total":             clean + "Total,,,1314.25,\n",
		"code fence":                     "```csv\n" + clean + "```\n",
		"accents as separate characters": with("ü", "u\u0308"),
		"no-break spaces":                with("Ana ", "Ana\u00a0"),
		"spaces around a value":          with("Bob", "Bob "),
		"mixes encodings":                with("ë", "\xeb"),
	} {
		if got := outcomeOf(fileOf("t.csv", in), Options{}); !strings.Contains(got.messages, cause) {
			t.Errorf("want %q in the messages:\n%s\n%s", cause, got.messages, got.rows)
		}
	}
	checkCases(t, []readCase{{name: "JSON", in: "{\"a\":\"u\u0308\"}", rows: "{\"a\":\"u\u0308\"}", wantMessages: "line 1 has accents as separate characters"}})
}
