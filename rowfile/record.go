package rowfile

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/rowfile/xlsx"
)

// maxFields bounds the memory that one record of CSV takes.
const maxFields = 1 << 16

// field is one field of a record, without its quotes and escapes.
type field struct {
	text   []byte
	quoted bool
	null   bool // the text equals Options.Null
}

// record is one record of CSV. It is valid until the next one is read.
type record struct {
	line, lastLine int
	fields         []field
	err            error       // why the fields cannot be used
	nonASCII       bool        // the record has a byte outside ASCII
	terminated     bool        // a line end follows; the last record of a sample may be cut
	cells          []xlsx.Cell // for a row of a sheet, the cells that the fields come from
}

// dialect is the syntax of a CSV input.
type dialect struct {
	delimiter, escape byte
	null              *string
	padded            bool // blanks around fields are layout, not content
	// width is the number of columns, set only if lines do not end with a bare CR. isEmbeddedCR needs it to decide whether a CR is part of a field.
	width int
}

// recordReader splits CSV into records.
type recordReader struct {
	in *window
	dialect
	charset *charset // nil leaves the bytes as they are

	special   [256]bool // the bytes that end a run of unquoted text
	record    record
	scratch   []byte // texts that differ from their bytes in the input
	multiline bool   // the record may have line ends inside
	openQuote int    // position of a quote that is never closed, else -1
}

func newRecordReader(in *window, d dialect, c *charset) *recordReader {
	r := &recordReader{in: in, dialect: d, charset: c}
	r.special[d.escape] = d.escape != 0
	r.special[d.delimiter], r.special['\r'], r.special['\n'] = true, true, true
	return r
}

// syntaxError is an error after which the rest of the input cannot be parsed.
type syntaxError struct{ error }

// next reads a record. After a malformed record, reading resumes at the next line.
func (r *recordReader) next() (*record, error) {
	for {
		text := r.in.rest()
		if len(text) > 0 {
			if size := r.parse(text, r.in.reachedEOF()); size >= 0 {
				return r.finish(text[:size])
			}
		}
		if len(text) > MaxRow {
			r.in.advance(len(text) - 1)
			r.record.fields, r.record.err, r.record.lastLine = nil, tooLongError(), r.in.line
			_, _, err := r.in.nextLine()
			return &r.record, err
		}
		if err := r.in.fill(); err != nil {
			return nil, err
		}
	}
}

// finish consumes the text of the record and converts its fields to UTF-8.
func (r *recordReader) finish(text []byte) (*record, error) {
	rec := &r.record
	if r.multiline {
		r.in.advance(len(text))
	} else if r.in.pos += len(text); rec.terminated {
		r.in.line++
	}
	if rec.lastLine = r.in.line; text[len(text)-1] == '\n' || text[len(text)-1] == '\r' {
		rec.lastLine--
	}
	if r.openQuote >= 0 {
		return nil, syntaxError{fmt.Errorf("line %d: a quote opens here and is never closed, so lines %d to %d could not be read",
			rec.line+countLines(text[:r.openQuote]), rec.line, rec.lastLine)}
	}
	if len(text) > MaxRow {
		rec.err = tooLongError()
	}
	if rec.nonASCII = !isASCII(text); !rec.nonASCII || r.charset == nil || rec.err != nil {
		return rec, nil
	}
	fromWindows1252, err := r.charset.isWindows1252(text, rec.line)
	if err != nil {
		rec.err = encodingError{err}
	}
	for i := 0; fromWindows1252 && i < len(rec.fields); i++ {
		f, from := &rec.fields[i], len(r.scratch)
		r.scratch = appendWindows1252(r.scratch, f.text)
		f.text = r.scratch[from:]
		f.null = f.null || !f.quoted && r.isNull(f.text)
	}
	return rec, nil
}

// encodingError means that a row was split correctly but cannot be decoded as text. The message of cause continues the words "the row".
type encodingError struct{ cause error }

func (e encodingError) Error() string { return "the row " + e.cause.Error() }

func (r *recordReader) isNull(raw []byte) bool { return r.null != nil && string(raw) == *r.null }

// parse reads the record at the beginning of a text and returns its size, or -1 if it may continue beyond the text. final means
// that the input ends with the text.
func (r *recordReader) parse(text []byte, final bool) int {
	r.record = record{line: r.in.line, fields: r.record.fields[:0]}
	r.scratch, r.multiline, r.openQuote = r.scratch[:0], false, -1
	rec := &r.record
	for at := 0; ; at++ {
		var f field
		if at = r.skipPadding(text, at); at < len(text) && text[at] == '"' {
			f, at = r.quotedField(text, at)
		} else if end := r.skipOrdinary(text, at); end < len(text) && (text[end] == r.delimiter || text[end] == '\n') && !r.padded {
			f.text, f.null, at = text[at:end], r.isNull(text[at:end]), end // the common case, without a call
		} else {
			f, at = r.unquotedField(text, at, final)
		}
		if rec.fields = append(rec.fields, f); len(rec.fields) > maxFields {
			rec.err = fmt.Errorf("the row has more than %d fields", maxFields)
		}
		if rec.err != nil {
			if end := indexLineEnd(text[at:]); end >= 0 {
				at += end
			} else {
				at = len(text)
			}
		}
		switch {
		case at == len(text) && final:
			return at
		case at == len(text):
			return -1
		case text[at] != r.delimiter:
			rec.terminated = true
			return afterLineEnd(text, at, final)
		}
	}
}

func (r *recordReader) skipPadding(text []byte, at int) int {
	for r.padded && at < len(text) && (text[at] == ' ' || text[at] == '\t') && text[at] != r.delimiter {
		at++
	}
	return at
}

// skipOrdinary returns the offset of the next delimiter, escape character or line end, or len(text).
func (r *recordReader) skipOrdinary(text []byte, from int) int {
	for i, c := range text[from:] {
		if r.special[c] {
			return from + i
		}
	}
	return len(text)
}

var errTrailingEscape = errors.New("the row ends with the escape character")

// unquotedField reads an unquoted field, up to the delimiter or the line end.
func (r *recordReader) unquotedField(text []byte, from int, final bool) (field, int) {
	at, escaped := from, false
	for {
		at = r.skipOrdinary(text, at)
		if at == len(text) || text[at] == r.delimiter || text[at] == '\n' || text[at] == '\r' && !r.isEmbeddedCR(text, at, final) {
			break
		}
		if r.multiline = true; text[at] == r.escape {
			if escaped, at = true, at+1; at == len(text) {
				r.record.err = errTrailingEscape
				break
			}
		}
		at++
	}
	raw := text[from:at]
	if r.padded && !escaped {
		raw = trimBlanks(raw)
	}
	f := field{text: raw, null: r.isNull(raw)}
	if escaped {
		f.text = r.unescape(raw, false)
	}
	return f, at
}

// isEmbeddedCR says whether a CR belongs to a field: the rest of its line completes the record and is not a record
// itself.
func (r *recordReader) isEmbeddedCR(text []byte, at int, final bool) bool {
	if r.width < 2 || at == 0 {
		return false
	}
	tail := text[at+1:]
	if end := indexLineEnd(tail); end >= 0 {
		tail = tail[:end]
	} else if !final {
		return true // the record then runs to the end of the text, and is parsed again with more
	}
	return len(tail) > 0 && len(r.record.fields)+bytes.Count(tail, []byte{r.delimiter}) < r.width
}

// quotedField reads a field that begins with a quote, up to the delimiter or the line end.
func (r *recordReader) quotedField(text []byte, quote int) (field, int) {
	escaped := false
	for at := quote + 1; at < len(text); at++ {
		if r.escape == 0 {
			next := bytes.IndexByte(text[at:], '"')
			if next < 0 {
				break
			}
			at += next
		}
		switch c := text[at]; {
		case c == r.escape && c != 0, c == '"' && at+1 < len(text) && text[at+1] == '"':
			escaped = true
			at++
		case c == '"':
			f := field{text: text[quote+1 : at], quoted: true}
			if r.multiline = r.multiline || indexLineEnd(f.text) >= 0; escaped {
				f.text = r.unescape(f.text, true)
			}
			at = r.skipPadding(text, at+1)
			if at < len(text) && text[at] != r.delimiter && text[at] != '\n' && text[at] != '\r' {
				next, _ := utf8.DecodeRune(text[at:])
				r.record.err = fmt.Errorf("text after a closing quote: %q (a quote within a quoted field is doubled)", next)
			}
			return f, at
		}
	}
	r.openQuote, r.multiline = quote, true
	return field{quoted: true}, len(text)
}

// unescape resolves the escape character and, in a quoted field, doubled quotes.
func (r *recordReader) unescape(raw []byte, quoted bool) []byte {
	from := len(r.scratch)
	for i := 0; i < len(raw); i++ {
		c := raw[i]
		if c == r.escape && c != 0 && i+1 < len(raw) {
			i++
			c = unescaped(raw[i])
		} else if c == '"' && quoted {
			i++
		}
		r.scratch = append(r.scratch, c)
	}
	return r.scratch[from:]
}

func unescaped(c byte) byte {
	switch c {
	case 'n':
		return '\n'
	case 't':
		return '\t'
	case 'r':
		return '\r'
	}
	return c
}

// trimBlanks trims spaces and tabs.
func trimBlanks(text []byte) []byte {
	for len(text) > 0 && (text[0] == ' ' || text[0] == '\t') {
		text = text[1:]
	}
	for len(text) > 0 && (text[len(text)-1] == ' ' || text[len(text)-1] == '\t') {
		text = text[:len(text)-1]
	}
	return text
}
