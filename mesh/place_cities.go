package mesh

import (
	_ "embed"
	"strconv"
	"strings"
)

//go:embed cities.txt
var citiesTable string

// cities parses cities.txt, whose columns are airport code, city, country, latitude and longitude.
func cities() (out []Place) {
	for line := range strings.Lines(citiesTable) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 5 {
			continue // a comment
		}
		latitude, _ := strconv.ParseFloat(f[3], 64) // a test checks every row
		longitude, _ := strconv.ParseFloat(f[4], 64)
		out = append(out, Place{f[0], f[1], f[2], latitude, longitude})
	}
	return out
}
