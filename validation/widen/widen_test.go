package widen

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/validation"
	"github.com/selvedge-db/selvedge/value"
)

func TestRule(t *testing.T) {
	t.Parallel()
	parse := func(text string) value.Value {
		v, err := value.Parse([]byte(strings.ReplaceAll(text, "CLOSED", `"additionalProperties":false`)), value.DefaultLimits)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		return v
	}
	// The later rule has the field "new" in place of each $NEW.
	for _, c := range []struct{ rule, later, fields, valid, invalid string }{
		{rule: `{CLOSED,"properties":{"a":{"type":"string"}$NEW}}`, fields: "new", valid: `{"a":"","new":"any"}`, invalid: `{"nwe":1} {"a":1}`},
		{rule: `{"properties":{"a":{}$NEW}}`, valid: `{"other":1}`},
		{rule: `{CLOSED}`, later: `{"properties":{"new":{},"never":false},"patternProperties":{"^x-":{}}}`, fields: "/^x-/ new", valid: `{"new":1,"x-a":1}`, invalid: `{"never":1}`},
		{rule: `{CLOSED}`, later: `{}`, invalid: `{"new":1}`},
		{rule: `{CLOSED,"properties":{"a":{CLOSED,"properties":{"b":{}$NEW}}}}`, fields: "a.new", valid: `{"a":{"new":1}}`, invalid: `{"new":1} {"a":{"nwe":1}}`},
		{rule: `{"properties":{"a":{"items":{CLOSED,"properties":{"b":{}$NEW}}}}}`, fields: "a[*].new", valid: `{"a":[{"new":1}]}`, invalid: `{"a":[{"nwe":1}]}`},
		{rule: `{"additionalProperties":{CLOSED,"properties":{"b":{}$NEW}}}`, fields: "*.new", valid: `{"k":{"new":1}}`, invalid: `{"k":{"nwe":1}}`},
		{rule: `{"unevaluatedProperties":false,"allOf":[{"properties":{"a":{}$NEW}}]}`, fields: "new", valid: `{"a":1,"new":1}`, invalid: `{"nwe":1}`},
		{rule: `{"oneOf":[{CLOSED,"properties":{"a":{}$NEW}},{CLOSED,"properties":{"b":{}}}]}`, fields: "new", valid: `{"a":1,"new":1} {"b":1}`, invalid: `{"a":1,"b":1}`},
		{rule: `{CLOSED,"properties":{"next":{"$ref":"#"}$NEW}}`, fields: "new next.new", valid: `{"next":{"next":{"new":1}}}`, invalid: `{"next":{"nwe":1}}`},
		{rule: `{"$defs":{"a/b":{CLOSED}},"properties":{"a":{"$ref":"#/$defs/a~1b"}}}`, later: `{"properties":{"a":{"properties":{"new":{}}}}}`,
			fields: "a.new", valid: `{"a":{"new":1}}`, invalid: `{"a":{"nwe":1}}`},
		{rule: `{"not":{CLOSED,"properties":{"a":{}$NEW}}}`, valid: `{"new":1}`},
		{rule: `{"$schema":"http://json-schema.org/draft-04/schema#",CLOSED,"properties":{"0":{}$NEW}}`, fields: "new", valid: `{"new":1}`, invalid: `{"nwe":1}`},
	} {
		if c.later == "" {
			c.later = strings.ReplaceAll(c.rule, "$NEW", `,"new":{"type":"integer"}`)
		}
		earlier := parse(strings.ReplaceAll(c.rule, "$NEW", ""))
		widened, fields := Rule(earlier, parse(c.later))
		rule, err := validation.Compile(widened)
		if got := strings.Join(fields, " "); err != nil || got != c.fields {
			t.Fatalf("%s gains %q, want %q: %v", c.rule, got, c.fields, err)
		}
		for valid, documents := range map[bool]string{true: c.valid, false: c.invalid} {
			for doc := range strings.FieldsSeq(documents) {
				if err := rule.Check(parse(doc)); (err == nil) != valid {
					t.Errorf("%s checks %s: %v", widened, doc, err)
				}
			}
		}
		if again, _ := Rule(earlier, widened); !value.Equal(again, widened) {
			t.Errorf("a second widening gives %s, want %s", again, widened)
		}
	}
}
