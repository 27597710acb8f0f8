package placement

import (
	"cmp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/mesh"
)

// A Plan chooses cities for locations by their latency to users. Data residency laws may also require that the data of, say, EU users
// stays in the EU. This file groups the planned locations by jurisdiction, and shows where another one would be needed.

// Region is a proposal to keep the data of one jurisdiction's users at the planned locations within it.
type Region struct {
	Name        string  // "eu", or the code of a country in lower case
	Locations   []Place // may be empty
	Users       float64
	UsersWithin float64 // the users whose round trip to one of Locations is at most Request.Within
	// SuggestedCity is a further candidate for a region with fewer than two locations, which would not survive the loss of one. It may be nil.
	SuggestedCity *Place
}

// europeanEconomicArea lists the countries between which personal data may move freely.
const europeanEconomicArea = " AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IS IT LI LT LU LV MT NL NO PL PT RO SE SI SK "

// minSeparationKM keeps the two locations of a region from sharing a power grid failure or a flood.
const minSeparationKM = 100

func jurisdiction(country string) string {
	if strings.Contains(europeanEconomicArea, " "+country+" ") {
		return "eu"
	}
	return strings.ToLower(country)
}

// ProposeRegions returns a region for each jurisdiction that has users, the largest first. It leaves out users without a country.
func ProposeRegions(r Request, p *Plan) []Region {
	users := map[string][]Users{}
	for _, u := range r.Users {
		if name := jurisdiction(u.Country); name != "" && u.Count > 0 {
			users[name] = append(users[name], u)
		}
	}
	var regions []Region
	for name, own := range users {
		region := Region{Name: name}
		for _, l := range p.Locations {
			if jurisdiction(l.Country) == name {
				region.Locations = append(region.Locations, l.Place)
			}
		}
		var far []Users
		for _, u := range own {
			region.Users += u.Count
			if slices.ContainsFunc(region.Locations, func(l Place) bool { return mesh.RoundTrip(u.place(), l) <= r.Within }) {
				region.UsersWithin += u.Count
			} else {
				far = append(far, u)
			}
		}
		if len(far) > 0 {
			own = far // a further location helps these most
		}
		if len(region.Locations) < 2 {
			largest := slices.MaxFunc(own, func(a, b Users) int { return cmp.Compare(a.Count, b.Count) })
			region.SuggestedCity = region.nearestCandidate(r.Cities, largest.place())
		}
		regions = append(regions, region)
	}
	slices.SortFunc(regions, func(a, b Region) int { return cmp.Or(cmp.Compare(b.Users, a.Users), cmp.Compare(a.Name, b.Name)) })
	return regions
}

// nearestCandidate returns the city of the region that is nearest to a place and apart from the region's locations, or nil.
func (r *Region) nearestCandidate(cities []Place, to Place) (best *Place) {
	for _, city := range cities {
		tooClose := func(l Place) bool { return mesh.Distance(l, city) < minSeparationKM }
		if jurisdiction(city.Country) == r.Name && !slices.ContainsFunc(r.Locations, tooClose) &&
			(best == nil || mesh.Distance(city, to) < mesh.Distance(*best, to)) {
			best = new(city)
		}
	}
	return best
}
