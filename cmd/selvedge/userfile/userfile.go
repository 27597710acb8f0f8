// Package userfile reads where users are from tables as people have them: exports of analytics programs, spreadsheets saved as
// CSV, results of queries.
//
// Guarantees: delimiter, encoding, titles above the header, and the ways to write numbers are recognized. A line that cannot be
// understood is an error that names it and what to do. Rows whose place nobody knows are counted, not lost in silence.
//
// # Shapes
//
// Rows are CSV, JSON Lines or JSON, with names of columns in many languages (columns.go). A row says where in one of these ways,
// the first that it has: latitude and longitude; a city, with or without its region and country; a country, whose cities then
// share the number. Without a column of numbers each row counts as one user.
package userfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/cmd/selvedge/rowsource"
	"github.com/selvedge-db/selvedge/internal/textinput"
	"github.com/selvedge-db/selvedge/placement/cities"
)

// MaxBytes is how large a file may be.
const MaxBytes = 64 << 20

// mostUnlisted is how many cities File.Unlisted names.
const mostUnlisted = 10

// Row is one row that says where something is.
type Row struct {
	Line      int
	ID        string
	City      string
	Country   string // code, empty where the row does not say it
	Latitude  float64
	Longitude float64
	Count     float64
}

// File is what a file holds.
type File struct {
	Rows      []Row
	Counted   bool     // there is a column of numbers; otherwise each row counts one
	Unknown   []Row    // rows whose place nobody knows, with what they call it as City
	ByCountry float64  // users of whom only the country is known; Rows has them by city
	Nations   []Row    // the first rows of these, one of each country
	Unlisted  []string // the first cities of which only the country is known
	Notes     []string // what was assumed, for people
}

// Read reads a file to its end.
func Read(in io.Reader, known *cities.Cities) (*File, error) {
	text, err := io.ReadAll(io.LimitReader(in, MaxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("the file is larger than %d MiB: add up the users of each city first", MaxBytes>>20)
	}
	// JSON Lines can begin with anything but what is no file of rows at all.
	if _, err := rowsource.Open(bytes.NewReader(text), rowsource.Options{Format: rowsource.JSONL}); err != nil {
		return nil, err
	}
	f := &File{}
	text, foreign := textinput.Decode(text)
	if foreign {
		f.Notes = append(f.Notes, "the text is not UTF-8 and was read as Windows-1252; save it as UTF-8 if names look wrong")
	}
	options, columns, err := recognize(text)
	if err != nil {
		return nil, err
	}
	source, err := rowsource.Open(bytes.NewReader(text), options)
	if err != nil {
		return nil, err
	}
	r := reader{File: f, known: known, columns: columns, nations: map[string]float64{}}
	if err := r.readAll(source); err != nil {
		return nil, err
	}
	return f, r.finish()
}

// recognize finds the format, the delimiter and the columns.
func recognize(text []byte) (rowsource.Options, columns, error) {
	switch begin := bytes.TrimLeft(text, " \t\r\n"); {
	case len(begin) == 0:
		return rowsource.Options{}, nil, errors.New("the file is empty")
	case begin[0] == '{':
		return rowsource.Options{Format: rowsource.JSONL}, nil, nil
	case begin[0] == '[':
		return rowsource.Options{Format: rowsource.JSON}, nil, nil
	}
	options, found, err := recognizeCSV(text, nil)
	for above := 1; err != nil && above <= mostTitles; above++ { // a title with a delimiter in it looks like a header
		if below, found, again := recognizeCSV(text, &above); again == nil {
			return below, found, nil
		}
	}
	return options, found, err
}

// mostTitles is how many lines above the header are skipped one by one.
const mostTitles = 10

// recognizeCSV finds the delimiter and the columns; above is as in rowsource.Options.
func recognizeCSV(text []byte, above *int) (rowsource.Options, columns, error) {
	var best columns
	var names []string
	options := rowsource.Options{Format: rowsource.CSV}
	var failed error
	for _, delimiter := range []byte(",;\t|") {
		o := rowsource.Options{Format: rowsource.CSV, Delimiter: delimiter, Above: above}
		if bytes.Contains(text, []byte(`\"`)) {
			o.Escape = '\\'
		}
		types, _, err := rowsource.Infer(bytes.NewReader(text[:min(len(text), 64<<10)]), o, true)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		have := slices.Sorted(maps.Keys(types))
		if found := recognizeColumns(have); found.places() && len(found) > len(best) || best == nil && len(have) > len(names) {
			best, names, options = found, have, o
		}
	}
	if names == nil {
		return options, nil, failed
	}
	if !best.places() {
		return options, nil, fmt.Errorf("no column says where the users are: the first line names %s; want a line like city,country,users or latitude,longitude,users above the rows",
			quoted(names))
	}
	options.Types = map[string]string{}
	for _, name := range names {
		options.Types[name] = rowsource.Text // numbers are read here, with their separators
	}
	return options, best, nil
}

// quoted lists names, the first few.
func quoted(names []string) string {
	const most = 8
	var out []string
	for _, name := range names[:min(len(names), most)] {
		out = append(out, fmt.Sprintf("%.40q", name))
	}
	if len(names) > most {
		out = append(out, fmt.Sprintf("and %d more", len(names)-most))
	}
	return strings.Join(out, ", ")
}

// fields gives the values of a row as texts.
func fields(document []byte) (map[string]string, error) {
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
		}
	}
	return out, nil
}
