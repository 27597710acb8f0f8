package text

import "unicode/utf8"

// MaxWord is the length of the longest word of a fulltext index, in code points: what is longer is cut there.
const MaxWord = 40

// DefaultMinLength is the length of the shortest word that a fulltext index keeps when nothing else is said.
const DefaultMinLength = 2

// indexed is the form of a word in the index.
func indexed(word string) string {
	return firstRunes(fold(word), MaxWord)
}

// class of an ASCII character, as the standard parts words.
type class uint8

const (
	other  class = iota
	letter       // of words
	digit
	joiner     // the low line, part of words and numbers
	betweenAny // joins two letters, or two digits
	betweenLetters
	betweenDigits
)

func classOf(c byte) class {
	switch {
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z':
		return letter
	case c >= '0' && c <= '9':
		return digit
	}
	switch c {
	case '_':
		return joiner
	case '.', '\'':
		return betweenAny
	case ':':
		return betweenLetters
	case ',', ';':
		return betweenDigits
	}
	return other
}

// eachASCII gives the words of a text of ASCII characters, as the general rules would, faster.
func eachASCII(s string, visit func(word string)) {
	for i := 0; i < len(s); {
		start := i
		for i < len(s) && (s[i]|0x20)-'a' < 26 {
			i++
		}
		named := i > start
		for i < len(s) && s[i] != ' ' {
			c := classOf(s[i])
			if c == letter || c == digit || c == joiner {
				named = named || c != joiner
				i++
				continue
			}
			if i == start || i+1 == len(s) || !joins(classOf(s[i-1]), c, classOf(s[i+1])) {
				break
			}
			i++
		}
		if named {
			visit(s[start:i])
		}
		i++ // the character that ends a word begins none
	}
}

func joins(before, between, after class) bool {
	if before != after || between < betweenAny {
		return false
	}
	return before == letter && between != betweenDigits || before == digit && between != betweenLetters
}

func quoted(s string) string {
	const most = 40
	if utf8.RuneCountInString(s) > most {
		s = string([]rune(s)[:most]) + "…"
	}
	return "\"" + s + "\""
}
