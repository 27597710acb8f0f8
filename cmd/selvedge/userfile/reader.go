package userfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/cmd/selvedge/rowsource"
	"github.com/selvedge-db/selvedge/placement/cities"
)

// reader makes rows of a file.
type reader struct {
	*File
	known   *cities.Cities
	columns columns
	numbers separators
	rows    []textRow
	nations map[string]float64 // users of whom only the country is known
}

// textRow is a row before its number is read: all numbers of the column tell what its points and commas mean.
type textRow struct {
	Row
	count       string
	countryOnly bool
	unknown     bool
}

// LineError is a row that cannot be understood.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Err) }
func (e *LineError) Unwrap() error { return e.Err }

func (r *reader) readAll(source rowsource.Source) error {
	for {
		row, err := source.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case row.Err != nil:
			return &LineError{row.Line, fmt.Errorf("%w; correct the line or take it out", row.Err)}
		}
		values, err := fields(row.Document)
		if err != nil {
			return &LineError{row.Line, err}
		}
		if r.columns == nil { // JSON: its first row tells
			have := slices.Sorted(maps.Keys(values))
			if r.columns = recognizeColumns(have); !r.columns.places() {
				return &LineError{row.Line, fmt.Errorf("no field says where the users are: it has %s; want city, or latitude and longitude", quoted(have))}
			}
		}
		if err := r.add(row.Line, values); err != nil {
			return &LineError{row.Line, err}
		}
	}
}

// add reads a row but for its number.
func (r *reader) add(line int, values map[string]string) error {
	get := func(kind string) string { return values[r.columns[kind]] }
	row := textRow{Row: Row{Line: line, ID: get(idColumn), City: get(cityColumn)}, count: get(countColumn)}
	if isTotal(row.City) || row.City == "" && isTotal(get(countryColumn)) {
		return nil
	}
	r.numbers.see(row.count)
	row.Country, _ = r.known.Country(get(countryColumn))
	switch found, err := r.coordinates(&row, get(latitudeColumn), get(longitudeColumn)); {
	case err != nil:
		return err
	case found:
	default:
		r.locate(&row, get(regionColumn), get(countryColumn))
	}
	r.rows = append(r.rows, row)
	return nil
}

// coordinates takes the place from the coordinates of a row, if it has any. Programs write 0, 0 where they know none.
func (r *reader) coordinates(row *textRow, latitude, longitude string) (found bool, err error) {
	if latitude == "" && longitude == "" {
		var ok bool
		row.Latitude, row.Longitude, ok = pair(row.City)
		if ok {
			row.City = ""
		}
		return ok, nil
	}
	if latitude == "" || longitude == "" {
		return false, errors.New("the row has only one coordinate: want latitude and longitude, or neither")
	}
	if row.Latitude, err = degrees(latitude, 90); err == nil {
		row.Longitude, err = degrees(longitude, 180)
	}
	return row.Latitude != 0 || row.Longitude != 0, err
}

// locate looks the place up by its names.
func (r *reader) locate(row *textRow, region, country string) {
	city, found := r.known.Find(row.City, region, country)
	switch {
	case found:
		row.City, row.Country, row.Latitude, row.Longitude = city.Name, city.Country, city.Latitude, city.Longitude
	case row.Country != "":
		row.countryOnly = true
	default:
		row.unknown = true
		row.City = strings.TrimSpace(row.City + " " + country)
	}
}

// finish reads the numbers.
func (r *reader) finish() error {
	r.Counted = r.columns[countColumn] != ""
	var uncounted []int // lines
	for _, row := range r.rows {
		row.Count = 1
		if r.Counted && row.count == "" {
			uncounted = append(uncounted, row.Line)
			continue
		}
		if r.Counted {
			var err error
			if row.Count, err = r.numbers.read(row.count); err != nil {
				return &LineError{row.Line, fmt.Errorf("column %q: %w", r.columns[countColumn], err)}
			}
		}
		switch {
		case row.unknown:
			r.Unknown = append(r.Unknown, row.Row)
		case row.countryOnly:
			if _, seen := r.nations[row.Country]; !seen {
				r.Nations = append(r.Nations, row.Row)
			}
			r.nations[row.Country] += row.Count
			if row.City != "" && len(r.Unlisted) < mostUnlisted && !slices.Contains(r.Unlisted, row.City) {
				r.Unlisted = append(r.Unlisted, row.City)
			}
		default:
			r.Rows = append(r.Rows, row.Row)
		}
	}
	if len(uncounted) > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("rows with nothing in the column %q are left out: %d, the first in line %d", r.columns[countColumn], len(uncounted), uncounted[0]))
	}
	r.spread()
	return nil
}

// spread shares the users of countries between their cities.
func (r *reader) spread() {
	for _, country := range slices.Sorted(maps.Keys(r.nations)) {
		r.ByCountry += r.nations[country]
		r.known.Share(country, r.nations[country], func(city cities.City, count float64) {
			r.Rows = append(r.Rows, Row{City: city.Name, Country: city.Country, Latitude: city.Latitude, Longitude: city.Longitude, Count: count})
		})
	}
}

// isTotal recognizes the last row of a spreadsheet.
func isTotal(name string) bool {
	return slices.Contains([]string{"total", "grand total", "totals", "sum", "summe", "gesamt", "gesamtsumme", "insgesamt", "totale", "totaal", "somme", "suma"}, cities.Fold(name))
}
