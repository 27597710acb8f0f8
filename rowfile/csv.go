package rowfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"
)

// column is one column of a CSV input.
type column struct {
	name          string // empty for a column that is left out
	jsonKey       []byte // the name as JSON, with its colon
	kind          columnType
	prefix        string
	generatedName bool   // the header has no name for it; its empty fields are left out
	nameWarned    bool   // the warning about its name was given
	warningTopic  string // the topic of the last warning about it
}

// csvSource turns the records of a CSV input into documents.
type csvSource struct {
	reader    *Reader
	options   Options
	body      *bodyReader
	columns   []column
	keyColumn int // index of the column that Options.Key names, else -1
	idColumn  int // index of a column _id that stands for the _key, else -1

	tally           tableTally // counts the kinds of values in each column, for type inference
	typesFromSample bool       // the types come from the beginning of the input, and the tally continues with the rows
	headerQuoted    bool
	warnings        int // the number of warnings about columns
	ended           bool
	out             []byte
}

func (s *csvSource) Next() (Row, error) {
	rec, err := s.body.next()
	if err != nil {
		if errors.Is(err, io.EOF) && !s.ended {
			s.ended = true
			s.warnAtEnd()
		}
		return Row{}, err
	}
	if s.typesFromSample && rec.line > s.tally.lastLine {
		s.tally.add(rec)
	}
	row := Row{Line: rec.line, Sum: rec.hash()}
	if row.Document, row.Err = s.document(rec); row.Err != nil && rec.lastLine > rec.line {
		row.Err = fmt.Errorf("%w; the row goes to line %d, because of a quote", row.Err, rec.lastLine)
	}
	return row, nil
}

// hash hashes the fields of the record.
func (r *record) hash() uint64 {
	sum := uint64(fnvOffset)
	for _, f := range r.fields {
		sum = (addToSum(sum, f.text) ^ 0xff) * fnvPrime // 0xff never occurs in UTF-8
	}
	return sum
}

// check returns the reason why a record cannot become a document.
func (s *csvSource) check(rec *record) error {
	if encoding, ok := rec.err.(encodingError); ok && len(rec.fields) == len(s.columns) {
		if at := slices.IndexFunc(rec.fields, func(f field) bool { return !utf8.Valid(f.text) }); at >= 0 && s.columns[at].name != "" {
			return fmt.Errorf("field %q %w", s.columns[at].name, encoding.cause)
		}
	}
	if rec.err != nil || len(rec.fields) == len(s.columns) {
		return rec.err
	}
	err := fmt.Errorf("the row has %d fields, want %d", len(rec.fields), len(s.columns))
	switch hint := delimiterHint(rec.fields); {
	case hint != "" && s.options.Delimiter == 0 && len(rec.fields) < len(s.columns):
		return fmt.Errorf("%w; %s", err, hint)
	case len(rec.fields) == 1 && bytes.HasPrefix(rec.fields[0].text, []byte("```")):
		return fmt.Errorf("%w; it is a Markdown code fence, so remove it", err)
	case len(rec.fields) == 1 && isNote(rec.fields):
		return fmt.Errorf("%w; remove it if it is a note", err)
	case s.options.SkipLines == nil && len(s.columns) == 1 && len(s.options.Columns) == 0:
		return fmt.Errorf("%w; want --skip-lines if there are title lines above the header", err)
	}
	return err
}

func (s *csvSource) document(rec *record) (_ []byte, err error) {
	if err := s.check(rec); err != nil {
		return nil, err
	}
	out := append(s.out[:0], '{')
	if s.keyColumn >= 0 && s.options.Key != "_key" {
		f := rec.fields[s.keyColumn]
		if f.null || len(f.text) == 0 {
			return nil, fmt.Errorf("field %q is empty and can't be the key", s.options.Key)
		}
		out = appendString(append(out, `"_key":`...), f.text)
	}
	for i, f := range rec.fields {
		c := &s.columns[i]
		if c.name == "" || c.generatedName && isEmptyField(f) {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		switch {
		case i == s.idColumn && !f.null && len(f.text) > 0 && bytes.IndexByte(f.text, '/') < 0:
			out = appendString(append(out, `"_key":`...), withoutObjectID(f.text))
		case f.null:
			out = append(append(out, c.jsonKey...), "null"...)
		case c.prefix != "":
			out = AppendString(append(out, c.jsonKey...), c.prefix+string(f.text))
		default:
			if out, err = s.appendValue(append(out, c.jsonKey...), c, f); err != nil {
				return nil, err
			}
		}
	}
	s.out = append(out, '}')
	document := make([]byte, len(s.out))
	copy(document, s.out)
	return document, nil
}

// withoutObjectID unwraps ObjectId(…), as mongoexport writes an _id in CSV.
func withoutObjectID(text []byte) []byte {
	if id, found := bytes.CutPrefix(text, []byte("ObjectId(")); found {
		return bytes.Trim(id, `")`)
	}
	return text
}
