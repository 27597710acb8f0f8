package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/placement"
	"github.com/selvedge-db/selvedge/placement/cities"
)

// proposedRegion is the JSON form of a region that selvedge plan proposes: the locations that may store the data of one jurisdiction.
type proposedRegion struct {
	Name        string   `json:"name"`
	Locations   []string `json:"locations"`
	Users       float64  `json:"users"`
	UsersWithin float64  `json:"usersWithin"`   // users within the round-trip limit of one of Locations
	CityToAdd   string   `json:"add,omitempty"` // a city to add if the region has fewer than two locations
}

// proposeRegions proposes the regions for a plan. Users who have only coordinates get the country of the nearest city.
func proposeRegions(r placement.Request, plan *placement.Plan, gazetteer *cities.Cities) (out []proposedRegion) {
	countries := map[[2]int]string{} // a cache by tenths of a degree, because each search reads all cities
	for i, u := range r.Users {
		if u.Country != "" {
			continue
		}
		cell := [2]int{int(u.Latitude * 10), int(u.Longitude * 10)}
		if countries[cell] == "" {
			countries[cell] = gazetteer.Nearest(u.Latitude, u.Longitude).Country
		}
		r.Users[i].Country = countries[cell]
	}
	for _, region := range placement.ProposeRegions(r, plan) {
		p := proposedRegion{Name: region.Name, Locations: []string{}, Users: region.Users, UsersWithin: region.UsersWithin}
		for _, l := range region.Locations {
			p.Locations = append(p.Locations, cmp.Or(l.ID, l.City))
		}
		if region.SuggestedCity != nil {
			p.CityToAdd = cmp.Or(region.SuggestedCity.ID, region.SuggestedCity.City)
		}
		out = append(out, p)
	}
	return out
}

func printProposedRegions(w io.Writer, regions []proposedRegion) {
	if len(regions) == 0 {
		return
	}
	fmt.Fprint(w, "\nRegions that keep each user's data in their country, or in the European Economic Area:\n\n")
	t := &table{head: []string{"REGION", "USERS", "WITHIN THE LIMIT", "LOCATIONS", "ADD"}}
	for _, r := range regions {
		t.add(r.Name, formatUsers(r.Users), formatPercent(r.UsersWithin/r.Users), cmp.Or(strings.Join(r.Locations, ", "), "none"), r.CityToAdd)
	}
	t.print(w)
	fmt.Fprintln(w, "\nA region needs two locations to survive the loss of one. To plan with a city under ADD, name it in --keep.")
}
