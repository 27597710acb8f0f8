package node

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/mesh"
)

func TestCommonCityCodesAreKnown(t *testing.T) {
	t.Parallel()
	for code, city := range map[string]string{"nyc": "New York", "chi": "Chicago", "sfo": "San Francisco", "lhr": "London", "tyo": "Tokyo"} {
		places, err := ParsePlaces(code)
		if err != nil || places[0].ID != code || places[0].City != city {
			t.Errorf("%s: got %v, %v; want %s", code, places, err, city)
		}
		if warning, err := Misnamed(places); warning != "" || err != nil {
			t.Errorf("%s: warning %q, %v", code, warning, err)
		}
	}
	for alias, code := range cityAliases() {
		_, taken := mesh.FindPlace(alias)
		if _, found := mesh.FindPlace(code); taken || !found {
			t.Errorf("alias %s of %s: hides a city: %v, names a city: %v", alias, code, taken, found)
		}
	}
}

func TestUnknownCityCodeGetsAnUnusedCity(t *testing.T) {
	t.Parallel()
	places, err := ParsePlaces("fra,syd,office,tyo")
	if err != nil {
		t.Fatal(err)
	}
	if warning, err := Misnamed(places); err != nil || !strings.Contains(warning, "office stands in Sao Paulo;") {
		t.Errorf("warning %q, %v", warning, err)
	}
}
