package validation_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/validation"
)

func TestRepeatedUnicodeClasses(t *testing.T) {
	t.Parallel()
	for _, text := range []string{`^[\p{L} ]{1,50}$`, `(?i)^[\p{L} ]{1,255}$`, `^(\pL{1,100}) (\pL{1,100})$`, `^x$|^[\pL ]{1,1000}$`} {
		re, err := validation.Regexp(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if !re.MatchString("Zoë Ñu") || re.MatchString("7Zoë Ñu") {
			t.Errorf("%s matches wrongly", text)
		}
		if !reflect.ValueOf(re).Elem().FieldByName("onepass").IsNil() {
			t.Errorf("%s has a one-pass program, which takes megabytes", text)
		}
	}
	for _, text := range []string{strings.Repeat(`\pL`, 200), strings.Repeat(`\pL{1000}`, 20)} {
		if _, err := validation.Regexp(text); err == nil {
			t.Errorf("%.30s... is accepted", text)
		}
	}
	wantCheck(t, `{"properties":{"n":{"pattern":"^\\pL{1,50}$"}}}`, `{"n":"7"}`, "pattern '^")
	// Older versions read this rule as draft 4, which has no propertyNames.
	wantCheck(t, `{"propertyNames":{"pattern":"^\\pL{1,50}$"}}`, `{"7":1}`, "")
}
