package cities

import (
	"math"
	"testing"
)

func TestFind(t *testing.T) {
	t.Parallel()
	c := Load()
	for _, want := range []struct{ name, region, country, city, in string }{
		{"Berlin", "", "", "Berlin", "DE"}, {"münchen", "", "", "Munich", "DE"}, {"MUENCHEN", "", "", "Munich", "DE"}, {"Zurich", "", "", "Zürich", "CH"},
		{"Cologne", "", "", "Köln", "DE"}, {"Colonia", "", "Alemania", "Köln", "DE"}, {"Pekin", "", "US", "Pekin", "US-IL"}, {"Pekin", "", "China", "Beijing", "CN"},
		{"Munich", "BY", "DE", "Munich", "DE"}, {"Munich,BY,DE", "", "", "Munich", "DE"}, {"Munich, BY", "", "Germany", "Munich", "DE"},
		{"Portland", "", "", "Portland", "US-OR"}, {"Portland", "Maine", "", "Portland", "US-ME"}, {"Portland, ME, USA", "", "", "Portland", "US-ME"},
		{"San Jose, CA", "", "", "San Jose", "US-CA"}, {"Vancouver, CA", "", "", "Vancouver", "CA-BC"}, {"Ontario, CA", "", "", "Ontario", "US-CA"},
		{"Paris (Texas)", "", "", "Paris", "US-TX"}, {"Paris", "Île-de-France", "", "Paris", "FR"}, {"Washington D.C.", "", "", "Washington", "US-DC"},
		{"Washington", "", "", "Washington", "US-DC"}, {"New York City", "", "", "New York", "US-NY"}, {"Frankfurt am Main", "", "", "Frankfurt", "DE"},
		{"St. Petersburg", "", "Russia", "Saint Petersburg", "RU"}, {"Saint Petersburg", "FL", "", "St. Petersburg", "US-FL"}, {"東京", "", "", "Tokyo", "JP"},
		{"Москва", "", "", "Moscow", "RU"}, {"Kobenhavn", "", "", "Copenhagen", "DK"}, {"Łódź", "", "", "Łódź", "PL"}, {"Lodz", "", "", "Łódź", "PL"}, {"Mexico", "", "MX", "Mexico City", "MX"},
	} {
		city, found := c.Find(want.name, want.region, want.country)
		in := city.Country
		if city.Region != "" {
			in += "-" + city.Region
		}
		if !found || city.Name != want.city || in != want.in {
			t.Errorf("%s, %s, %s: %s (%s), want %s (%s)", want.name, want.region, want.country, city.Name, in, want.city, want.in)
		}
	}
	for _, none := range [][3]string{{"", "", ""}, {"(not set)", "", ""}, {"Berlin", "", "Peru"}, {"Munich", "DE", "US"}, {"Seattle", "TX", "US"}, {"Nowhere at all", "", ""}, {",", "", ""}} {
		if city, found := c.Find(none[0], none[1], none[2]); found {
			t.Errorf("%q is %s", none, city.Name)
		}
	}
}

// The embedded city table is valid and sorted by descending population, as the lookups require.
func TestTable(t *testing.T) {
	t.Parallel()
	c := Load()
	last := math.Inf(1)
	for _, city := range c.all {
		if _, known := c.Country(city.Country); !known || city.Name == "" || city.People > last || city.People <= 0 ||
			math.Abs(city.Latitude) > 90 || math.Abs(city.Longitude) > 180 || city.Latitude == 0 && city.Longitude == 0 {
			t.Errorf("%+v", city)
		}
		last = city.People
	}
	large := c.Largest(300_000)
	if len(c.all) < 20_000 || len(large) < 1000 || len(large) > 3000 || large[len(large)-1].People < 300_000 || len(c.Largest(0)) != len(c.all) {
		t.Errorf("%d cities, %d large ones", len(c.all), len(large))
	}
	if near := c.Nearest(-33.9, 151.2); near.Country != "AU" {
		t.Errorf("near Sydney is %+v", near)
	}
	if near := c.Nearest(-17, -179.9); near.Country != "FJ" { // beyond the date line
		t.Errorf("near Fiji is %+v", near)
	}
	if code, known := c.Country("deutschland"); code != "DE" || !known {
		t.Errorf("Deutschland is %s", code)
	}
	if code, known := c.Country("ohio"); known {
		t.Errorf("Ohio is the country %s", code)
	}
	sum := 0.0
	c.Distribute("PT", 100, func(city City, share float64) { sum += share })
	if math.Abs(sum-100) > 1e-9 {
		t.Errorf("the shares of Portugal's cities are %v", sum)
	}
}
