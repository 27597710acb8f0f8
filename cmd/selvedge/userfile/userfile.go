// Package userfile reads the positions of users from everyday tables: analytics exports,
// spreadsheets saved as CSV, and query results.
//
// Guarantees: a file is parsed as package rowfile parses it for an import. An invalid line
// is an error that names the line and the remedy. Rows with an unknown place are counted,
// never dropped silently.
//
// # Shapes
//
// Column names are recognized in many languages (columns.go). A row's position is the first
// of these that it has: latitude and longitude; a city, optionally with region and country;
// a country, whose cities then share the count. Without a count column, each row is one
// user.
package userfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/placement/cities"
	"github.com/selvedge-db/selvedge/rowfile"
)

// MaxBytes is how large a file may be.
const MaxBytes = 64 << 20

// maxUnlisted bounds File.UnlistedCities.
const maxUnlisted = 10

// Row is one row with a position.
type Row struct {
	Line      int
	ID        string
	City      string
	Country   string // the country code, or "" if it is unknown
	Latitude  float64
	Longitude float64
	Count     float64
}

// File is the result of Read.
type File struct {
	Rows             []Row
	HasCounts        bool     // there is a column of numbers; otherwise each row counts one
	Unknown          []Row    // rows with an unknown place, whose given name is in City
	CountryOnlyUsers float64  // users of whom only the country is known; Rows has them by city
	CountryOnlyRows  []Row    // the first such row of each country
	UnlistedCities   []string // the first few city names that were not found in a known country
	Notes            []string // assumptions to show to the user
}

// Read reads a file to its end.
func Read(in rowfile.Input, gazetteer *cities.Cities) (*File, error) {
	if in.Stream == nil {
		in.Stream = io.NewSectionReader(in.At, 0, in.Size)
	}
	text, err := io.ReadAll(io.LimitReader(in.Stream, MaxBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > MaxBytes:
		return nil, fmt.Errorf("the file is larger than %d MiB: add up the users of each city first", MaxBytes>>20)
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New("the file is empty")
	}
	in.Stream, in.At, in.Size = nil, bytes.NewReader(text), int64(len(text))
	f, err := read(in, rowfile.Options{MaxExpanded: MaxBytes}, gazetteer)
	if err != nil && bytes.Contains(text, []byte(`\"`)) { // the command has no flag for quotes that a backslash escapes
		if escaped, err := read(in, rowfile.Options{MaxExpanded: MaxBytes, Escape: '\\'}, gazetteer); err == nil {
			return escaped, nil
		}
	}
	return f, err
}

func read(in rowfile.Input, o rowfile.Options, gazetteer *cities.Cities) (*File, error) {
	source, columns, err := open(in, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = source.Close() }() // it was only read
	r := reader{File: &File{}, gazetteer: gazetteer, columns: columns, countryUsers: map[string]float64{}}
	if err := forEachRow(source, r.add); err != nil {
		return nil, err
	}
	for _, warning := range source.Warnings() {
		warning, _, _ = strings.Cut(warning, "; --") // the rest names flags of an import
		r.Notes = append(r.Notes, warning)
	}
	return r.File, r.finish()
}

// open starts reading and recognizes the columns. CSV fields are read as text,
// because only this package knows that 1.200 users are twelve hundred.
func open(in rowfile.Input, o rowfile.Options) (*rowfile.Reader, columns, error) {
	source, err := rowfile.Open(in, o)
	if err != nil {
		return nil, nil, err
	}
	if source.Detected().Format != rowfile.CSV {
		found, err := scanColumns(source)
		_ = source.Close() // it was only read
		if err != nil {
			return nil, nil, err
		}
		source, err = rowfile.Open(in, o)
		return source, found, err
	}
	o.Types = map[string]string{}
	for _, c := range source.Detected().Columns {
		o.Types[c.Name] = rowfile.Text
	}
	_ = source.Close() // it was only read
	names := slices.Sorted(maps.Keys(o.Types))
	found := recognizeColumns(names)
	if !found.hasPosition() {
		return nil, nil, fmt.Errorf("no column says where the users are: the first line names %s; want a line like city,country,users or latitude,longitude,users above the rows",
			quoteNames(names))
	}
	source, err = rowfile.Open(in, o)
	return source, found, err
}

// quoteNames quotes and joins the first few names.
func quoteNames(names []string) string {
	const maxListed = 8
	var out []string
	for _, name := range names[:min(len(names), maxListed)] {
		out = append(out, fmt.Sprintf("%.40q", name))
	}
	if len(names) > maxListed {
		out = append(out, fmt.Sprintf("and %d more", len(names)-maxListed))
	}
	return strings.Join(out, ", ")
}

// decodeFields returns the values of a row as strings.
func decodeFields(document []byte) (map[string]string, error) {
	values := map[string]any{}
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	if err := decoder.Decode(&values); err != nil {
		return nil, err
	}
	out := make(map[string]string, len(values))
	for name, value := range values {
		switch value := value.(type) {
		case string:
			out[name] = strings.TrimSpace(value)
		case json.Number:
			out[name] = value.String()
			if number, err := value.Float64(); err == nil && strings.ContainsAny(out[name], "eE") {
				out[name] = strconv.FormatFloat(number, 'f', -1, 64)
			}
			if _, decimals, _ := strings.Cut(out[name], "."); len(decimals) == 3 {
				out[name] += "0" // the point in the JSON number 12.345 is not a thousands separator
			}
		}
	}
	return out, nil
}
