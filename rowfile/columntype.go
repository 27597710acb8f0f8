package rowfile

import (
	"fmt"
	"slices"
)

// Types of a CSV column.
const (
	Text    = "text"
	Number  = "number"
	Boolean = "boolean"
	// DecimalComma is a number like 1.234,50.
	DecimalComma = "decimal-comma"
	// Date is a date in the DateFormat of the options. It becomes ISO 8601 text.
	Date = "date"
	// Mixed is the absence of a type: an unquoted field that is a number becomes one, and every other field is text.
	Mixed = "mixed"
)

// columnType specifies how the fields of a column become values.
type columnType struct {
	name string
	// strict rejects a row whose field does not fit the type, and reads an empty field as null. Without it, such fields are read as text.
	strict bool
	// decimal is the decimal sign of numbers that may have thousands separators.
	// If it is 0, numbers follow the JSON grammar.
	decimal byte
	// quoting says which quoted fields can still be numbers: none, those that need quotes because they contain the delimiter, or
	// all. A strict type ignores it.
	quoting quoteLevel
}

// checkTypes refuses a declared type that is unknown or names no column.
func checkTypes(o Options, names []string) error {
	for name, kind := range o.Types {
		switch {
		case !slices.Contains([]string{Text, Number, Boolean, DecimalComma, Date, Mixed}, kind):
			return fmt.Errorf("type %q of column %q: want text, number, boolean, decimal-comma, date or mixed", kind, name)
		case !slices.Contains(names, name):
			return fmt.Errorf("there is no column %q for the type %s", name, kind)
		case kind == Date && o.DateFormat == "":
			return fmt.Errorf("the type date of column %q needs --date-format, as DD.MM.YYYY", name)
		}
	}
	return nil
}

// appendValue appends a field that is not null.
func (s *csvSource) appendValue(out []byte, c *column, f field) ([]byte, error) {
	text := trimBlanks(f.text)
	switch t := c.kind; {
	case t.name == Text:
		return appendString(out, f.text), nil
	case len(text) == 0 && t.strict:
		return append(out, "null"...), nil
	case len(text) == 0:
		return appendString(out, f.text), nil
	case t.name == Date:
		if date, ok := s.tally.dates.appendISO(out, text); ok {
			return date, nil
		}
		return nil, s.tally.dates.formatError(c.name, text)
	case t.name == Boolean:
		if truth := booleanJSON(text); truth != "" {
			return append(out, truth...), nil
		}
	case t.name == Mixed && len(text) < len(f.text), !t.strict && quotingOf(f, s.tally.delimiter) > t.quoting: // padding or quotes mark the field as text
	case t.decimal == 0:
		if isNumber(text) {
			return append(out, text...), nil
		}
	default:
		if number, form := appendLocalNumber(out, text, t.decimal); form.valid {
			return number, nil
		}
	}
	if c.kind.strict {
		return nil, c.typeError(text)
	}
	return appendString(out, f.text), nil
}

func (c *column) typeError(text []byte) error {
	what, advice := "a "+c.kind.name, fmt.Sprintf("--types '%s=text' takes the column as text", c.name)
	if c.kind.name == Boolean {
		advice += "; " + booleanSpellings
	} else if c.kind.decimal == ',' {
		what = "a number with a decimal comma"
	} else if kind := classify(text); c.kind.name == Number && (needsComma | 1<<commaOrGroup).has(kind) {
		advice = fmt.Sprintf("--types '%s=decimal-comma' takes the column as numbers with a decimal comma", c.name)
		if kind == commaOrGroup { // as in 1,234, where the comma is ambiguous
			advice += ", and --decimal point reads commas as thousands separators"
		}
	}
	return fmt.Errorf("field %q: %.80q is not %s; %s", c.name, text, what, advice)
}
