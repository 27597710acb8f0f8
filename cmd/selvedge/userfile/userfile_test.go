package userfile

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/placement/cities"
	"github.com/selvedge-db/selvedge/rowfile"
)

var loadCities = sync.OnceValue(cities.Load)

// summary lists the city and user count of each row in order, followed by the unknown places, marked with "?".
func summary(f *File) string {
	var parts []string
	for _, r := range f.Rows {
		parts = append(parts, fmt.Sprintf("%s %.0f", r.City, r.Count))
	}
	for _, r := range f.Unknown {
		parts = append(parts, fmt.Sprintf("?%s %.0f", r.City, r.Count))
	}
	return strings.Join(parts, ", ")
}

func TestReadAcceptsCommonFormats(t *testing.T) {
	t.Parallel()
	known := loadCities()
	for name, c := range map[string]struct{ text, want string }{
		"plain":               {"city,country,users\nBerlin,DE,1200\nParis,France,3\n", "Berlin 1200, Paris 3"},
		"Excel in German":     {"Ort;Land;Anzahl Nutzer\r\nM\xfcnchen;Deutschland;1.200\r\nK\xf6ln;Deutschland;12.345,5\r\n", "Munich 1200, Köln 12346"},
		"decimal commas":      {"Breite;Länge;Kunden\n52,52;13,4;7\n-33,87;151,21;1\n", " 7,  1"},
		"tabs and UTF-16":     {"\xff\xfec\x00i\x00t\x00y\x00\t\x00u\x00s\x00e\x00r\x00s\x00\n\x00R\x00o\x00m\x00a\x00\t\x005\x00", "Rome 5"},
		"title above":         {"Users by city\n\ncity,users\nTokyo,\"1,234,567\"\n", "Tokyo 1234567"},
		"title with a comma":  {"Our users, December\ncity,country,users\nParis,FR,100\n", "Paris 100"},
		"Google Analytics":    {"# ----\n# Demographic details: City\n# ----\n\nCity,Active users,New users\nLondon,50,4\n(not set),20,3\nGrand total,70,7\n", "London 50, ?(not set) 20"},
		"state in one field":  {"location,visitors\n\"Portland, OR\",4\n\"Portland, Maine\",2\nPortland,1\n", "Portland 4, Portland 2, Portland 1"},
		"spaces in numbers":   {"ville;pays;utilisateurs\nLyon;France;12 345\nMarseille;France;1 000\n", "Lyon 12345, Marseille 1000"},
		"coordinates in one":  {"coordinates,count\n\"52.52, 13.4\",3\n", " 3"},
		"degrees and minutes": {"name,latitude,longitude,count\nHQ,52° 31' N,13° 24' O,3\nRio,22.9 S,43.2 W,1\n", "HQ 3, Rio 1"},
		"no numbers":          {"city\nOslo\nOslo\n", "Oslo 1, Oslo 1"},
		"JSON Lines":          {`{"city":"Wien","users":5}` + "\n" + `{"city":"Graz","users":2.0}`, "Vienna 5, Graz 2"},
		"JSON":                {`[{"lat":1,"lon":2,"users":"5"}]`, " 5"},
		"null in first row":   {`[{"city":"Oslo","users":null},{"city":"Rome","users":7}]`, "Rome 7"},
		"place in later row":  {`[{"users":2},{"city":"Rome","users":7}]`, "Rome 7, ? 2"},
		"null island in one":  {"coordinates,count\n\"0, 0\",3\n", "? 3"},
		"three decimals":      {`{"city":"Oslo","users":12.345}`, "Oslo 12"},
		"exponent":            {`{"city":"Oslo","users":1.5e3}`, "Oslo 1500"},
		"null island":         {"city,lat,lon,users\nNowhere at all,0,0,4\nOslo,0,0,1\n", "Oslo 1, ?Nowhere at all 4"},
		"quotes by backslash": {"city,note,users\nOslo,\"the \\\"old\\\" one\",4\n", "Oslo 4"},
		"no number in a row":  {"city,users\nOslo,\nRome,2\n", "Rome 2"},
	} {
		f, err := Read(rowfile.Input{Stream: strings.NewReader(c.text)}, known)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := summary(f); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// Users with a country but no known city are distributed over the country's cities by population.
func TestCountryOnlyUsersAreDistributed(t *testing.T) {
	t.Parallel()
	f, err := Read(rowfile.Input{Stream: strings.NewReader("city,country,users\n,Italy,600\nHamlet,Italy,400\n,USA,10\n,Nowhere,5\n")}, loadCities())
	if err != nil {
		t.Fatal(err)
	}
	sum := map[string]float64{}
	largest := map[string]Row{}
	for _, r := range f.Rows {
		sum[r.Country] += r.Count
		if r.Count > largest[r.Country].Count {
			largest[r.Country] = r
		}
	}
	if math.Abs(sum["IT"]-1000) > 1e-6 || math.Abs(sum["US"]-10) > 1e-6 || f.CountryOnlyUsers != 1010 || largest["IT"].City != "Rome" || len(f.Unknown) != 1 || !slices.Equal(f.UnlistedCities, []string{"Hamlet"}) {
		t.Errorf("%v, most in %v, by country %v, unknown %v, unlisted %v", sum, largest, f.CountryOnlyUsers, f.Unknown, f.UnlistedCities)
	}
}

func TestRowsWithoutACountAreNoted(t *testing.T) {
	t.Parallel()
	f, err := Read(rowfile.Input{Stream: strings.NewReader("City;Country;Users\nBerlin;Germany;100\nChicago;USA;\n")}, loadCities())
	if err != nil || summary(f) != "Berlin 100" || len(f.Notes) != 1 || !strings.HasSuffix(f.Notes[0], "left out: 1, the first in line 3") {
		t.Fatalf("%+v, %v", f, err)
	}
}

// An error names the line, if it concerns one, and says what is wrong or what to do.
func TestErrorsNameLineAndRemedy(t *testing.T) {
	t.Parallel()
	known := loadCities()
	for text, want := range map[string][]string{
		"":                                    {"empty"},
		"id,revenue\n1,2\n":                   {`"id", "revenue"`, "city,country,users"},
		"city,users\nOslo,many\n":             {"line 2", `"many" is not a number`},
		"city,users\nOslo,-3\n":               {"line 2", "a negative number of users"},
		"city,users\nOslo,1e300\n":            {"line 2", "not a number"},
		"city,users\nOslo,1.5\nRome,\"2,5\"":  {"line 2", "decimal comma", "one way"},
		"lat,lon,users\n10,20,1\n133,-33,1":   {"line 3", "swapped"},
		"lat,lon,users\n10,20,1\nx,-33,1":     {"line 3", "13,405"},
		"lat,lon,users\n10,20,1\n10,,1":       {"line 3", "only one coordinate"},
		"city,users\nOslo,1\nRome,Italy,1\n":  {"line 3", "correct the line"},
		"city,users\nOslo,1\n\"Rome,1\n":      {"line 3", "never closed"},
		"PK\x03\x04abc":                       {"zip"},
		`{"users":5}`:                         {"line 1", "latitude and longitude"},
		`{"city":"Oslo"}` + "\n" + `{"city":`: {"line 2"},
	} {
		_, err := Read(rowfile.Input{Stream: strings.NewReader(text)}, known)
		if err == nil {
			t.Errorf("%q: no error", text)
			continue
		}
		for _, part := range want {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%q: %v lacks %q", text, err, part)
			}
		}
	}
	if _, err := Read(rowfile.Input{Stream: endlessReader{}}, known); err == nil || !strings.Contains(err.Error(), "64 MiB") {
		t.Errorf("a file without end: %v", err)
	}
}

// endlessReader is a file that never ends.
type endlessReader struct{}

func (endlessReader) Read(p []byte) (int, error) { return len(p), nil }

func FuzzRead(f *testing.F) {
	f.Add("city;users\nOslo;1.200,5\n")
	f.Add("lat,lon,n\n52° 31' 12\" N,-1,2")
	f.Add(`[{"city":"(1 2)","count":"1'000 %"}]`)
	known := loadCities()
	f.Fuzz(func(t *testing.T, text string) {
		file, err := Read(rowfile.Input{Stream: strings.NewReader(text)}, known)
		var line *LineError
		if err != nil {
			if errors.As(err, &line) && line.Line < 1 {
				t.Errorf("line %d", line.Line)
			}
			return
		}
		for _, r := range file.Rows {
			if !(r.Count >= 0 && r.Count <= maxCount && math.Abs(r.Latitude) <= 90 && math.Abs(r.Longitude) <= 180) {
				t.Errorf("%+v", r)
			}
		}
	})
}

func TestMinusAndHemisphereAgree(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"-33.87 S", "-33.87 W", "33.87 S", "-33.87"} {
		if got, err := parseDegrees(text, 90); err != nil || got != -33.87 {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}
