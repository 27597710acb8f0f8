package flow_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// evaluate returns an expression as JSON, for a row in which n is 2 and missing is missing.
func evaluate(t *testing.T, expression string) string {
	t.Helper()
	run := compile(t, "CREATE STREAM s (n LONG, missing OBJECT); INSERT INTO o SELECT "+expression+" AS y FROM s;").New()
	rows, faults := runStep(run, 0, event(1, `{"n": 2}`))
	if len(rows) != 1 {
		t.Fatalf("%s gives %q, with the faults %v", expression, rows, faults)
	}
	return strings.TrimSuffix(strings.TrimPrefix(rows[0], `o{"y":`), "}")
}

func TestNullsAndCasts(t *testing.T) {
	t.Parallel()
	for want, expressions := range map[string][]string{
		"null": {"missing * 1.8 + 32", "n - missing", "-missing", "n + null", "n / 0 + 1", "math:abs(n) % missing",
			"convert('n/a', 'double')", "convert('', 'int')", "convert('NaN', 'float')", "convert('0x1p2', 'long')", "convert('1e999', 'double')", "math:parseInt('12 kg')",
			"convert('maybe', 'bool')", "convert(missing, 'bool')", "convert(missing, 'string')", "convert(list:create(1, 2), 'int')", "geo:disjoint(missing, geo:point(0, 0))"},
		"false": {"missing < -30", "missing <= 0", "n > missing", "missing >= missing", "missing < 'a'", "missing + 1 < n", "missing * 2 == 0", "n > null",
			"n BETWEEN missing AND 3", "missing LIKE '%'", "geo:withinDistance(missing, geo:point(0, 0), 10)",
			"convert('false', 'bool')", "cast(' FALSE ', 'bool')", "convert('0', 'bool')", "convert('off', 'bool')", "convert(0, 'bool')"},
		"true": {"missing == null", "missing IS NULL", "missing + 1 IS NULL", "missing != 1", "NOT missing > 1", "n < 3", "'a' < 'b'", "9007199254740993 > 9007199254740992",
			"convert('True', 'bool')", "convert('yes', 'bool')", "convert(n, 'bool')"},
		"0":                {"convert(' 0.0 ', 'double')", "list:size(missing)", "default(missing, 0) * n"},
		"-1":               {"convert('-1.9', 'int')"},
		"9007199254740993": {"convert('9007199254740993', 'long')"},
		`"a"`:              {"str:concat('a', missing)"},
	} {
		for _, expression := range expressions {
			if got := evaluate(t, expression); got != want {
				t.Errorf("%s gives %s, want %s", expression, got, want)
			}
		}
	}
}

// TestFunctionsOfNull replaces each argument in the examples of the scalar functions by a missing field.
func TestFunctionsOfNull(t *testing.T) {
	t.Parallel()
	tried := 0
	for _, f := range pipeline.Functions() {
		if f.Params == "" || !slices.Contains([]string{"str", "math", "time", "regex"}, f.Family) || slices.Contains([]string{"coalesce", "concat", "min", "max"}, f.Name) {
			continue
		}
		name, rest, _ := strings.Cut(f.Example, "(")
		args := strings.Split(strings.TrimSuffix(rest, ")"), ", ")
		for i := range args {
			if f.Name == "substr" && i == 2 {
				continue
			}
			call := name + "(" + strings.Join(slices.Concat(args[:i], []string{"missing"}, args[i+1:]), ", ") + ")"
			if tried++; evaluate(t, call) != "null" {
				t.Errorf("%s gives %s, want null", call, evaluate(t, call))
			}
		}
	}
	if tried < 80 {
		t.Errorf("only %d calls were tried", tried)
	}
}

func TestMissingFieldsInQueries(t *testing.T) {
	t.Parallel()
	const sides = " FROM s[n < 3] WINDOW SLIDING_TIME(1 min) AS a LEFT JOIN s[n >= 3] WINDOW SLIDING_TIME(1 min) AS b ON "
	for query, want := range map[string]string{
		"n AS y FROM s[c < -30]":                                                    ``,
		"avg(c * 1.8 + 32) AS y FROM s WINDOW TUMBLING_LENGTH(3)":                   `o{"y":68}`,
		"b.n AS y" + sides + "a.c == b.c":                                           `o{"y":null} o{"y":null} o{"y":4}`,
		"b.n AS y" + sides + "a.k == b.k AND a.c == b.c":                            `o{"y":null} o{"y":null} o{"y":4}`,
		"b.n AS y" + sides + "a.c IS NULL AND b.c IS NULL":                          `o{"y":null} o{"y":null} o{"y":3}`,
		"b.n AS y FROM EVERY a=s -> b=s[k == a.k AND c == a.c]":                     `o{"y":4}`,
		"b.n AS y FROM a=s -> b=s[c == a.c]":                                        `o{"y":4}`,
		"b.n AS y FROM a=s -> b=s[c == a.c]<1:2>":                                   `o{"y":4}`,
		"a.n AS y FROM EVERY a=s[n < 3] -> NOT s[c == a.c] FOR 1 sec":               `o{"y":1}`,
		"a.n AS y FROM s AS a JOIN totals AS d ON d._key == a.k AND d.total == a.c": ``,
	} {
		if got := runOverMissing(t, "INSERT INTO o SELECT "+query); got != want {
			t.Errorf("%s gives %s, want %s", query, got, want)
		}
	}
}

// In SET, a missing field does not turn a running total into null.
func TestSetKeepsRunningTotalWhenFieldIsMissing(t *testing.T) {
	t.Parallel()
	got := runOverMissing(t, "UPDATE totals SET total = totals.total + c * 2 ON totals._key == k SELECT k, c FROM s")
	if !strings.HasSuffix(got, `totals{"_key":"k","total":80}`) {
		t.Error(got)
	}
}

// A SET expression that depends only on a missing field of the event stores null.
func TestSetStoresNullForMissingField(t *testing.T) {
	t.Parallel()
	got := runOverMissing(t, "UPDATE totals SET total = c * 1.8 + 32 ON totals._key == k SELECT k, c FROM s[n == 1]")
	if got != `totals{"_key":"k","total":null}` {
		t.Error(got)
	}
}

// The null checks that the compiler adds to calls do not make ordinary nesting exceed the expression size limit. Exponential growth is still refused.
func TestGuardsDoNotCountTowardsTheSizeLimit(t *testing.T) {
	t.Parallel()
	if got := evaluate(t, "str:equalsIgnoreCase(str:replaceFirst(str:replaceFirst(str:replaceFirst('aaa', 'a', 'b'), 'a', 'b'), 'a', 'b'), 'BBB')"); got != "true" {
		t.Error(got)
	}
	nested := strings.Repeat("math:copySign(1, ", 28) + "n" + strings.Repeat(")", 28)
	if _, err := pipeline.Read("CREATE STREAM s (n LONG); INSERT INTO o SELECT " + nested + " AS y FROM s;"); err == nil {
		t.Error("guards that double at each level were accepted")
	}
}

// runOverMissing runs a statement over four rows, of which the first and the third lack c. The table has one document, which lacks total.
func runOverMissing(t *testing.T, statement string) string {
	t.Helper()
	run := compile(t, "@App:placement('one') CREATE STREAM s (n LONG, k STRING, c DOUBLE); CREATE TABLE totals (_key STRING, total DOUBLE); "+statement+";").New()
	out := run.Do(&flow.Step{Upto: 10_000,
		Events: []flow.Event{event(1, `{"n":1,"k":"k"}`), event(2, `{"n":2,"k":"k","c":20}`), event(3, `{"n":3,"k":"k"}`), event(4, `{"n":4,"k":"k","c":20}`)},
		Find: func(_, _ string, _ value.Value, visit func(value.Value) bool) (bool, error) {
			visit(value.Lazy([]byte(`{"_key":"k"}`)))
			return true, nil
		}})
	if len(out.Faults) > 0 {
		t.Errorf("%s: %v", statement, out.Faults)
	}
	var rows []string
	for _, row := range out.Rows {
		rows = append(rows, row.Into.Name+string(row.Text))
	}
	return strings.Join(rows, " ")
}
