package regional

import (
	"testing"

	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// A collection that is partitioned by customer prefixes each key with the region and the customer. An empty key must stay
// empty, because the fabric chooses the key later.
func TestMissingKeyIsNotCompleted(t *testing.T) {
	t.Parallel()
	keys, order := Keys{&region.Placement{By: "customer"}, "eu"}, value.Object().With("customer", value.String("eu:ana"))
	for given, want := range map[string]string{"": "", "1": "eu:ana:1"} {
		if got, _ := keys.Written(given, order, true); got != want {
			t.Errorf("%q became %q, want %q", given, got, want)
		}
	}
}
