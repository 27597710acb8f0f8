package text

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// Unspaced reports whether a term begins in a script that puts no spaces between words.
func Unspaced(term string) bool {
	r, _ := utf8.DecodeRuneInString(term)
	return standsAlone(r)
}

// standsAlone reports whether a character is a term of its own. A phrase of such terms finds any part of a text without a dictionary.
func standsAlone(r rune) bool { return isSpaceless(r) || r == 'ｰ' }

// extends reports whether a character belongs to the one before it: a mark, or an invisible character other than a space.
func extends(r rune) bool {
	return unicode15.In(r, unicode.M, unicode.Cf) && r != '\u200b' || r == 'ﾞ' || r == 'ﾟ'
}

// emitCharacter emits the character at an offset with its marks, and returns its end.
func (t *Tokenizer) emitCharacter(s string, start int) int {
	_, size := utf8.DecodeRuneInString(s[start:])
	end := len(s) - len(strings.TrimLeftFunc(s[start+size:], extends))
	t.emitWord(s[start:end], start)
	return end
}

// splitStandard emits the words of s[at:].
func (t *Tokenizer) splitStandard(s string, at int) {
	eachWord(s[at:], func(word string) {
		start := at
		if t.offsets {
			start += max(strings.Index(s[at:], word), 0)
			at = min(start+len(word), len(s))
		}
		t.emitWord(word, start)
	})
}

func (t *Tokenizer) splitSegmented(s string) {
	for at := 0; t.visit != nil; {
		length := strings.IndexFunc(s[at:], standsAlone)
		if length < 0 {
			t.splitStandard(s, at)
			return
		}
		t.splitStandard(s[:at+length], at)
		at = t.emitCharacter(s, at+length)
	}
}

func (t *Tokenizer) splitGeneral(s string) {
	for at := 0; at < len(s) && t.visit != nil; {
		if c := s[at]; c < utf8.RuneSelf && !isAlphanumeric(c) {
			at++
			continue
		} else if c >= utf8.RuneSelf {
			r, size := utf8.DecodeRuneInString(s[at:])
			if standsAlone(r) {
				at = t.emitCharacter(s, at)
				continue
			}
			if !inWord(r) {
				at += size
				continue
			}
		}
		end, hasParts := wordEnd(s, at)
		word := s[at:end]
		if hasParts {
			t.emitParts(word, at)
			word = strings.ReplaceAll(word, ",", ".")
		}
		t.emitWord(word, at)
		at = end
	}
}

// emitParts emits the parts between a word's apostrophes, so that joe finds Joe's and hotel finds l'hôtel. It also emits both sides
// of a decimal comma, because 38,40 may be a list.
func (t *Tokenizer) emitParts(word string, start int) {
	shortest := 3
	if strings.Contains(word, ",") {
		shortest = 1
	}
	t.start, t.end = start, start+len(word)
	for part := range strings.FieldsFuncSeq(word, func(r rune) bool { return r == ',' || isApostrophe(r) }) {
		if t.convert(part); utf8.RuneCount(t.term) >= shortest {
			t.emit(t.term)
		}
	}
}

func isAlphanumeric(c byte) bool { return (c|0x20)-'a' < 26 || c-'0' < 10 }

func inWord(r rune) bool { return (unicode15.IsLetter(r) || unicode15.IsNumber(r)) && !standsAlone(r) }

// wordEnd finds the end of the word that begins at an offset. Inner apostrophes, decimal points and decimal commas belong to it.
func wordEnd(s string, at int) (end int, hasParts bool) {
	for {
		for at < len(s) && isAlphanumeric(s[at]) {
			at++
		}
		if at == len(s) || s[at] == ' ' {
			return at, hasParts
		}
		r, size := utf8.DecodeRuneInString(s[at:])
		next, _ := utf8.DecodeRuneInString(s[at+size:])
		switch {
		case r >= utf8.RuneSelf && (inWord(r) || extends(r)):
		case isApostrophe(r) && inWord(next), r == ',' && isDecimalComma(s[:at], s[at+1:]):
			hasParts = true
		case (r == '.' || r == '．') && unicode15.IsDigit(next) && inWord(next) && endsInDigit(s[:at]):
		default:
			return at, hasParts
		}
		at += size
	}
}

// isDecimalComma reports whether a comma has digits before it and one or two after it, and is not one of a series.
func isDecimalComma(before, after string) bool {
	const digits = "0123456789"
	left, right := strings.TrimRight(before, digits), strings.TrimLeft(after, digits)
	if decimals := len(after) - len(right); len(left) == len(before) || decimals == 0 || decimals > 2 {
		return false
	}
	return !(strings.HasSuffix(left, ",") && endsInDigit(left[:len(left)-1])) && !(len(right) > 1 && right[0] == ',' && right[1]-'0' < 10)
}

func endsInDigit(s string) bool {
	r, _ := utf8.DecodeLastRuneInString(s)
	return unicode15.IsDigit(r)
}
