package text

import (
	"encoding/binary"
	"math"
	"strings"
	"unicode"

	"github.com/blevesearch/segment"
	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/turkish"
	"golang.org/x/text/unicode/norm"

	"github.com/selvedge-db/selvedge/internal/unicode15"
)

// Identity is the analyzer that leaves a text as it is.
const Identity = "identity"

// General is the analyzer for words of any language.
const General = "text"

// Analyzers lists the names of the built-in analyzers.
func Analyzers() []string {
	return []string{Identity, General, "text_de", "text_en", "text_es", "text_fi", "text_fr", "text_it", "text_nl", "text_no",
		"text_pt", "text_ru", "text_sv", "text_zh"}
}

// AnalyzerError is an analyzer that is not known.
type AnalyzerError struct{ Name string }

// Error lists the built-in analyzers.
func (e *AnalyzerError) Error() string {
	return "there is no analyzer " + quoted(e.Name) + ": want a custom analyzer of the fabric, or one of the built-in ones: " + strings.Join(Analyzers(), ", ")
}

// stemmer returns the stemmer of a language, or nil.
func stemmer(language string) func(*snowballstem.Env) bool {
	switch language {
	case "da":
		return danish.Stem
	case "de":
		return german.Stem
	case "en":
		return english.Stem
	case "es":
		return spanish.Stem
	case "fi":
		return finnish.Stem
	case "fr":
		return french.Stem
	case "hu":
		return hungarian.Stem
	case "it":
		return italian.Stem
	case "nl":
		return dutch.Stem
	case "no", "nb", "nn":
		return norwegian.Stem
	case "pt":
		return portuguese.Stem
	case "ro":
		return romanian.Stem
	case "ru":
		return russian.Stem
	case "sv":
		return swedish.Stem
	case "tr":
		return turkish.Stem
	}
	return nil
}

// Tokens returns the terms that a built-in analyzer makes of a text, in order and with repetitions.
func Tokens(analyzer, s string) ([]string, error) {
	a, known := Builtin(analyzer)
	if !known {
		return nil, &AnalyzerError{analyzer}
	}
	var out []string
	t := Tokenizer{analyzer: a, stemLimit: math.MaxInt}
	t.Each(s, func(term []byte, _ int) bool {
		out = append(out, string(term))
		return true
	})
	return out, nil
}

// eachWord gives the words of a text as they are written.
func eachWord(s string, visit func(word string)) {
	if ascii(s) {
		eachASCII(s, visit)
		return
	}
	s = strings.ToValidUTF8(s, "\uFFFD")
	segments := segment.NewWordSegmenterDirect([]byte(s))
	start, at := 0, 0       // the word that is open, and the end of what was read
	last := segment.None    // its last segment; None when no word is open
	const unknown = 1 << 20 // letters that the segmenter does not know
	for segments.Segment() {
		part, kind := s[at:at+len(segments.Bytes())], segments.Type()
		if kind == segment.None && lettered(part, last == unknown) {
			kind = unknown
		}
		joined := kind == unknown && last == segment.Letter || last == unknown && (kind == segment.Letter || kind == unknown)
		if !joined {
			if last != segment.None {
				visit(s[start:at])
			}
			start = at
		}
		if at += len(part); kind != segment.None && kind != unknown && !named(part) {
			kind = segment.None
		}
		last = kind
	}
	if last != segment.None {
		visit(s[start:])
	}
}

// lettered tells whether a part that the segmenter takes for none of a word is letters: those of scripts without spaces,
// and those that are younger than its tables. Marks may follow letters.
func lettered(part string, behind bool) bool {
	for _, r := range part {
		if !unicode15.IsLetter(r) && !(behind && unicode15.In(r, unicode.M)) {
			return false
		}
		behind = true
	}
	return behind
}

// named says whether a word has a letter or a digit; low lines alone are none.
func named(word string) bool {
	return strings.ContainsFunc(word, func(r rune) bool { return unicode15.IsLetter(r) || unicode15.IsNumber(r) })
}

// plain takes accents off: marks that stand above or below letters.
func plain(s string) string {
	if ascii(s) {
		return s
	}
	decomposed := unicode15.Apply(s, norm.NFD.String)
	kept := strings.Map(func(r rune) rune {
		if unicode15.IsNonspacing(r) {
			return -1
		}
		return r
	}, decomposed)
	return unicode15.Apply(kept, norm.NFC.String)
}

func ascii(s string) bool {
	for len(s) >= 8 && binary.LittleEndian.Uint64([]byte(s[:8]))&0x8080808080808080 == 0 {
		s = s[8:]
	}
	for i := range len(s) {
		if s[i] >= 0x80 {
			return false
		}
	}
	return true
}
