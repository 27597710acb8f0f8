package pipeline_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/naive"
	"github.com/selvedge-db/selvedge/query/parse"
)

// An ad hoc SELECT on a pipeline's table is translated to valid C8QL, or refused with a reason.
func TestAdHocQueriesTranslateToC8QL(t *testing.T) {
	t.Parallel()
	p, err := pipeline.Read(`CREATE STREAM s (k STRING); CREATE TABLE t WITH (collection = 'totals') (k STRING, n LONG); INSERT INTO t SELECT k, 1 AS n FROM s;`)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"select * from t limit 2": "FOR d IN @@table LIMIT 0, 2 RETURN [d.k, d.n]",
		"SELECT n + 1 AS m FROM t[n > 1] WHERE k == 'a\"' ORDER BY n DESC, k OFFSET 3;": `FOR d IN @@table FILTER d.n > 1 && d.n != null && d.k == "a\"" SORT d.n DESC, d.k LIMIT 3, 10000 RETURN [d.n != null ? d.n + 1 : null]`,
		"SELECT k FROM t LIMIT 20000":                          "LIMIT 0, 10000 ",
		"SELECT k FROM t[n > currentTimeMillis() - 60 * 1000]": "FILTER d.n > ", // an index can serve it
		"SELECT * FROM t; WHERE n > 1":                         "unexpected 'WHERE'",
		"SELECT k FROM t;;":                                    "RETURN [d.k]",
		"SELECT convert(n, 'txet') AS v FROM t":                "write 'string'",
		"SELECT x FROM t":                                      "t has no field x",
		"SELECT k FROM s":                                      "s is not a table",
		"SELECT count() AS n FROM t":                           "cannot use aggregates or GROUP BY",
		"DELETE t ON t.k == 1":                                 "unexpected 'DELETE'",
		"SELECT k FROM t LIMIT 1.5":                            "a number of rows",
	} {
		got, table, err := p.TranslateAdHoc(text)
		if err != nil {
			got = err.Error()
		} else if _, bad := parse.Query(got, parse.Limits{}); bad != nil || table.Target != "totals" {
			t.Errorf("%s: %s is no query: %v", text, got, bad)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s", text, got, want)
		}
	}
}

const sampleTable = "CREATE STREAM s " + sampleFields + "; CREATE TABLE docs " + sampleFields + "; FROM s INSERT INTO docs"

// runOnSample runs the C8QL of an ad hoc query over sampleRow, and returns its column.
func runOnSample(t *testing.T, text string) string {
	t.Helper()
	parsed, err := parse.Query(strings.Replace(text, "@@table", "["+sampleRow+"]", 1), parse.Limits{})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	checked, err := check.Query(parsed, check.Env{})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	got, err := naive.Run(t.Context(), checked, nil, nil, fn.Context{})
	if err != nil || len(got) != 1 {
		t.Fatalf("%s gives %v, %v", text, got, err)
	}
	return got[0].Items()[0].String()
}

// An expression has the same value in an ad hoc query as in a pipeline program, in both language versions.
func TestAdHocExpressionsEvaluateAsInPrograms(t *testing.T) {
	t.Parallel()
	for i, language := range []string{"", language2} {
		p := mustRead(t, language+sampleTable)
		for _, m := range append([][3]string{{"i" + strings.Repeat(" + i", 99), "700", "700"}, {"convert(2.5, 'integer')", "2", "2"},
			{"json:getInt(map:create('a', list:create(4, 5)), str:concat('$.a', '[1]'))", "5", "5"}}, expressionCases...) {
			text, _, err := p.TranslateAdHoc("SELECT " + m[0] + " AS x FROM docs")
			if err != nil {
				t.Fatalf("%s: %v", m[0], err)
			}
			if got := runOnSample(t, text); got != m[1+i] {
				t.Errorf("%s%s gives %s, want %s", language, m[0], got, m[1+i])
			}
		}
	}
}

// TestAdHocFunctionsTreatNullAsProgramsDo calls each function with its example, and with null for each argument in turn.
func TestAdHocFunctionsTreatNullAsProgramsDo(t *testing.T) {
	t.Parallel()
	p, compared := mustRead(t, sampleTable), 0
	for _, f := range pipeline.Functions() {
		if f.Params == "" || strings.EqualFold(f.Family, "unitconversion") {
			continue
		}
		name, _, _ := strings.Cut(f.Signature(), "(")
		calls, count := []string{f.Example}, strings.Count(f.Params, ",")+1
		for i := range count {
			args := slices.Repeat([]string{"t"}, count)
			if f.Params == "value, type" {
				args[1] = "'long'"
			}
			args[i] = "none"
			calls = append(calls, name+"("+strings.Join(args, ", ")+")")
		}
		for _, call := range calls {
			text, _, err := p.TranslateAdHoc("SELECT " + call + " AS x FROM docs")
			if err != nil { // only programs have the function, or it needs a constant
				continue
			}
			compared++
			want := runProgram(t, "CREATE STREAM s "+sampleFields+"; INSERT INTO o SELECT "+call+" AS x FROM s;", sampleRow)
			if got := "o{'x':" + strings.ReplaceAll(runOnSample(t, text), `"`, "'") + "}"; got != want {
				t.Errorf("%s gives %s, and in a program %s", call, got, want)
			}
		}
	}
	if compared < 300 {
		t.Errorf("only %d calls were compared", compared)
	}
}
