package schema

import (
	"slices"
	"testing"
)

func TestStoredFormOfNextChecks(t *testing.T) {
	t.Parallel()
	const stored = `["n \u003e 0","a == b"]`
	checks := []string{"n > 0", "a == b"}
	var c Collection
	c.Extra = map[string]string{"nextChecks": stored}
	if c.readExtra(); !slices.Equal(c.NextChecks, checks) || NextChecksText(checks) != stored {
		t.Errorf("read %q, and wrote %s", c.NextChecks, NextChecksText(checks))
	}
}
