package text

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"

	"github.com/selvedge-db/selvedge/internal/unicode15"
	"github.com/selvedge-db/selvedge/value"
)

// Content is the searchable form of a text, against which fulltext queries are matched.
type Content struct {
	words []string // sorted, each once; those that are too short are left out
	runs  []string // stretches of text in scripts that put no spaces between words, such as Chinese
	field value.Value
}

// ContentOf extracts the content of a field: a string, or the strings directly in an array or object. Other values have
// no content.
func ContentOf(v value.Value, minLength int) Content {
	c := Content{field: v}
	c.add(v.Str(), minLength)
	for _, item := range v.Items() {
		c.add(item.Str(), minLength)
	}
	for _, m := range v.Members() {
		c.add(m.Value.Str(), minLength)
	}
	slices.Sort(c.words)
	c.words = slices.Compact(c.words)
	return c
}

func (c *Content) add(s string, minLength int) {
	eachPart(s, func(word string) {
		if word = indexed(word); utf8.RuneCountInString(word) >= minLength { // indexed normalizes a word for the index
			c.words = append(c.words, word)
		}
	}, func(run string) { c.runs = append(c.runs, run) })
	c.words = append(c.words, compounds(s, minLength)...)
}

// hasWord reports whether an indexed word equals word or, with prefix, begins with it.
func (c *Content) hasWord(word string, prefix bool) bool {
	at, exact := slices.BinarySearch(c.words, word)
	return exact || prefix && at < len(c.words) && strings.HasPrefix(c.words[at], word)
}

// hasSequence reports whether consecutive words of any length, joined with hyphens, begin with prefix.
func (c *Content) hasSequence(prefix string) bool {
	has := func(v value.Value) bool {
		var joined strings.Builder
		add := func(part string) { joined.WriteString("-" + indexed(part)) }
		eachPart(v.Str(), add, add)
		return strings.Contains(joined.String(), "-"+prefix)
	}
	return has(c.field) || slices.ContainsFunc(c.field.Items(), has) ||
		slices.ContainsFunc(c.field.Members(), func(m value.Member) bool { return has(m.Value) })
}

// compounds returns terms such as AT&T, whose words are all too short to be indexed and which could otherwise not be found. It
// joins the words with hyphens.
func compounds(s string, minLength int) (out []string) {
	for chunk := range strings.FieldsSeq(s) {
		if len(chunk) > utf8.UTFMax*MaxWord || !maySplit(chunk) {
			continue
		}
		var words []string
		short := true
		eachPart(chunk, func(word string) {
			word = indexed(word)
			words, short = append(words, word), short && utf8.RuneCountInString(word) < minLength
		}, func(string) { short = false })
		if short && len(words) > 1 {
			out = append(out, firstRunes(strings.Join(words, "-"), MaxWord))
		}
	}
	return out
}

// maySplit is a fast test of whether chunk may contain a word separator.
func maySplit(chunk string) bool {
	for i := 1; i < len(chunk)-1; i++ {
		if c := chunk[i]; c < utf8.RuneSelf && classOf(c) == other || c == 0xE2 || c >= 0xEF {
			return true // non-ASCII separators (General Punctuation and wide forms) begin with these bytes
		}
	}
	return false
}

// WordsOf returns the sorted entries of a fulltext index for a field: its words, and the n-grams of its text in scripts without spaces.
func WordsOf(v value.Value, minLength int) []string {
	c := ContentOf(v, minLength)
	if len(c.runs) == 0 {
		return c.words
	}
	parts := fragments(c.runs, fragmentLength, "")
	if len(parts) > maxFragments {
		parts = fragments(c.runs, 1, scanMark)
	}
	parts = append(parts, c.words...)
	slices.Sort(parts)
	return slices.Compact(parts)
}

const (
	// fragmentLength is the length of a fragment (an n-gram) in characters. A fragment begins at each character of a run
	// and is shorter at the run's end, so one range of entries finds any run up to this length.
	fragmentLength = 3
	// maxFragments limits the distinct fragments of a text. A longer text is indexed by its single characters, each
	// followed by scanMark, which makes a query read the text.
	maxFragments = 50_000
	scanMark     = "*"
)

// fragments returns the distinct fragments of runs, each followed by mark.
func fragments(runs []string, length int, mark string) []string {
	seen := map[string]bool{}
	var out []string
	for _, run := range runs {
		for at := range run {
			part := firstRunes(run[at:], length)
			if !seen[part] {
				seen[part] = true
				out = append(out, part+mark)
			}
		}
	}
	return out
}

// firstRunes returns the first characters of a text.
func firstRunes(s string, length int) string {
	for at := range s {
		if length == 0 {
			return s[:at]
		}
		length--
	}
	return s
}

// isSpaceless reports whether a character belongs to a script that puts no spaces between words.
func isSpaceless(r rune) bool {
	const firstThai = 0x0E00
	if r < firstThai {
		return false
	}
	return unicode15.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar,
		unicode.Tai_Le, unicode.New_Tai_Lue, unicode.Tai_Tham, unicode.Tai_Viet, unicode.Ahom, unicode.Tangut, unicode.Nushu,
		unicode.Khitan_Small_Script) && (unicode15.IsLetter(r) || unicode15.IsNumber(r)) || r == longVowel
}

// longVowel lengthens a vowel in both Japanese syllabaries, and belongs to neither.
const longVowel = 'ー'

// eachPart calls word for each word of a text as written, and run for each case-folded stretch of a script without spaces.
func eachPart(s string, word, run func(part string)) {
	if ascii(s) {
		eachASCII(s, word)
		return
	}
	s = unicode15.Apply(s, width.Fold.String) // before splitting, because the word rules do not treat wide digits as digits
	for {
		start := strings.IndexFunc(s, isSpaceless)
		if start < 0 {
			eachWord(s, word)
			return
		}
		eachWord(s[:start], word)
		s = s[start:]
		end := strings.IndexFunc(s, func(r rune) bool { return !isSpaceless(r) && !unicode15.In(r, unicode.M, unicode.Cf) })
		if end < 0 {
			end = len(s)
		}
		run(fold(s[:end]))
		s = s[end:]
	}
}
