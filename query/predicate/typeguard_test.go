package predicate_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query/predicate"
)

// evalCondition binds a condition to the caller's attributes and evaluates it on doc. The parsed and the stored form of doc must agree.
func evalCondition(t *testing.T, text, attributes, doc string) bool {
	t.Helper()
	c, err := predicate.NewCondition(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	b, ok := c.Bind(parsed(t, attributes))
	if !ok {
		t.Fatalf("%s cannot be bound to %s", text, attributes)
	}
	got := b.Holds(parsed(t, doc))
	if stored := b.HoldsStored([]byte(doc), "c", nil); stored != got {
		t.Errorf("%s of %s: %v as a value, %v as stored text", text, doc, got, stored)
	}
	if filtered, err := predicate.EvalFilter(c.Filter(), parsed(t, attributes), parsed(t, doc)); err != nil || filtered != got {
		t.Errorf("%s of %s: %v, but %v by the filter %s: %v", text, doc, got, filtered, c.Filter(), err)
	}
	return got
}

// Each comparison or its negation holds for two values of one type, and neither holds for values of two types.
func TestComparisonsOfDifferentTypesNeverHold(t *testing.T) {
	t.Parallel()
	values := []string{`true`, `9`, `"1"`, `[9]`, `["1"]`, `{"a":9}`, `{"a":"1"}`}
	var forms []string
	for _, op := range []string{"==", "!=", "<", "<=", ">", ">="} {
		for _, form := range []string{
			"d.v OP @v", "@v OP d.v", "[d.v] ALL OP @v", "[d.v] ANY OP @v", "[d.v] NONE OP @v", "[d.v] AT LEAST (1) OP @v", "(d.v OP @v) == false", "(d.v OP @v ? false : true)",
			"LENGTH([d.v][* FILTER CURRENT OP @v]) == 0", "[d.v][* RETURN CURRENT OP @v] ALL == false", "TO_BOOL(d.v OP @v)",
		} {
			forms = append(forms, strings.Replace(form, "OP", op, 1))
		}
	}
	forms = append(forms, "d.v IN [@v]", "d.v NOT IN [@v]", "d.v IN APPEND([], [@v])", "d.v NOT IN APPEND([], [@v])", "[d.v] ALL NOT IN [@v]", "[d.v] NONE IN [@v]",
		"IN_RANGE(d.v, d.v, @v, true, true)", "POSITION([@v], d.v)", "CONTAINS_ARRAY([@v], d.v)", "MAX([d.v, @v]) == @v", "MIN([d.v, @v]) == @v",
		"LENGTH(INTERSECTION([d.v], [@v])) == 0", "LENGTH(MINUS([d.v], [@v])) == 1", "MATCHES(d, {v: @v})")
	for _, form := range forms {
		for _, field := range values {
			for _, attribute := range values {
				doc, attributes := `{"v":`+field+`}`, `{"v":`+attribute+`}`
				plain, negated := evalCondition(t, form, attributes, doc), evalCondition(t, "NOT ("+form+")", attributes, doc)
				if field == attribute && plain == negated || field != attribute && (plain || negated) {
					t.Errorf("%s with d.v = %s and @v = %s: %v, negated %v", form, field, attribute, plain, negated)
				}
			}
		}
	}
}

func TestTypesInConditions(t *testing.T) {
	t.Parallel()
	const attributes = `{"user":"ada","text":"1","no":"false","yes":true,"groups":["a","b"]}`
	for _, c := range []struct {
		text, doc string
		want      bool
	}{
		{"d.level <= @text OR d.public", `{"level":9,"public":true}`, true},
		{"d.level <= TO_NUMBER(@text)", `{"level":1}`, true},
		{"d.level <= TO_NUMBER(@text)", `{"level":9}`, false},
		{"d.level > 3", `{"level":"low"}`, false},
		{"@user IN d.readers", `{"readers":[7,"ada"]}`, true},
		{"d.readers ANY == @user", `{"readers":[7,"ada"]}`, true},
		{"POSITION(d.readers, @user)", `{"readers":[7,"ada"]}`, true},
		{"NOT (@user NOT IN d.readers)", `{"readers":[7,"ada"]}`, true},
		{"NOT (@user NOT IN d.readers)", `{"readers":"bob"}`, false},
		{"NOT (@user IN d.banned)", `{"banned":"ada"}`, false},
		{"NOT (d.banned ANY == @user)", `{"banned":"ada"}`, false},
		{"d.group NOT IN @groups", `{"group":"c"}`, true},
		{"d.group NOT IN ['a', 'b']", `{"group":["a"]}`, false},
		{"d.name NOT LIKE 'x%'", `{"name":"a"}`, true},
		{"d.name NOT LIKE 'x%'", `{"name":["x"]}`, false},
		{"d.name !~ '^x'", `{"name":["x"]}`, false},
		{"(IS_NUMBER(d.v) ? d.v < 3 : d.v == 'low')", `{"v":"low"}`, true},
		{"LENGTH(d.v[* FILTER IS_NUMBER(CURRENT) AND CURRENT < 3]) > 0", `{"v":["a",1]}`, true},
		{"@no OR d.owner == @user", `{"owner":"bob"}`, false},
		{"(@no ? true : d.owner == @user)", `{"owner":"bob"}`, false},
		{"@yes OR d.owner == @user", `{"owner":"bob"}`, true},
	} {
		if got := evalCondition(t, c.text, attributes, c.doc); got != c.want {
			t.Errorf("%s of %s: %v, want %v", c.text, c.doc, got, c.want)
		}
	}
}
