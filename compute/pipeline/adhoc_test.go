package pipeline_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/naive"
	"github.com/selvedge-db/selvedge/query/parse"
)

func TestQuestionsAreQueries(t *testing.T) {
	t.Parallel()
	p, err := pipeline.Read(`CREATE STREAM s (k STRING); CREATE TABLE t WITH (collection = 'totals') (k STRING, n LONG); INSERT INTO t SELECT k, 1 AS n FROM s;`)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"select * from t limit 2": "FOR d IN @@table LIMIT 0, 2 RETURN [d.k, d.n]",
		"SELECT n + 1 AS m FROM t[n > 1] WHERE k == 'a\"' ORDER BY n DESC, k OFFSET 3;": `FOR d IN @@table FILTER d.n > 1 && d.n != null && d.k == "a\"" SORT d.n DESC, d.k LIMIT 3, 10000 RETURN [d.n != null ? d.n + 1 : null]`,
		"SELECT x FROM t":            "t has no field x",
		"SELECT k FROM s":            "s is not a table",
		"SELECT count() AS n FROM t": "has no totals",
		"DELETE t ON t.k == 1":       "unexpected 'DELETE'",
		"SELECT k FROM t LIMIT 1.5":  "a number of rows",
	} {
		got, table, err := p.Ask(text)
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

// TestQuestionsHaveTheMeaningsOfPrograms runs the C8QL of each expression over one document.
func TestQuestionsHaveTheMeaningsOfPrograms(t *testing.T) {
	t.Parallel()
	for i, language := range []string{"", language2} {
		p := mustRead(t, language+"CREATE STREAM s "+sampleFields+"; CREATE TABLE docs "+sampleFields+"; FROM s INSERT INTO docs")
		for _, m := range append([][3]string{{"i" + strings.Repeat(" + i", 99), "700", "700"}}, meanings...) {
			text, _, err := p.Ask("SELECT " + m[0] + " AS x FROM docs")
			if err != nil {
				t.Fatalf("%s: %v", m[0], err)
			}
			parsed, err := parse.Query(strings.Replace(text, "@@table", "["+sampleRow+"]", 1), parse.Limits{})
			if err != nil {
				t.Fatalf("%s: %v", m[0], err)
			}
			checked, err := check.Query(parsed, check.Env{})
			if err != nil {
				t.Fatalf("%s: %v", m[0], err)
			}
			if got, err := naive.Run(t.Context(), checked, nil, nil, fn.Context{}); err != nil || len(got) != 1 || got[0].String() != "["+m[1+i]+"]" {
				t.Errorf("%s%s gives %v, %v, want %s", language, m[0], got, err, m[1+i])
			}
		}
	}
}
