package cities

import (
	"strings"
	"unicode"

	"github.com/selvedge-db/selvedge/text"
)

// Fold normalises a name for comparison: lower case, no accents, and one space for each run
// of other characters. Dots are dropped, so D.C. equals DC.
func Fold(name string) string {
	name = letters.Replace(text.Plain(name))
	words := strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	if len(words) > 1 && words[0] == "saint" {
		words[0] = "st"
	}
	return strings.Join(words, " ")
}

// letters replaces the letters that Unicode does not decompose, and removes punctuation within words.
var letters = strings.NewReplacer("ø", "o", "ł", "l", "đ", "d", "æ", "ae", "œ", "oe", "þ", "th", "ð", "d", ".", "", "'", "", "’", "", "ʻ", "", "‘", "")

// withoutUmlauts undoes the ASCII spelling of umlauts, as in Muenchen for München.
func withoutUmlauts(name string) string { return umlauts.Replace(name) }

var umlauts = strings.NewReplacer("ae", "a", "oe", "o", "ue", "u")
