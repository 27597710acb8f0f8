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

// In a sharded stream, a message with the key 7 must go to the same shard as one with the key "7", because message keys are stored as text.
func TestBatchRoutesANumericMessageKeyAsText(t *testing.T) {
	t.Parallel()
	r, p := Resolver{Regions: make([]Info, 2)}, &region.Placement{ShardBy: "key", Shards: 2}
	r.Regions[0].Name, r.Regions[1].Name = "s1of2", "s2of2"
	for i := range int64(16) {
		want, _ := p.RegionOfValue(value.String(value.Int(i).String()))
		if got, err := r.ofOperation(p, "publish", value.Object().With("key", value.Int(i))); got != want {
			t.Errorf("key %d goes to %q, %v; want %q", i, got, err, want)
		}
	}
}
