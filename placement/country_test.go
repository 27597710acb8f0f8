package placement

import (
	"cmp"
	"encoding/csv"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/datatest"
	"github.com/selvedge-db/selvedge/placement/cities"
)

// TestPlanBeatsLargestCountriesBaseline checks that plans beat a common manual choice of locations: the largest city of each of the largest
// countries. The coverage of both is computed independently, from the formula in docs/operate/placement.md.
func TestPlanBeatsLargestCountriesBaseline(t *testing.T) {
	t.Parallel()
	datasets := map[string][]Users{"people of large cities": nil}
	for _, c := range cities.Load().Largest(100_000) {
		datasets["people of large cities"] = append(datasets["people of large cities"], Users{c.Name, c.Country, c.Latitude, c.Longitude, c.People})
	}
	if folder, found := datatest.Find(t); found {
		datasets["flights by city"] = usersFromFlights(t, filepath.Join(folder, "openflights"))
	}
	for name, users := range datasets {
		for _, budget := range []int{5, 30} {
			r := Request{Users: users, Within: 20 * time.Millisecond, Budget: budget}
			for _, u := range users {
				r.Cities = append(r.Cities, Place{City: u.City, Country: u.Country, Latitude: u.Latitude, Longitude: u.Longitude})
			}
			p := mustMake(t, r)
			var chosen, baseline []Users
			for _, l := range p.Locations {
				chosen = append(chosen, Users{Latitude: l.Latitude, Longitude: l.Longitude})
			}
			baseline = byCountry(users, budget)
			planShare, baselineShare := shareWithin20ms(users, chosen), shareWithin20ms(users, baseline)
			t.Logf("%s, %d locations: %.1f %% within 20 ms, by country size %.1f %%", name, budget, planShare*100, baselineShare*100)
			if planShare <= baselineShare || math.Abs(planShare-p.UsersWithin/p.Users) > 1e-9 || len(chosen) > budget {
				t.Errorf("%s, %d locations: %v are within 20 ms, the plan says %v; by country size %v", name, budget, planShare, p.UsersWithin/p.Users, baselineShare)
			}
		}
	}
}

// byCountry chooses the largest city of each of the countries with most users.
func byCountry(users []Users, budget int) (out []Users) {
	sum, largest := map[string]float64{}, map[string]Users{}
	for _, u := range users {
		sum[u.Country] += u.Count
		if u.Count > largest[u.Country].Count {
			largest[u.Country] = u
		}
	}
	countries := slices.SortedFunc(maps.Keys(sum), func(a, b string) int { return cmp.Or(cmp.Compare(sum[b], sum[a]), cmp.Compare(a, b)) })
	for _, country := range countries[:min(budget, len(countries))] {
		out = append(out, largest[country])
	}
	return out
}

// shareWithin20ms returns the share of users with a location at most 1,200 km (a 20 ms round trip) away, by the spherical law of cosines.
func shareWithin20ms(users, locations []Users) float64 {
	const rad = math.Pi / 180
	near, all := 0.0, 0.0
	for _, u := range users {
		all += u.Count
		if slices.ContainsFunc(locations, func(l Users) bool {
			cosine := math.Sin(u.Latitude*rad)*math.Sin(l.Latitude*rad) + math.Cos(u.Latitude*rad)*math.Cos(l.Latitude*rad)*math.Cos((u.Longitude-l.Longitude)*rad)
			return 6371.0088*math.Acos(max(-1, min(1, cosine))) <= 1200
		}) {
			near += u.Count
		}
	}
	return near / all
}

// usersFromFlights returns the OpenFlights airports, with the number of routes at each as its user count.
func usersFromFlights(t *testing.T, folder string) (out []Users) {
	t.Helper()
	read := func(file string) [][]string {
		text, err := os.ReadFile(filepath.Join(folder, file))
		if err != nil {
			t.Fatal(err)
		}
		// The files escape quotes with a backslash, which encoding/csv does not support.
		r := csv.NewReader(strings.NewReader(strings.NewReplacer(`\\`, `\`, `\"`, `""`).Replace(string(text))))
		r.LazyQuotes = true
		rows, err := r.ReadAll()
		if err != nil || len(rows) < 5000 {
			t.Fatalf("%s: %d rows, %v", file, len(rows), err)
		}
		return rows
	}
	count := map[string]float64{}
	for _, route := range read("routes.dat") {
		count[route[3]]++
		count[route[5]]++
	}
	for _, a := range read("airports.dat") {
		latitude, err := strconv.ParseFloat(a[6], 64)
		longitude, err2 := strconv.ParseFloat(a[7], 64)
		if err != nil || err2 != nil {
			t.Fatalf("%q: %v, %v", a, err, err2)
		}
		out = append(out, Users{a[2], a[3], latitude, longitude, count[a[0]]})
	}
	return out
}
