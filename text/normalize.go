package text

import (
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
	"golang.org/x/text/unicode/norm"

	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// setNormalization applies the properties locale, case and accent of a custom analyzer.
func (a *Analyzer) setNormalization(code, letterCase string, keepAccents bool) {
	tag := language.Make(code)
	a.lowersASCII = letterCase == "lower" && cases.Lower(tag).String("I") == "i"
	a.normalize = func(s string) string {
		switch letterCase {
		case "lower":
			s = unicode15.Apply(s, cases.Lower(tag).String)
		case "upper":
			s = unicode15.ApplyUpper(s, cases.Upper(tag).String)
		}
		if keepAccents {
			return unicode15.Apply(s, norm.NFC.String)
		}
		return removeAccents(s)
	}
}

// removeAccents removes marks in the scripts whose writers often omit them. In others, such as kana and Devanagari, a mark makes
// another word.
func removeAccents(s string) string { return unicode15.Apply(s, removeAssignedAccents) }

func removeAssignedAccents(s string) string {
	optional := false
	return norm.NFC.String(strings.Map(func(r rune) rune {
		if !unicode15.IsNonspacing(r) {
			optional = unicode.In(r, unicode.Latin, unicode.Greek, unicode.Cyrillic, unicode.Hebrew, unicode.Arabic)
		} else if optional {
			return -1
		}
		return r
	}, norm.NFD.String(s)))
}

// simplify folds a word, removes its accents and apostrophes, and turns hiragana into katakana.
func simplify(s string) string {
	var b strings.Builder
	for _, r := range removeAccents(fold(s)) {
		if spelling := basicLatin(r); spelling != "" {
			b.WriteString(spelling)
		} else if r >= 'ぁ' && r <= 'ゖ' {
			b.WriteRune(r - 'ぁ' + 'ァ')
		} else if !isApostrophe(r) {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// basicLatin returns what people type for a letter that Unicode does not decompose, or "".
func basicLatin(r rune) string {
	switch r {
	case 'ø':
		return "o"
	case 'ł':
		return "l"
	case 'đ', 'ð':
		return "d"
	case 'ħ':
		return "h"
	case 'æ':
		return "ae"
	case 'œ':
		return "oe"
	case 'þ':
		return "th"
	}
	return ""
}

func isApostrophe(r rune) bool {
	return r == '\'' || r == '’' || r == '‘' || r == 'ʼ' || r == 'ʻ' || r == '＇'
}
