package rowfile

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
)

// recordSource is a CSV input or a sheet.
type recordSource interface {
	next() (*record, error)
	isNull(text []byte) bool
}

// bodyReader returns the data rows below the header. It skips empty records, repeated headers and a horizontal rule below the
// header. Totals and notes at the end count as rows, because they cannot be distinguished from a customer named Total.
type bodyReader struct {
	source    recordSource
	names     []string
	allQuoted bool // quoted empty fields count as empty too

	rows    int
	gap     bool    // an empty record was read since the last row
	blanks  lineRun // empty lines of a table with one column, which are rows if a value follows
	pending *record // the record that follows the blanks
	empty   record
	skipped struct{ empty, headers lineRun }
	footer  lineRun // the trailing rows that resemble totals and notes
}

// lineRun counts input lines and remembers the number of the first.
type lineRun struct{ first, count int }

func (l *lineRun) add(line int) {
	if l.count++; l.count == 1 {
		l.first = line
	}
}

func (b *bodyReader) next() (*record, error) {
	for b.pending == nil {
		rec, err := b.source.next()
		if errors.Is(err, io.EOF) && b.blanks.count > 0 {
			b.skipped.empty = b.blanks
		}
		if err != nil {
			return nil, err
		}
		if rec.err != nil || !b.skip(rec) {
			b.pending, b.gap = rec, false
		}
	}
	b.rows++
	if b.blanks.count > 0 {
		b.empty.line, b.empty.lastLine, b.empty.terminated = b.blanks.first, b.blanks.first, true
		b.empty.fields = append(b.empty.fields[:0], field{null: b.source.isNull(nil)})
		b.blanks = lineRun{b.blanks.first + 1, b.blanks.count - 1}
		return &b.empty, nil
	}
	rec := b.pending
	b.pending = nil
	return rec, nil
}

// skip reports whether a record is not a row, or not yet known to be one.
func (b *bodyReader) skip(rec *record) bool {
	if len(b.names) == 1 {
		if len(rec.fields) > 1 || len(rec.fields[0].text) > 0 || rec.fields[0].quoted {
			return false
		}
		b.blanks.add(rec.line)
		return true
	}
	first := slices.IndexFunc(rec.fields, func(f field) bool { return len(trimBlanks(f.text)) > 0 || f.quoted && !b.allQuoted })
	switch {
	case first < 0:
		if b.gap = true; len(rec.fields) > 1 {
			b.skipped.empty.add(rec.line)
		}
		return true
	case b.rows == 0 && isHorizontalRule(rec.fields):
		b.skipped.empty.add(rec.line)
		return true
	case b.repeatsHeader(rec.fields):
		b.skipped.headers.add(rec.line)
		return true
	}
	switch {
	case len(rec.fields) < len(b.names): // it is a bad row, which has its own message
	case b.rows > 0 && (isTotal(rec.fields[first:]) || isLabeledNote(rec.fields) || (b.gap || b.footer.count > 0) && isNote(rec.fields)):
		b.footer.add(rec.line)
	default:
		b.footer = lineRun{}
	}
	return false
}

func isEmptyField(f field) bool { return len(trimBlanks(f.text)) == 0 }

// isHorizontalRule recognizes the dashes that Markdown and SQL shells put below a header.
func isHorizontalRule(fields []field) bool {
	dashes := 0
	for _, f := range fields {
		if text := trimBlanks(f.text); f.quoted || len(text) == 1 || len(bytes.Trim(text, "-:")) > 0 {
			return false
		} else if len(text) > 1 {
			dashes++
		}
	}
	return dashes > 1
}

// repeatsHeader recognizes the header of a second file that was appended, with or without its byte order mark.
func (b *bodyReader) repeatsHeader(fields []field) bool {
	if len(fields) != len(b.names) {
		return false
	}
	matches := 0
	for i, f := range fields {
		if b.names[i] == "" {
			continue
		}
		if string(trimBlanks(bytes.TrimPrefix(f.text, []byte("\ufeff")))) != b.names[i] {
			return false
		}
		if f.quoted && !b.allQuoted && !bytes.ContainsAny(f.text, commonDelimiters+`"`) { // the quotes mark it as a value
			return false
		}
		matches++
	}
	return matches > 1
}

// isTotal reports whether fields are a word like Total, followed only by numbers and empty fields.
func isTotal(fields []field) bool {
	if label, _, _ := bytes.Cut(trimBlanks(fields[0].text), []byte(":")); !isTotalLabel(label) {
		return false
	}
	numbers := 0
	for _, f := range fields[1:] {
		if text := trimBlanks(f.text); len(text) > 0 {
			if kind := classify(text); !numberKinds.has(kind) && kind != decoratedNumber { // decorated: with a currency or a unit
				return false
			}
			numbers++
		}
	}
	return numbers > 0
}

func isTotalLabel(label []byte) bool {
	return len(label) >= 3 && len(label) <= 14 && !isDigit(label[0]) && slices.ContainsFunc(totalLabels, func(word string) bool {
		return len(word) == len(label) && strings.EqualFold(word, string(label))
	})
}

var totalLabels = []string{"total", "totals", "grand total", "sum", "summe", "gesamt", "gesamtsumme", "gesamtergebnis", "insgesamt",
	"totale", "totaal", "somme", "suma", "summa", "razem", "итого", "合计", "合計"}

// isNote recognizes a sentence in the first column of a record that has nothing else.
func isNote(fields []field) bool {
	text := trimBlanks(fields[0].text)
	return bytes.ContainsAny(text, " :") && classify(text) == otherText &&
		!slices.ContainsFunc(fields[1:], func(f field) bool { return !isEmptyField(f) })
}

// isLabeledNote recognizes a note that stands out without an empty line above it, as "Source: census" or "Total 2 rows".
func isLabeledNote(fields []field) bool {
	if !isEmptyField(fields[len(fields)-1]) || !isNote(fields) {
		return false
	}
	text := trimBlanks(fields[0].text)
	return bytes.Contains(text, []byte(": ")) || isTotalLabel(text[:bytes.IndexAny(text, " :")])
}
