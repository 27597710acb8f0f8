package text

import (
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"

	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// Upper returns a text in upper case, by Unicode's language-independent rules: ß becomes SS.
func Upper(s string) string {
	if ascii(s) {
		return strings.ToUpper(s)
	}
	return cases.Upper(language.Und).String(s)
}

// Lower returns a text in lower case, by Unicode's language-independent rules: Σ becomes ς at the end of a word.
func Lower(s string) string {
	if ascii(s) {
		return strings.ToLower(s)
	}
	return cases.Lower(language.Und).String(s)
}

// Plain returns a text without capitals and accents, the form in which language analyzers compare words.
func Plain(s string) string { return plain(fold(s)) }

// fold returns the form in which words are compared, so that spellings of one word are equal: full case folding (ß is ss,
// ς is σ), compatibility forms (the ligature ﬁ is fi), i for the Turkish I, ı and İ, and no invisible characters. Accents
// stay. Folding a folded text changes nothing.
func fold(s string) string {
	if ascii(s) {
		return strings.ToLower(s)
	}
	return unicode15.Apply(s, foldAssigned)
}

func foldAssigned(s string) string {
	s = cases.Fold().String(norm.NFKD.String(s))
	s = strings.Map(func(r rune) rune {
		switch {
		case r == 'ı':
			return 'i'
		case unicode.In(r, unicode.Cf, unicode.Variation_Selector) || r == combiningJoiner:
			return -1
		}
		return r
	}, s)
	return norm.NFKC.String(strings.ReplaceAll(s, "i\u0307", "i"))
}

// combiningJoiner is invisible, though Unicode counts it among the marks.
const combiningJoiner = '\u034F'
