// Package cities is a gazetteer: the positions, populations and names of the world's cities.
//
// Guarantees: a name always finds the same city, the most populous one with that name in the
// given country and region. Names in other languages apply only if no city has the name as
// its main one. Case, accents, punctuation and common spellings of umlauts are ignored.
//
// table.mjs generates the tables from GeoNames data.
package cities

import (
	_ "embed"
	"math"
	"slices"
	"strconv"
	"strings"
)

//go:embed cities.txt
var table string

//go:embed areas.txt
var areaTable string

// City is one city.
type City struct {
	Name      string
	Region    string // code of the state or province in Australia, Canada and the USA, else empty
	Country   string // ISO 3166-1, two letters
	Latitude  float64
	Longitude float64
	People    float64
}

// Cities is the indexed table of cities.
type Cities struct {
	all         []City              // most populous first
	byName      map[string][]int    // indexes into all, by folded name
	byOtherName map[string][]int    // by folded name in other languages
	areas       map[string][]string // by folded name or code: countries, as DE, and regions, as US-OR
	population  map[string]float64  // population of the table's cities, by country
}

// Load reads the table.
func Load() *Cities {
	c := &Cities{byName: map[string][]int{}, byOtherName: map[string][]int{}, areas: map[string][]string{}, population: map[string]float64{}}
	for fields := range lines(areaTable) {
		for name := range strings.SplitSeq(fields[1], "|") {
			c.areas[Fold(name)] = append(c.areas[Fold(name)], fields[0])
		}
	}
	for fields := range lines(table) {
		latitude, _ := strconv.ParseFloat(fields[3], 64)
		longitude, _ := strconv.ParseFloat(fields[4], 64)
		people, _ := strconv.ParseFloat(fields[5], 64)
		at := len(c.all)
		c.all = append(c.all, City{fields[0], fields[1], fields[2], latitude, longitude, people})
		c.population[fields[2]] += people
		key := Fold(fields[0])
		c.byName[key] = append(c.byName[key], at)
		for name := range strings.SplitSeq(fields[6], "|") {
			if name != "" {
				key = Fold(name)
				c.byOtherName[key] = append(c.byOtherName[key], at)
			}
		}
	}
	return c
}

// lines yields the fields of each line that is not a comment.
func lines(text string) func(yield func([]string) bool) {
	return func(yield func([]string) bool) {
		for line := range strings.Lines(text) {
			if line[0] != '#' && !yield(strings.Split(strings.TrimSuffix(line, "\n"), "\t")) {
				return
			}
		}
	}
}

// Largest returns the cities with at least that population, largest first.
func (c *Cities) Largest(minPopulation float64) []City {
	for i, city := range c.all {
		if city.People < minPopulation {
			return c.all[:i]
		}
	}
	return c.all
}

// Country returns the code of a country, given its code or name.
func (c *Cities) Country(name string) (code string, known bool) {
	for _, code := range c.areas[Fold(name)] {
		if len(code) == 2 {
			return code, true
		}
	}
	return "", false
}

// Distribute distributes a number over a country's cities in proportion to their population.
func (c *Cities) Distribute(country string, number float64, visit func(City, float64)) {
	for _, city := range c.all {
		if city.Country == country {
			visit(city, number*city.People/c.population[country])
		}
	}
}

// Find looks up a city. Region and country may be empty or may follow the name, as in
// "Portland, OR" and "Paris (France)".
func (c *Cities) Find(name, region, country string) (City, bool) {
	hints := []string{region, country}
	parts := strings.FieldsFunc(name, func(r rune) bool { return r == ',' || r == '(' || r == ')' || r == ';' || r == '/' })
	if city, found := c.lookup(Fold(name), hints); found || len(parts) < 2 {
		return city, found
	}
	return c.lookup(Fold(parts[0]), slices.Insert(hints, 1, parts[1:]...))
}

// lookup returns the city of that name that matches most hints and contradicts none. The
// larger city wins a tie.
func (c *Cities) lookup(name string, hints []string) (City, bool) {
	plain := withoutUmlauts(name)
	for _, list := range [][]int{c.byName[name], c.byOtherName[name], c.byName[plain], c.byOtherName[plain]} {
		best, mostHints := -1, -1
		for _, at := range list {
			if n, fits := c.matchHints(c.all[at], hints); fits && n > mostHints {
				best, mostHints = at, n
			}
		}
		if best >= 0 {
			return c.all[best], true
		}
	}
	return City{}, false
}

// matchHints counts the hints that name a city's country or region. A hint that names only
// other areas rules the city out. Unknown hints are ignored. So is a code before the city's country
// if the table lacks the city's region: in "Munich, BY, DE", BY is not Belarus.
func (c *Cities) matchHints(city City, hints []string) (n int, fits bool) {
	const maxCodeLength = 3
	namesCountry := func(hint string) bool { return slices.Contains(c.areas[Fold(hint)], city.Country) }
	for i, hint := range hints {
		codes := c.areas[Fold(hint)]
		switch {
		case slices.Contains(codes, city.Country), slices.Contains(codes, city.Country+"-"+city.Region):
			n++
		case len(codes) == 0:
		case city.Region == "" && len(Fold(hint)) <= maxCodeLength && slices.ContainsFunc(hints[i+1:], namesCountry):
		default:
			return 0, false
		}
	}
	return n, true
}

// Nearest returns the city nearest to a point.
func (c *Cities) Nearest(latitude, longitude float64) City {
	var best City
	minDistance := math.Inf(1)
	longitudeScale := math.Cos(latitude * math.Pi / 180) // a degree of longitude gets shorter towards the poles
	for _, city := range c.all {
		north, east := city.Latitude-latitude, math.Remainder(city.Longitude-longitude, 360)*longitudeScale
		if distance := north*north + east*east; distance < minDistance {
			best, minDistance = city, distance
		}
	}
	return best
}
