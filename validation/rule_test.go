package validation_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/validation"
)

// wantCheck validates doc against the JSON Schema rule. It expects a violation that contains want, or none if want is empty.
func wantCheck(t *testing.T, rule, doc, want string) {
	t.Helper()
	r, err := validation.Compile(parse(t, rule))
	if err != nil {
		t.Fatalf("%.100s: %v", rule, err)
	}
	if err := r.Check(parse(t, doc)); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%.100s gives %v for %.100s, want %q", rule, err, doc, want)
	}
}

// A long array whose items each try many oneOf branches stays within the validator's step limit.
func TestLongArrayOfVariants(t *testing.T) {
	t.Parallel()
	var variants []string
	for i := range 30 {
		variants = append(variants, fmt.Sprintf(`{"properties":{"kind":{"const":%d},"a":{"type":"number"}}}`, i))
	}
	items := strings.Repeat(`,{"kind":29,"a":1,"b":2,"c":3,"d":4}`, 2000)[1:]
	wantCheck(t, `{"properties":{"n":{"items":{"oneOf":[`+strings.Join(variants, ",")+`]}}}}`, `{"n":[`+items+`]}`, "")
}
