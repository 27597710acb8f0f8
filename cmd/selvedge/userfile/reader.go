package userfile

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/placement/cities"
	"github.com/selvedge-db/selvedge/rowfile"
)

// reader converts a table of where an application's users live, with rows such as "Berlin, DE, 1200", into rows with coordinates. These
// are the input for choosing cities for database locations. The caller calls add for each row, then finish.
type reader struct {
	*File
	gazetteer    *cities.Cities
	columns      columns
	separators   separators
	rows         []textRow
	countryUsers map[string]float64 // users with only a country, by country
}

// textRow is a row whose number is not parsed yet, because the whole column decides what
// points and commas mean.
type textRow struct {
	Row
	count       string
	countryOnly bool
	unknown     bool // neither its city nor its country was found
}

// LineError is a row that cannot be understood.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Err) }
func (e *LineError) Unwrap() error { return e.Err }

// scanColumns recognizes the columns of a format without a header. It reads all rows, because any row can lack a field.
func scanColumns(source *rowfile.Reader) (columns, error) {
	all, firstLine, empty := map[string]string{}, 0, true
	err := forEachRow(source, func(line int, values map[string]string) error {
		if maps.Copy(all, values); empty {
			firstLine, empty = line, false
		}
		return nil
	})
	if err != nil || empty {
		return nil, err
	}
	header := slices.Sorted(maps.Keys(all))
	found := recognizeColumns(header)
	if !found.hasPosition() {
		return nil, &LineError{firstLine, fmt.Errorf("no field says where the users are: it has %s; want city, or latitude and longitude", quoteNames(header))}
	}
	return found, nil
}

// forEachRow calls visit with the fields of each row, and stops at the first error.
func forEachRow(source *rowfile.Reader, visit func(line int, values map[string]string) error) error {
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
		values, err := decodeFields(row.Document)
		if err != nil {
			return &LineError{row.Line, err}
		}
		if err := visit(row.Line, values); err != nil {
			return &LineError{row.Line, err}
		}
	}
}

// add parses a row except for its count, which finish parses.
func (r *reader) add(line int, values map[string]string) error {
	get := func(kind string) string { return values[r.columns[kind]] }
	row := textRow{Row: Row{Line: line, ID: get(idColumn), City: get(cityColumn)}, count: get(countColumn)}
	if isTotal(row.City) || row.City == "" && isTotal(get(countryColumn)) {
		return nil
	}
	r.separators.observe(row.count)
	row.Country, _ = r.gazetteer.Country(get(countryColumn))
	switch found, err := r.parseCoordinates(&row, get(latitudeColumn), get(longitudeColumn)); {
	case err != nil:
		return err
	case found:
	default:
		r.locate(&row, get(regionColumn), get(countryColumn))
	}
	r.rows = append(r.rows, row)
	return nil
}

// parseCoordinates takes the position from a row's coordinates, if it has any. 0, 0 counts as
// unknown, because programs write it as a placeholder.
func (r *reader) parseCoordinates(row *textRow, latitude, longitude string) (found bool, err error) {
	if latitude == "" && longitude == "" {
		var ok bool
		row.Latitude, row.Longitude, ok = parseLatLon(row.City)
		if ok {
			row.City = ""
		}
		return ok && (row.Latitude != 0 || row.Longitude != 0), nil
	}
	if latitude == "" || longitude == "" {
		return false, errors.New("the row has only one coordinate: want latitude and longitude, or neither")
	}
	if row.Latitude, err = parseDegrees(latitude, 90); err == nil {
		row.Longitude, err = parseDegrees(longitude, 180)
	}
	return row.Latitude != 0 || row.Longitude != 0, err
}

// locate looks the place up by its names.
func (r *reader) locate(row *textRow, region, country string) {
	city, found := r.gazetteer.Find(row.City, region, country)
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

// finish parses the counts, now that the decimal separator is known, and fills in the File.
func (r *reader) finish() error {
	r.HasCounts = r.columns[countColumn] != ""
	var uncounted []int // lines
	for _, row := range r.rows {
		row.Count = 1
		if r.HasCounts && row.count == "" {
			uncounted = append(uncounted, row.Line)
			continue
		}
		if r.HasCounts {
			var err error
			if row.Count, err = r.separators.parseCount(row.count); err != nil {
				return &LineError{row.Line, fmt.Errorf("column %q: %w", r.columns[countColumn], err)}
			}
		}
		switch {
		case row.unknown:
			r.Unknown = append(r.Unknown, row.Row)
		case row.countryOnly:
			if _, seen := r.countryUsers[row.Country]; !seen {
				r.CountryOnlyRows = append(r.CountryOnlyRows, row.Row)
			}
			r.countryUsers[row.Country] += row.Count
			if row.City != "" && len(r.UnlistedCities) < maxUnlisted && !slices.Contains(r.UnlistedCities, row.City) {
				r.UnlistedCities = append(r.UnlistedCities, row.City)
			}
		default:
			r.Rows = append(r.Rows, row.Row)
		}
	}
	if len(uncounted) > 0 {
		r.Notes = append(r.Notes, fmt.Sprintf("rows with nothing in the column %q are left out: %d, the first in line %d", r.columns[countColumn], len(uncounted), uncounted[0]))
	}
	r.distributeCountryUsers()
	return nil
}

// distributeCountryUsers divides the users of whom only the country is known among that country's cities.
func (r *reader) distributeCountryUsers() {
	for _, country := range slices.Sorted(maps.Keys(r.countryUsers)) {
		r.CountryOnlyUsers += r.countryUsers[country]
		r.gazetteer.Distribute(country, r.countryUsers[country], func(city cities.City, count float64) {
			r.Rows = append(r.Rows, Row{City: city.Name, Country: city.Country, Latitude: city.Latitude, Longitude: city.Longitude, Count: count})
		})
	}
}

// isTotal reports whether name labels the totals row of a spreadsheet.
func isTotal(name string) bool {
	return slices.Contains([]string{"total", "grand total", "totals", "sum", "summe", "gesamt", "gesamtsumme", "insgesamt", "totale", "totaal", "somme", "suma"}, cities.Fold(name))
}
