package deploy

import (
	"strings"
	"testing"
)

func TestRegionsFitADevPlanet(t *testing.T) {
	t.Parallel()
	d, err := script{}.prepare(t, `regions: {eu: {locations: [ams, lon]}, us: {locations: [sfo], outside: forward}, uk: {locations: ["${UK}"]}}`, map[string]string{"UK": "lon"})
	if err != nil {
		t.Fatal(err)
	}
	warnings, err := d.fitRegions([]Location{{Name: "fra"}, {Name: "lon"}})
	const want = `{"eu":{"locations":["lon"]},"uk":{"locations":["lon"]},"us":{"locations":["fra"],"outside":"forward"}}`
	if err != nil || !strings.Contains(string(d.request.Definition), want) || strings.Count(warnings, "\n") != 2 {
		t.Errorf("%s, %q, %v", d.request.Definition, warnings, err)
	}
}
