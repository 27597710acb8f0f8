package rowfile

import (
	"strconv"
	"unicode"
	"unicode/utf8"
)

// valueKind is what the text of one field looks like. In the names, a group is three digits after a thousands separator.
type valueKind uint8

const (
	integer         valueKind = iota // 12
	signedInteger                    // -12, 12E4
	pointDecimal                     // 1.5
	pointOrGroup                     // 1.234
	pointGrouped                     // 1,234.5
	commaGroups                      // 1,234,567
	commaDecimal                     // 1,5
	commaOrGroup                     // 1,234
	commaGrouped                     // 1.234,5
	pointGroups                      // 1.234.567
	spaceGroups                      // 1 234
	digitCode                        // 01067, 10001-1234
	booleanLiteral                   // true
	decoratedNumber                  // $80, 12 %, (0.25)
	localDate                        // 31.01.2024, 31 Jan 2024
	quotedNumber                     // "12" in a file that quotes to say that a value is text
	otherText                        // any other text
)

// kindSet is a set of value kinds.
type kindSet uint32

func (s kindSet) has(kind valueKind) bool { return s&(1<<kind) != 0 }

const (
	numberKinds     kindSet = 1<<digitCode - 1                                                  // all kinds before digitCode
	jsonNumberKinds kindSet = 1<<integer | 1<<signedInteger | 1<<pointDecimal | 1<<pointOrGroup // valid JSON numbers
	hasDecimalPoint kindSet = 1<<pointDecimal | 1<<pointGrouped
	hasDecimalComma kindSet = 1<<commaDecimal | 1<<commaGrouped
	needsPoint              = hasDecimalPoint | 1<<commaGroups                 // numbers only if the decimal sign is a point
	needsComma              = hasDecimalComma | 1<<pointGroups                 // numbers only if the decimal sign is a comma
	ambiguousKinds  kindSet = 1<<pointOrGroup | 1<<commaOrGroup                // the value depends on the decimal sign
	groupsOfThree   kindSet = 1<<commaGroups | 1<<pointGroups | 1<<spaceGroups // may also be addresses, lists or phone numbers
)

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func skipDigits[T string | []byte](text T, at int) int {
	for at < len(text) && isDigit(text[at]) {
		at++
	}
	return at
}

// classify returns the kind of a trimmed text that is not empty.
func classify(text []byte) valueKind {
	if c := text[0] | 0x20; c >= 'a' && c <= 'z' {
		if booleanJSON(text) != "" {
			return booleanLiteral
		}
		if len(text) >= 10 && len(text) <= 30 && isDigit(text[len(text)-1]) && isMonthFirstDate(text) {
			return localDate
		}
		return otherText
	}
	if skipDigits(text, 0) == len(text) {
		if len(text) > 1 && text[0] == '0' || len(text) >= 300 && !isNumber(text) {
			return digitCode
		}
		return integer
	}
	if isNumber(text) {
		first := 0
		if text[0] == '-' {
			first++
		}
		switch point := skipDigits(text, first); {
		case point == len(text) || text[point] != '.':
			return signedInteger
		case point-first <= 3 && text[first] != '0' && len(text) == point+4 && skipDigits(text, point+1) == len(text):
			return pointOrGroup
		}
		return pointDecimal
	}
	return classifyLocalized(text)
}

// classifyLocalized returns the kind of a text that does not begin with a letter and is not a JSON number.
func classifyLocalized(text []byte) valueKind {
	var buf [64]byte
	_, point := appendLocalNumber(buf[:0], text, '.')
	_, comma := appendLocalNumber(buf[:0], text, ',')
	switch {
	case point.valid && comma.valid && comma.fraction:
		return commaOrGroup
	case point.valid && comma.valid:
		return spaceGroups
	case point.valid && point.fraction:
		return pointGrouped
	case point.valid:
		return commaGroups
	case comma.valid && !comma.fraction:
		return pointGroups
	case comma.valid && comma.grouped:
		return commaGrouped
	case comma.valid:
		return commaDecimal
	case len(text) == 10 && skipDigits(text, 0) == 5 && text[5] == '-' && skipDigits(text, 6) == 10: // ZIP+4
		return digitCode
	case isLocalDate(text):
		return localDate
	case isDecorated(text):
		return decoratedNumber
	}
	return otherText
}

// IsNumber reports whether the text is a number by the grammar of JSON and
// within the range of a double.
func IsNumber(text string) bool { return isNumber(text) }

func isNumber[T string | []byte](text T) bool {
	from := 0
	if len(text) > 0 && text[0] == '-' {
		from++
	}
	at := skipDigits(text, from)
	if at == from || text[from] == '0' && at > from+1 || len(text) > 1000 {
		return false
	}
	if at+1 < len(text) && text[at] == '.' && isDigit(text[at+1]) {
		at = skipDigits(text, at+1)
	}
	if at == len(text) && at < 300 { // too short to overflow a double, which ends near 1e308
		return true
	}
	if at < len(text) && (text[at]|0x20 != 'e' || !isDigit(text[len(text)-1])) {
		return false
	}
	for at++; at < len(text); at++ {
		if !isDigit(text[at]) && text[at] != '+' && text[at] != '-' {
			return false
		}
	}
	_, err := strconv.ParseFloat(string(text), 64)
	return err == nil
}

// numberForm is how a number is written.
type numberForm struct{ valid, grouped, fraction bool }

// appendLocalNumber appends the JSON of a number that has the given decimal sign, and perhaps separators between thousands.
func appendLocalNumber(out, text []byte, decimal byte) ([]byte, numberForm) {
	var form numberForm
	start, from := len(out), 0
	if len(text) > 0 && text[0] == '-' {
		from++
	}
	at := skipDigits(text, from)
	if at == from || len(text) > 1000 {
		return out, form
	}
	out = append(out, text[:at]...)
	if separator := groupSeparator(text[at:], decimal); separator != "" && at-from <= 3 && text[from] != '0' {
		for groupSeparator(text[at:], decimal) == separator && skipDigits(text, at+len(separator)) == at+len(separator)+3 {
			at += len(separator) + 3
			out, form.grouped = append(out, text[at-3:at]...), true
		}
	}
	if form.fraction = at < len(text) && text[at] == decimal; form.fraction {
		out, at = append(out, '.'), at+1
	}
	if end := skipDigits(text, at); end < len(text) && (text[end]|0x20 != 'e' || form.grouped) {
		return out[:start], numberForm{}
	}
	if out = append(out, text[at:]...); !isNumber(out[start:]) {
		return out[:start], numberForm{}
	}
	form.valid = true
	return out, form
}

// groupSeparator returns the separator between thousands with which a text begins, if there is one.
func groupSeparator(text []byte, decimal byte) string {
	if len(text) > 3 && text[0] != decimal {
		for _, separator := range [...]string{".", ",", " ", "'", "\u00a0", "\u202f", "’"} {
			if text[0] == separator[0] && string(text[:len(separator)]) == separator {
				return separator
			}
		}
	}
	return ""
}

const booleanSpellings = "booleans are true, True, TRUE, false, False and FALSE"

// booleanJSON returns the JSON for the common spellings of true and false, and ""
// for other texts.
func booleanJSON(text []byte) string {
	switch string(text) {
	case "true", "True", "TRUE":
		return "true"
	case "false", "False", "FALSE":
		return "false"
	}
	return ""
}

// isDecorated reports whether text is a number with a currency, a unit, or a sign that JSON does not allow.
func isDecorated(text []byte) bool {
	digits, marks := false, false
	for at := 0; at < len(text) && len(text) <= 40; {
		r, size := utf8.DecodeRune(text[at:])
		last := at+size == len(text)
		switch {
		case r < utf8.RuneSelf && isDigit(byte(r)):
			digits = true
		case r == '.' || r == ',' || r == ' ' || r == '\u00a0' || r == '-' && (!digits || last):
			marks = marks || r == '-' || at == 0
		case r == '%' || r == '−' || r == '(' && at == 0 || r == ')' && last || unicode.Is(unicode.Sc, r):
			marks = true
		case r >= '０' && r <= '９':
			digits, marks = true, true
		default:
			return digits && knownUnits[string(text[at:])]
		}
		if at += size; last {
			return digits && marks
		}
	}
	return false
}

var knownUnits = map[string]bool{"kg": true, "g": true, "mg": true, "t": true, "lb": true, "km": true, "m": true, "cm": true, "mm": true, "m²": true,
	"l": true, "ml": true, "h": true, "min": true, "s": true, "ms": true, "°C": true, "°F": true, "kW": true, "kWh": true, "MB": true, "GB": true,
	"EUR": true, "USD": true, "GBP": true, "CHF": true}
