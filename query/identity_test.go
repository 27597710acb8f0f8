package query_test

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/query"
)

func TestMayReadIdentity(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"RETURN current_user()":                     true,
		"RETURN [1,CURRENT_APIKEY_ATTRIBUTE('a')]":  true,
		"RETURN Call /* by name */ (@f)":            true,
		"RETURN APPLY(CONCAT('CURR', @rest), [])":   true,
		"FOR c IN calls RETURN c.product_attribute": false,
		"": false,
	} {
		if got := query.MayReadIdentity(text); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestUnreadableAttributesFailTheQuery(t *testing.T) {
	t.Parallel()
	b := newBed(t, query.Limits{}).fill(3, 1)
	r := b.request("FOR d IN c FILTER d.team == CURRENT_USER_ATTRIBUTE('team') RETURN d")
	r.AttributesErr = errForbidden
	if _, err := b.engine.Start(t.Context(), r); !errors.Is(err, errForbidden) {
		t.Error(err)
	}
}
