package search

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/text"
)

// wordSigns make another word of the one that they follow, as in C++, C# and A+.
const (
	wordSigns = "+#"
	maxSigns  = 3
)

// signsAfter returns the signs that end the word before an offset. Between two words, as in salt+pepper, they are only separators.
func signsAfter(s string, end int) string {
	rest := strings.TrimLeft(s[end:], wordSigns)
	signs := s[end : len(s)-len(rest)]
	next, _ := utf8.DecodeRuneInString(rest)
	if len(signs) > maxSigns || len(signs) == 1 && (unicode.IsLetter(next) || unicode.IsNumber(next)) {
		return ""
	}
	return signs
}

// eachSignedWord visits the words of a text that end in signs, with those.
func eachSignedWord(s string, visit func(text.Token)) {
	if !strings.ContainsAny(s, wordSigns) {
		return
	}
	general, _ := text.Builtin(text.General)
	general.EachToken(s, func(token text.Token) {
		if signs := signsAfter(s, token.End); signs != "" {
			visit(text.Token{Term: token.Term + signs, Start: token.Start, End: token.End + len(signs)})
		}
	})
}
