package listing_test

import (
	"maps"
	"testing"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/value"
)

// A listing is a fabric's entry in the directory. One that is marked "everywhere" resolves to all locations except the excluded ones.
func TestStoredFormOfEverywhere(t *testing.T) {
	t.Parallel()
	doc, err := value.Parse([]byte(`{"tenant":"t","name":"f","locations":{"fra":true,"gone":true},"founders":{"1":"fra"},"everywhere":true,"excluded":{"2":true}}`), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]bool{"fra": true, "tok": true}
	l := listing.Of("t:f:g1", doc)
	l.Resolve([]member.Member{{Origin: 1, Name: "fra"}, {Origin: 2, Name: "syd"}, {Origin: 3, Name: "tok"}})
	if !maps.Equal(l.Locations, want) {
		t.Errorf("resolved to %v", l.Locations)
	}
	l.Everywhere = false
	if l = listing.Of(l.Key, value.MergePatch(doc, l.PlacementPatch(), false, true)); l.Everywhere || !maps.Equal(l.Locations, want) {
		t.Errorf("as a list: %+v", l)
	}
}
