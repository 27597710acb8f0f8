package schema

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// At the level moderate, updates of invalid documents are not validated. An old document that is too costly to check must not count as invalid.
func TestModerateExcusesOnlyKnownViolations(t *testing.T) {
	t.Parallel()
	var c Collection
	c.Extra = map[string]string{ExtraSchema: `{"level":"moderate","rule":{"type":"object","maxProperties":1,
		"allOf":[{"properties":{"a":{"$ref":"#"}}},{"properties":{"a":{"$ref":"#"}}}]}}`}
	c.readExtra()
	costly := value.Object()
	for range 20 {
		costly = value.Object().With("a", costly)
	}
	if violation, err := c.Validator.Check(costly, true, value.Object().With("a", value.Int(1))); err != nil || !strings.Contains(violation, "at /a") {
		t.Errorf("an invalid update of a valid document gives %q, %v", violation, err)
	}
}
