package access

import (
	"errors"
	"testing"
)

// A query that got null instead would match the rows that have no owner.
func TestQueryAttributesReportFailures(t *testing.T) {
	t.Parallel()
	a := openWithUsers(t)
	for name, id := range map[string]Identity{
		"removed user":     {Tenant: "t", User: "gone"},
		"removed key":      {Tenant: "t", User: RootUser, KeyID: "gone"},
		"malformed ticket": {Tenant: "t", User: RootUser, Scope: "{"},
	} {
		if user, key, err := a.QueryAttributes(id); !errors.Is(err, ErrUnauthorized) {
			t.Errorf("%s: %s and %s, %v", name, user, key, err)
		}
	}
	if _, _, err := a.QueryAttributes(Identity{Tenant: "t", User: EndUser}); err != nil {
		t.Errorf("an end user: %v", err)
	}
}
