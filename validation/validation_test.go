package validation_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

func parse(t testing.TB, text string) value.Value {
	t.Helper()
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestRulesOfEachDraft(t *testing.T) {
	t.Parallel()
	for _, x := range []struct{ rule, doc, violation string }{
		{`{"required":["a"]}`, `{"a":1}`, ""},
		{`{"required":["a"]}`, `{"_key":"a"}`, "a"},
		{`{"additionalProperties":false}`, `{"_id":"c/a","_key":"a","_rev":"1","_from":"c/a","_to":"c/b"}`, ""},
		{`{"properties":{"n":{"type":"integer"}}}`, `{"n":12345678901234567890}`, ""},
		{`{"properties":{"n":{"type":"integer"}}}`, `{"n":1.5}`, "at /n"},
		{`{"properties":{"n":{"type":"integer"}}}`, `{"n":1e-300000}`, ""},
		{`{"properties":{"n":{"maximum":9007199254740992}}}`, `{"n":9007199254740993}`, "at /n"},
		{`{"properties":{"n":{"multipleOf":0.01}}}`, `{"n":0.07}`, ""},
		{`{"properties":{"n":{"exclusiveMinimum":0}}}`, `{"n":0}`, "at /n"},
		{`{"properties":{"n":{"minimum":0,"exclusiveMinimum":true}}}`, `{"n":0}`, "at /n"},
		{`{"properties":{"n":{"items":[{"const":1}],"additionalItems":false}}}`, `{"n":[2]}`, "at /n/0"},
		{`{"properties":{"n":{"prefixItems":[{"const":1}]}}}`, `{"n":[2]}`, "at /n/0"},
		{`{"properties":{"n":{"format":"date"}}}`, `{"n":"31.12.2026"}`, "at /n"},
		{`{"properties":{"n":{"pattern":"^a+$"}}}`, `{"n":"ab"}`, "at /n"},
		{`{"$defs":{"n":{"type":"string"}},"properties":{"n":{"$ref":"#/$defs/n"}}}`, `{"n":1}`, "at /n"},
		{`{"$schema":"http://json-schema.org/draft-07/schema#","if":{"required":["a"]},"then":{"required":["b"]}}`, `{"a":1}`, "b"},
	} {
		r, err := validation.Compile(parse(t, x.rule))
		if err != nil {
			t.Errorf("%s: %v", x.rule, err)
			continue
		}
		err = r.Check(parse(t, x.doc))
		if (err == nil) != (x.violation == "") || err != nil && !strings.Contains(err.Error(), x.violation) {
			t.Errorf("%s gives %v for %s, want %q", x.rule, err, x.doc, x.violation)
		}
	}
}

func TestDefinitions(t *testing.T) {
	t.Parallel()
	deep := strings.Repeat(`{"not":`, 40) + "{}" + strings.Repeat("}", 40)
	for text, want := range map[string]string{
		`{"rule":{}}`: "",
		`{"rule":{},"level":"new","type":"json"}`: "",
		`7`:                                            "want an object",
		`{"level":"strict"}`:                           "rule is missing",
		`{"rule":{},"level":"harsh"}`:                  "want none, new, moderate or strict",
		`{"rule":7}`:                                   "rule must be",
		`{"properties":{}}`:                            "belongs under rule",
		`{"rule":{"type":"text"}}`:                     "at /type",
		`{"rule":{"pattern":"("}}`:                     "regex",
		`{"rule":{"pattern":"(a{900}){900}"}}`:         "regex",
		`{"rule":{"$ref":"https://example.com/s"}}`:    "not loaded",
		`{"rule":{"$ref":"file:///etc/hostname"}}`:     "not loaded",
		`{"rule":{"$schema":"https://example.com/s"}}`: "not loaded",
		`{"rule":{"$ref":"#/$defs/none"}}`:             "none",
		`{"rule":` + deep + `}`:                        "deeper than 32",
		`{"rule":{"description":"` + strings.Repeat("x", 70000) + `"}}`: "at most 65536",
	} {
		d, err := validation.Parse(parse(t, text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: %v, want %q", text, err, want)
		}
		if err == nil {
			if again, err := validation.Parse(d.Value()); err != nil || !value.Equal(again.Value(), d.Value()) {
				t.Errorf("%s is read back as %v, %v", text, again.Value(), err)
			}
		}
	}
	for _, text := range []string{`null`, `{}`} {
		if d, err := validation.Parse(parse(t, text)); d != nil || err != nil {
			t.Errorf("%s: %v, %v", text, d, err)
		}
	}
}

// TestChecksAreBounded checks that validation stops at a step limit for schemas whose work doubles with each $ref.
func TestChecksAreBounded(t *testing.T) {
	t.Parallel()
	var defs []string
	for i := range 40 {
		next := fmt.Sprintf(`{"$ref":"#/$defs/d%d"}`, i+1)
		defs = append(defs, fmt.Sprintf(`"d%d":{"anyOf":[%s,%s]}`, i, next, next))
	}
	wide := `{"$ref":"#/$defs/d0","$defs":{` + strings.Join(defs, ",") + `,"d40":{"required":["none"]}}}`
	recursive := `{"allOf":[{"properties":{"a":{"$ref":"#"}}},{"properties":{"a":{"$ref":"#"}}}]}`
	for _, rule := range []string{wide, recursive} {
		r, err := validation.Compile(parse(t, rule))
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Check(parse(t, strings.Repeat(`{"a":`, 60)+"{}"+strings.Repeat("}", 60))); err == nil || !strings.Contains(err.Error(), "too many steps") {
			t.Errorf("%.60s: %v", rule, err)
		}
		if err := r.Check(parse(t, `{"none":1}`)); err != nil {
			t.Errorf("%.60s afterwards: %v", rule, err)
		}
	}
}

func FuzzRule(f *testing.F) {
	f.Add(`{"properties":{"n":{"type":"number","minimum":0}},"required":["n"]}`, `{"n":-1}`)
	f.Add(`{"$defs":{"a":{"anyOf":[{"$ref":"#"},{"$ref":"#/$defs/a"}]}},"$ref":"#/$defs/a"}`, `{"a":[1,"b",null]}`)
	f.Add(`{"minimum":0,"exclusiveMinimum":true,"dependencies":{"a":["b"]},"multipleOf":1e-300}`, `{"a":1e300}`)
	f.Add(`{"$id":"x","$anchor":"a","$dynamicRef":"#a","unevaluatedProperties":false,"format":"regex"}`, `{}`)
	f.Fuzz(func(t *testing.T, rule, doc string) {
		schema, err := value.Parse([]byte(rule), value.DefaultLimits)
		if err != nil {
			return
		}
		d, err := validation.Parse(value.Object(value.Member{Name: "rule", Value: schema}))
		if err != nil {
			return
		}
		r, err := validation.Compile(d.Rule)
		if err != nil {
			t.Fatalf("Compile rejects a rule that Parse accepted: %v", err)
		}
		if v, err := value.Parse([]byte(doc), value.DefaultLimits); err == nil && v.Kind() == value.KindObject {
			if err := r.Check(v); err != nil && err.Error() == "" {
				t.Fatal("a violation without a reason")
			}
		}
	})
}

func BenchmarkCheck(b *testing.B) {
	r, err := validation.Compile(parse(b, `{"properties":{"name":{"type":"string"},"n":{"type":"integer","minimum":0}},"required":["name","n"]}`))
	if err != nil {
		b.Fatal(err)
	}
	doc := parse(b, `{"name":"a","n":7,"more":[1,2,3]}`)
	b.ReportAllocs()
	for b.Loop() {
		if err := r.Check(doc); err != nil {
			b.Fatal(err)
		}
	}
}
