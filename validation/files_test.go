package validation

import (
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestClosedRules(t *testing.T) {
	t.Parallel()
	for rule, want := range map[string]bool{
		`{"additionalProperties":false}`:                                                true,
		`{"unevaluatedProperties":false}`:                                               true,
		`{"oneOf":[{"$ref":"#/$defs/a"}],"$defs":{"a":{"additionalProperties":false}}}`: true,
		`{"additionalProperties":true,"unevaluatedProperties":{}}`:                      false,
		`{"properties":{"a":{"additionalProperties":false}}}`:                           false,
		`{"allOf":[{"$ref":"#"}]}`:                                                      false,
	} {
		v, _ := value.Parse([]byte(`{"rule":`+rule+`}`), value.DefaultLimits)
		if d, err := Parse(v); err != nil || d.Closed != want {
			t.Errorf("%s: %+v, %v; want closed: %t", rule, d, err, want)
		}
	}
}
