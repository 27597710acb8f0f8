package placement

import (
	"reflect"
	"testing"
	"time"
)

// ProposeRegions proposes one data residency region per jurisdiction. Germany and Norway share "eu", and Switzerland has its
// own. The French city is suggested as the second location of "eu", because the suburb is too close to the first.
func TestRegionsFollowBorders(t *testing.T) {
	t.Parallel()
	city := func(country string, longitude float64) Place { return Place{Country: country, Longitude: longitude} }
	german, suburb, swiss, french := city("DE", 0), city("DE", 0.5), city("CH", 1), city("FR", 3)
	r := Request{Within: 20 * time.Millisecond, Cities: []Place{german, suburb, swiss, french},
		Users: []Users{{Country: "DE", Count: 5}, {Country: "NO", Longitude: 2, Count: 3}, {Country: "CH", Longitude: 1, Count: 2}, {Count: 9}}}
	got := ProposeRegions(r, &Plan{Locations: []Location{{Place: german}}})
	want := []Region{{Name: "eu", Locations: []Place{german}, Users: 8, UsersWithin: 8, SuggestedCity: &french}, {Name: "ch", Users: 2, SuggestedCity: &swiss}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
