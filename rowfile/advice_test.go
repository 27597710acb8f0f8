package rowfile

import "testing"

// In the tables of this file, rows lists the expected documents: "2!" stands for a rejected row in line 2, and "!" for an error
// that ends the input. wantMessages lists substrings of the expected errors and warnings, separated by |.
func TestAdviceForFilesOfOtherPrograms(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "ZIP+4", in: "n,zip\na,90210\nb,10001-1234\n", rows: `{"n":"a","zip":"90210"} {"n":"b","zip":"10001-1234"}`},
		{name: "a log", in: "2025-01-01 10:00:00,120 INFO up\n2025-01-01 10:00:01,121 INFO down\n",
			rows: `{"2025-01-01 10:00:00":"2025-01-01 10:00:01","120 INFO up":"121 INFO down"}`, wantMessages: "time of day|--columns line --delimiter tab"},
		{name: "a log by lines", in: "10:00:00 \"GET /\" a,b\n", options: "columns=line&delimiter=tab", rows: `{"line":"10:00:00 \"GET /\" a,b"}`},
		{name: "times as names", in: "room,at 10:00:00\nA,4\n", rows: `{"room":"A","at 10:00:00":4}`},
		{name: "no header", in: "1,\\N,\\N\n2,a,b\n", rows: "!", wantMessages: "comes twice|if the file has no header"},
		{name: "a placeholder among numbers", in: "a,b\nx,\\N\ny,3\nz,4\n", rows: `{"a":"x","b":"\\N"} {"a":"y","b":3} {"a":"z","b":4}`,
			wantMessages: `--null '\N' makes it null`},
		{name: "a placeholder with one type", in: "a,b\nx,\\N\ny,3\nz,4\n", options: "types=auto",
			rows: `{"a":"x","b":"\\N"} {"a":"y","b":"3"} {"a":"z","b":"4"}`, wantMessages: `--null '\N' makes it null`},
	})
}

// The options that a warning suggests must suit the options already given and the rows that they produced.
func TestAdviceFitsTheResult(t *testing.T) {
	t.Parallel()
	const commas, gaps = "a;b\n1;-18,5\n2;k.A.\n3;8\n", "a;b\n1;\n2;k.A.\n3;8\n"
	rows := func(first, second string) string {
		return `{"a":1,"b":` + first + `} {"a":2,"b":` + second + `} {"a":3,"b":8}`
	}
	checkCases(t, []readCase{
		{name: "commas among words", in: commas, rows: rows(`"-18,5"`, `"k.A."`), wantMessages: `numbers (1) and texts (2)|"-18,5" in line 2 stay text|--decimal comma`},
		{name: "with the sign", in: commas, options: "decimal=comma", rows: rows("-18.5", `"k.A."`), wantMessages: "numbers (2) and texts (1)"},
		{name: "with the placeholder", in: commas, options: "null=k.A.", rows: rows("-18.5", "null")},
		{name: "thousands among words", in: "a;b\n1;1,234.5\n2;x\n3;8\n", rows: rows(`"1,234.5"`, `"x"`), wantMessages: "numbers (1) and texts (2)|--decimal point"},
		{name: "thousands with the sign", in: "a;b\n1;1,234\n2;x\n3;8\n", options: "decimal=point", rows: rows("1234", `"x"`), wantMessages: "numbers (2) and texts (1)"},
		{name: "gaps remain", in: gaps, options: "null=k.A.", rows: rows(`""`, "null"), wantMessages: "empty texts; --types auto makes"},
		{name: "a placeholder remains", in: gaps, options: "null=", rows: rows("null", `"k.A."`), wantMessages: "--null 'k.A.' with --types auto, in place of"},
		{name: "another placeholder", in: gaps, options: "null=NA", rows: rows(`""`, `"k.A."`), wantMessages: "--null takes one text"},
		{name: "both are null", in: gaps, options: "null=k.A.&types=auto", rows: rows("null", "null")},
		{name: "booleans", in: "a\nja\n", options: "types=a=boolean&decimal=comma", rows: "2!", wantMessages: "is not a boolean|true, True, TRUE"},
	})
}

func TestPrefixWithoutColumn(t *testing.T) {
	t.Parallel()
	checkCases(t, []readCase{
		{name: "missing", in: "from,_to\na,b\n", options: "from-prefix=c/&to-prefix=c/", rows: `{"from":"a","_to":"c/b"}`, wantMessages: "--from-prefix has no effect"},
	})
}
