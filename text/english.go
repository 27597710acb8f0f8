package text

import (
	"math/bits"
	"strings"
)

// maxEnglishBytes lets the vowels of a word fit into a mask.
const maxEnglishBytes = 60

// englishWord is a word during the steps of the Porter2 algorithm. A suffix is in a region if it starts at or behind r1 or r2.
type englishWord struct {
	letters []byte
	r1, r2  int
}

// stemEnglish stems a word of lower-case ASCII without apostrophes, in place. It gives the results of the Snowball library, which takes
// all other words, but costs less than finding them in a cache.
func stemEnglish(letters []byte) []byte {
	if len(letters) < 3 {
		return letters
	}
	if stem := irregularStem(letters); stem != "" {
		return append(letters[:0], stem...)
	}
	w, vowels := englishWord{letters: letters}, vowelMask(letters)
	syllableEnds := vowels << 1 &^ vowels
	switch w.r1 = bits.TrailingZeros64(syllableEnds) + 1; {
	case w.startsWith("gener"), w.startsWith("arsen"):
		w.r1 = 5
	case w.startsWith("commun"):
		w.r1 = 6
	}
	w.r2 = bits.TrailingZeros64(syllableEnds>>w.r1<<w.r1) + 1
	if last := w.last(); (last == 's' || last == 'd' || last == 'g' || last == 'y') && !w.removeInflection(bits.TrailingZeros64(vowels)) {
		return w.letters
	}
	if len(w.letters) > w.r1 {
		w.shortenDoubleSuffix()
		w.shortenSuffix()
		w.removeSuffix()
		n := len(w.letters) - 1
		if w.last() == 'e' && (n >= w.r2 || n >= w.r1 && !endsInShortSyllable(w.letters[:n])) || n >= w.r2 && w.endsIn("ll") {
			w.letters = w.letters[:n]
		}
	}
	return w.letters
}

func irregularStem(letters []byte) string {
	if last := letters[len(letters)-1]; len(letters) > 6 || last != 's' && last != 'y' && last != 'g' && letters[0] != 'h' {
		return ""
	}
	switch string(letters) {
	case "sky", "news", "howe", "atlas", "cosmos", "bias", "andes":
		return string(letters)
	case "skis", "idly", "gently", "singly":
		return string(letters[:len(letters)-1])
	case "ugly", "early", "only":
		return string(letters[:len(letters)-1]) + "i"
	case "dying", "lying", "tying":
		return string(letters[:1]) + "ie"
	case "skies":
		return "sky"
	}
	return ""
}

// vowelMask has a bit for each vowel. A y is one if it follows a consonant.
func vowelMask(letters []byte) (mask uint64) {
	const aeiou uint64 = 1 | 1<<('e'-'a') | 1<<('i'-'a') | 1<<('o'-'a') | 1<<('u'-'a')
	vowel := uint64(1)
	for i, c := range letters {
		vowel = (aeiou | (vowel^1)<<('y'-'a')) >> (c - 'a') & 1
		mask |= vowel << (i & 63)
	}
	return mask
}

func endsInShortSyllable(letters []byte) bool {
	n, vowels := len(letters), vowelMask(letters)
	return n == 2 && vowels == 0b01 || n > 2 && vowels>>(n-3) == 0b010 && letters[n-1]-'w' > 'y'-'w'
}

func (w *englishWord) last() byte { return w.letters[len(w.letters)-1] }

func (w *englishWord) startsWith(s string) bool {
	return len(w.letters) >= len(s) && string(w.letters[:len(s)]) == s
}

func (w *englishWord) endsIn(s string) bool {
	return len(w.letters) >= len(s) && string(w.letters[len(w.letters)-len(s):]) == s
}

// replace reports whether the word has a suffix, and replaces it if it is in the region.
func (w *englishWord) replace(region int, suffix, with string) bool {
	at := len(w.letters) - len(suffix)
	if at < 0 || string(w.letters[at:]) != suffix {
		return false
	}
	if at >= region {
		w.letters = append(w.letters[:at], with...)
	}
	return true
}

// removeInflection is step 1. It returns false for a word that the other steps leave alone.
func (w *englishWord) removeInflection(firstVowel int) bool {
	switch n := len(w.letters); {
	case w.endsIn("ies"), w.endsIn("ied"):
		w.letters = w.letters[:max(n-2, min(n-1, 3))]
	case w.replace(0, "sses", "ss"), w.endsIn("ss"), w.endsIn("us"):
	default:
		w.replace(firstVowel+2, "s", "")
	}
	switch string(w.letters) {
	case "inning", "outing", "canning", "herring", "earring", "proceed", "exceed", "succeed":
		return false
	}
	if before, r := len(w.letters), firstVowel+1; !w.replace(w.r1, "eed", "ee") && !w.replace(w.r1, "eedly", "ee") &&
		(w.replace(r, "ed", "") || w.replace(r, "ing", "") || w.replace(r, "edly", "") || w.replace(r, "ingly", "")) && len(w.letters) < before {
		switch n := len(w.letters); {
		case n > 1 && w.last() == w.letters[n-2] && strings.IndexByte("bdfgmnprt", w.last()) >= 0:
			w.letters = w.letters[:n-1]
		case w.endsIn("at"), w.endsIn("bl"), w.endsIn("iz"), n == w.r1 && endsInShortSyllable(w.letters):
			w.letters = append(w.letters, 'e')
		}
	}
	if n := len(w.letters); n > 2 && w.last() == 'y' && vowelMask(w.letters)>>(n-1) == 1 {
		w.letters[n-1] = 'i'
	}
	return true
}

// shortenDoubleSuffix is step 2. In each step only the longest suffix counts, so longer ones come first.
func (w *englishWord) shortenDoubleSuffix() bool {
	switch r, n := w.r1, len(w.letters); w.last() {
	case 'i':
		return w.replace(r, "enci", "ence") || w.replace(r, "anci", "ance") || w.replace(r, "abli", "able") || w.replace(r, "bli", "ble") ||
			w.replace(r, "entli", "ent") || w.replace(r, "aliti", "al") || w.replace(r, "alli", "al") || w.replace(r, "ousli", "ous") ||
			w.replace(r, "iviti", "ive") || w.replace(r, "biliti", "ble") || w.replace(r-1, "logi", "log") || w.replace(r, "fulli", "ful") ||
			w.replace(r, "lessli", "less") || strings.IndexByte("cdeghkmnrt", w.letters[n-3]) >= 0 && w.replace(r, "li", "")
	case 'l':
		return w.replace(r, "ational", "ate") || w.replace(r, "tional", "tion")
	case 'm':
		return w.replace(r, "alism", "al")
	case 'n':
		return w.replace(r, "ization", "ize") || w.replace(r, "ation", "ate")
	case 'r':
		return w.replace(r, "izer", "ize") || w.replace(r, "ator", "ate")
	case 's':
		return w.replace(r, "fulness", "ful") || w.replace(r, "ousness", "ous") || w.replace(r, "iveness", "ive")
	}
	return false
}

// shortenSuffix is step 3.
func (w *englishWord) shortenSuffix() bool {
	r := w.r1
	return w.replace(r, "ational", "ate") || w.replace(r, "tional", "tion") || w.replace(r, "alize", "al") || w.replace(r, "icate", "ic") ||
		w.replace(r, "iciti", "ic") || w.replace(r, "ical", "ic") || w.replace(r, "ful", "") || w.replace(r, "ness", "") || w.replace(w.r2, "ative", "")
}

// removeSuffix is step 4.
func (w *englishWord) removeSuffix() bool {
	r := w.r2
	if len(w.letters) <= r {
		return false
	}
	switch w.last() {
	case 'e':
		return w.replace(r, "ance", "") || w.replace(r, "ence", "") || w.replace(r, "able", "") || w.replace(r, "ible", "") ||
			w.replace(r, "ate", "") || w.replace(r, "ive", "") || w.replace(r, "ize", "")
	case 't':
		return w.replace(r, "ant", "") || w.replace(r, "ement", "") || w.replace(r, "ment", "") || w.replace(r, "ent", "")
	}
	return w.replace(r, "al", "") || w.replace(r, "er", "") || w.replace(r, "ic", "") || w.replace(r, "ism", "") || w.replace(r, "iti", "") ||
		w.replace(r, "ous", "") || w.replace(r-1, "sion", "s") || w.replace(r-1, "tion", "t")
}
