// Package unicode15 classifies and quotes text as Unicode 15.0 does, whichever version Go has.
//
// The terms of text indexes and some identifiers are stored, and must come out the same in every release. Go's tables grow, which turns a
// character that separated words into a letter, and one that %q escaped into one that it prints. Here later characters stay unassigned.
package unicode15

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

var assigned = rangetable.Assigned("15.0.0")

// isLater reports whether Unicode 15.0 leaves a code point unassigned.
func isLater(r rune) bool {
	const firstGap = 0x0378
	return r >= firstGap && !unicode.Is(assigned, r)
}

// In is unicode.In.
func In(r rune, tables ...*unicode.RangeTable) bool { return unicode.In(r, tables...) && !isLater(r) }

// IsLetter is unicode.IsLetter.
func IsLetter(r rune) bool { return unicode.IsLetter(r) && !isLater(r) }

// IsNumber is unicode.IsNumber.
func IsNumber(r rune) bool { return unicode.IsNumber(r) && !isLater(r) }

// IsDigit is unicode.IsDigit.
func IsDigit(r rune) bool { return unicode.IsDigit(r) && !isLater(r) }

// LaterLetter finds the first letter or number of a text that a later version of Unicode has added, as far as Go knows them.
func LaterLetter(s string) (_ rune, found bool) {
	for _, r := range s {
		if isLater(r) && (unicode.IsLetter(r) || unicode.IsNumber(r)) {
			return r, true
		}
	}
	return 0, false
}

// IsNonspacing reports whether a character is in the category Mn.
func IsNonspacing(r rune) bool {
	const ahomMedialRa = 0x1171E // a spacing mark since Unicode 16
	return In(r, unicode.Mn) || r == ahomMedialRa
}

// Apply runs a normalization or a case mapping on the stretches between later characters, and leaves those as they are.
func Apply(s string, transform func(string) string) string {
	return applyBetween(s, isLater, transform)
}

// ApplyUpper is Apply for a mapping to upper case. It also leaves the letters whose capitals are later characters.
func ApplyUpper(s string, transform func(string) string) string {
	return applyBetween(s, func(r rune) bool { return isLater(r) || strings.ContainsRune("ƛɤꟓꟕ", r) }, transform)
}

func applyBetween(s string, isKept func(rune) bool, transform func(string) string) string {
	var done strings.Builder
	for at := strings.IndexFunc(s, isKept); at >= 0; at = strings.IndexFunc(s, isKept) {
		_, size := utf8.DecodeRuneInString(s[at:])
		done.WriteString(transform(s[:at]))
		done.WriteString(s[at : at+size])
		s = s[at+size:]
	}
	return done.String() + transform(s)
}

// Quote is strconv.Quote, for a text that is stored or hashed.
func Quote(s string) string { return escapeLater(strconv.Quote(s)) }

// Sprintf is fmt.Sprintf with the verb %q of Quote, for a text that is stored or hashed.
func Sprintf(format string, args ...any) string {
	if text := fmt.Sprintf(format, args...); !strings.ContainsFunc(text, isLater) {
		return text
	}
	wrapped := make([]any, len(args))
	for i, arg := range args {
		wrapped[i] = quotable{arg}
	}
	return fmt.Sprintf(format, wrapped...)
}

// quotable changes what the verb %q makes of a value.
type quotable struct{ value any }

func (q quotable) Format(f fmt.State, verb rune) {
	text := fmt.Sprintf(fmt.FormatString(f, verb), q.value)
	if verb == 'q' {
		text = escapeLater(text)
	}
	fmt.Fprint(f, text)
}

func escapeLater(quoted string) string {
	if !strings.ContainsFunc(quoted, isLater) {
		return quoted
	}
	var out strings.Builder
	for _, r := range quoted {
		if isLater(r) {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
