package schema

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

func TestShardingsOutliveTheirCollections(t *testing.T) {
	t.Parallel()
	declaration, _ := value.Parse([]byte(`{"time":"at","series":["who"],"values":["v"]}`), value.DefaultLimits)
	points, err := series.ParseDeclaration(declaration)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		spec             CollectionSpec
		by               string
		spreads, unclear bool
	}{
		{CollectionSpec{Stream: &StreamSpec{}}, "_key", true, false},
		{CollectionSpec{Series: points}, "who", true, false},
		{CollectionSpec{Events: true}, "_key", false, false},
		{CollectionSpec{}, "tenant", false, true},
	} {
		c.spec.Name, c.spec.Extra = "c", map[string]string{ExtraPlacement: `{"shardBy":"` + c.by + `","shards":2}`}
		doc := new(Definition).VersionedPatch(DocumentOf(c.spec, 1, nil), clock.Stamp{Time: 1, Origin: 1})
		dropped, _, err := Read(doc.With("dropped", value.Bool(true)), nil)
		if err != nil {
			t.Fatal(err)
		}
		b := NewBuilder()
		b.Record(dropped)
		s, _ := b.Schema()
		s, _ = s.Edit().Schema()
		if s.SpreadsSubjects("s2of2") != c.spreads || s.HasUnclearKeys("s2of2") != c.unclear || s.SpreadsSubjects("s2of3") || s.HasUnclearKeys("eu") {
			t.Errorf("%+v: got %v and %v", c, s.appended, s.byField)
		}
	}
}
