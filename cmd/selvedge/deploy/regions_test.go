package deploy

import (
	"strings"
	"testing"
)

// Regions are reduced to the locations of a dev cluster, with a warning. A region with none of them gets the first location.
func TestRegionsFitADevPlanet(t *testing.T) {
	t.Parallel()
	d, err := scriptedLocation{}.prepare(t, `regions: {eu: {locations: [ams, lon]}, us: {locations: [sfo], outside: forward}, uk: {locations: ["${UK}"]}}`, map[string]string{"UK": "lon"})
	if err != nil {
		t.Fatal(err)
	}
	warnings, err := d.fitRegions([]Location{{Name: "fra"}, {Name: "lon"}})
	const want = `{"eu":{"locations":["lon"]},"uk":{"locations":["lon"]},"us":{"locations":["fra"],"outside":"forward"}}`
	if err != nil || !strings.Contains(string(d.request.Definition), want) || strings.Count(warnings, "\n") != 2 {
		t.Errorf("%s, %q, %v", d.request.Definition, warnings, err)
	}
}
