package predicate_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// A comparison with a missing or null value never matches, even under NOT or inside another expression.
func TestConditionsHoldOnlyWhenTrue(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ text, holds, fails string }{
		{"d.owner == @user", `{"owner":"ada"}`, `{"owner":"bob"} {"owner":null} {}`},
		{"d.owner != @user", `{"owner":"bob"}`, `{"owner":"ada"} {"owner":null} {}`},
		{"NOT (d.owner == @user)", `{"owner":"bob"}`, `{"owner":"ada"} {}`},
		{"!(d.owner == @user AND d.open)", `{"owner":"bob"} {"owner":"ada","open":false} {"open":false}`, `{"owner":"ada","open":true} {"owner":"ada"} {"open":true} {}`},
		{"d.a == d.b", `{"a":1,"b":1}`, `{} {"a":null,"b":null} {"a":1}`},
		{`d["a"] == d["b"]`, `{"a":1,"b":1}`, `{}`},
		{"d.a[0] == d.a[1]", `{"a":[1,1]}`, `{"a":[]} {"a":[1]} {}`},
		{"d.public OR d.owner == @user", `{"public":true} {"owner":"ada"} {"public":false,"owner":"ada"}`, `{} {"public":false} {"owner":"bob"}`},
		{"d.level <= 3", `{"level":3}`, `{} {"level":null} {"level":4}`},
		{"d.owner NOT IN ['ada']", `{"owner":"bob"}`, `{} {"owner":"ada"}`},
		{"@user IN [d.owner, d.deputy]", `{"owner":"ada"} {"deputy":"ada"}`, `{} {"owner":"bob","deputy":"eve"}`},
		{"@user NOT IN [d.owner, d.deputy]", `{"owner":"bob","deputy":"eve"}`, `{} {"owner":"ada"} {"owner":"bob"}`},
		{"@user IN d.readers[*].name", `{"readers":[{"name":"ada"}]}`, `{} {"readers":[{}]} {"readers":3}`},
		{"LENGTH(d.items[* FILTER CURRENT.a == CURRENT.b]) > 0", `{"items":[{"a":1,"b":1}]}`, `{"items":[{}]} {}`},
		{"FIRST(d.a) == FIRST(d.b)", `{"a":[1],"b":[1]}`, `{"a":[],"b":[]}`},
		{"FIRST(d.a) + 1 < 5", `{"a":[1]}`, `{"a":[]} {"a":[7]} {}`},
		{"-FIRST(d.a) < 1", `{"a":[1]}`, `{"a":[]} {}`},
		{"NOT FIRST(d.a)", `{"a":[false]}`, `{"a":[]} {"a":[true]} {}`},
		{"d.items[*].n ALL < 5", `{"items":[{"n":1}]} {"items":[]}`, `{"items":[{"n":1},{}]} {"items":[{"n":7}]} {}`},
		{"d.items[*].n ANY < 5", `{"items":[{"n":7},{"n":1}]}`, `{"items":[{}]} {"items":[{"n":7}]} {}`},
		{"d.items[*].n ANY == 5", `{"items":[{},{"n":5}]}`, `{"items":[{}]} {}`},
		{"d.items[*].owner NONE == @user", `{"items":[{"owner":"bob"}]}`, `{"items":[{}]} {"items":[{"owner":"ada"}]} {}`},
		{"NOT (d.items[*].owner ANY == @user)", `{"items":[{"owner":"bob"}]}`, `{"items":[{}]} {"items":[{"owner":"ada"}]} {}`},
		{"@user NOT IN d.readers[*].name", `{"readers":[{"name":"bob"}]} {"readers":[]}`, `{"readers":[{}]} {"readers":[{"name":"ada"}]} {}`},
		{`NOT HAS(d, "deleted")`, `{} {"a":1}`, `{"deleted":1}`},
		{"d.place.city == @home.city", `{"place":{"city":"Bern"}}`, `{"place":{}} {"place":"Bern"} {}`},
		{"d._key == @user OR d._id == 'people/eve'", `{"_key":"ada","_id":"people/ada"} {"_key":"eve","_id":"people/eve"}`, `{"_key":"bob","_id":"people/bob"}`},
	} {
		c, err := predicate.NewCondition(tc.text)
		if err != nil {
			t.Errorf("%s: %v", tc.text, err)
			continue
		}
		b, ok := c.Bind(parsed(t, `{"user":"ada","home":{"city":"Bern"}}`))
		if !ok {
			t.Fatalf("%s cannot be bound", tc.text)
		}
		for text, want := range map[string]bool{tc.holds: true, tc.fails: false} {
			for _, doc := range strings.Split(text, " {") {
				v := parsed(t, "{"+strings.TrimPrefix(doc, "{"))
				key, _ := v.Get("_key")
				stored := value.AppendJSON(nil, v.Without("_key").Without("_id"))
				if b.Holds(v) != want || b.HoldsStored(stored, "people", []byte(key.Str())) != want {
					t.Errorf("%s of %s: want %v both as a value and as stored JSON", tc.text, v, want)
				}
			}
		}
	}
}

// Bind fails if a caller attribute that the condition uses, here @user, is missing or null.
func TestBindFailsWithoutCallerAttribute(t *testing.T) {
	t.Parallel()
	c, err := predicate.NewCondition("d.public OR d.owner == @user")
	if err != nil {
		t.Fatal(err)
	}
	for _, attributes := range []string{`{}`, `{"user":null}`, `null`} {
		if _, ok := c.Bind(parsed(t, attributes)); ok {
			t.Errorf("Bind succeeded with the attributes %s", attributes)
		}
	}
}

func TestConditionsThatAreRefused(t *testing.T) {
	t.Parallel()
	for text, why := range map[string]string{
		"": "expected", "d.a >": "column 6", "owner == @user": "write d.owner", "d.a == null": "HAS(d", "IS_NULL(d.a)": "NOT HAS",
		"d.@a > 1": "write the name", "d.t < DATE_NOW()": "the clock", "DOCUMENT(d.a).x": "reads data", "CURRENT_USER() == d.a": "write @user",
		"d.a IN (FOR x IN c RETURN x.a)": "one document", "NOSUCH(d.a)": "unknown function", "d._rev == 'x'": "revision",
	} {
		if _, err := predicate.NewCondition(text); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%q: %v, want %q", text, err, why)
		}
	}
}

func BenchmarkCondition(b *testing.B) {
	c, err := predicate.NewCondition("d.owner == @user")
	if err != nil {
		b.Fatal(err)
	}
	bound, _ := c.Bind(value.Object(value.Member{Name: "user", Value: value.String("ada")}))
	doc := []byte(`{"amount":12.5,"created":"2025-01-01T00:00:00Z","items":[{"n":1,"sku":"abc"},{"n":2,"sku":"def"}],"owner":"ada","status":"open"}`)
	b.ReportAllocs()
	for b.Loop() {
		if !bound.HoldsStored(doc, "orders", nil) {
			b.Fatal("the condition does not match")
		}
	}
}

func TestUnknownAnalyzerFailsRowRulesAndChecks(t *testing.T) {
	t.Parallel()
	doc := value.Object().With("tags", value.String("a,b"))
	rule, err := predicate.NewCondition(`LENGTH(TOKENS(d.tags, "csv")) == 0`)
	if err != nil {
		t.Fatal(err)
	}
	if bound, _ := rule.Bind(value.Object()); bound.Holds(doc) {
		t.Error("the row rule holds")
	}
	for _, name := range []string{`"csv"`, `CONCAT("c", "sv")`} {
		if check, err := predicate.Compile(`LENGTH(TOKENS(tags, ` + name + `)) == 0`); err != nil || check.Holds(doc) {
			t.Errorf("the check with the analyzer %s holds, or does not compile: %v", name, err)
		}
	}
}
