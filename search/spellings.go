package search

import (
	"slices"
	"strings"
	"unicode"

	"github.com/selvedge-db/selvedge/text"
)

// Other spellings multiply the size of a query, so they are tried only within these limits.
const (
	maxRespelledWords   = 4  // of the whole input
	maxRespelledFields  = 8  // the first text fields of the index
	maxRespelledLength  = 12 // in characters, like those below
	maxAcronymLength    = 4
	minPartLength       = 3 // of a compound, and before an omitted letter
	minShortSplitLength = 4 // of a compound with a shorter part
	minOmissionLength   = 5
)

const arabicArticle = "ال"

// otherSpellings returns the ways in which the field can have token i in another spelling. An omitted letter is a typo.
func (f typedField) otherSpellings(i int, c *Correction) []*Query {
	term := f.tokens[i].Term
	if !canRespell(term) {
		return nil
	}
	letters, last := []rune(term), i == len(f.tokens)-1
	ways := f.splitSpellings(letters, last)
	// Both words of a pair accept their compound, because each word must match.
	for second := max(i, 1); second <= i+1 && second < len(f.tokens); second++ {
		if a, b := f.tokens[second-1].Term, f.tokens[second].Term; canRespell(a) && canRespell(b) {
			ways = append(ways, f.spelling(a+b, second == len(f.tokens)-1))
		}
	}
	if last {
		c.Typos = append(c.Typos, f.omissions(term)...)
	}
	return append(ways, f.scriptSpellings(term, last)...)
}

// scriptSpellings matches a word of a script that attaches articles or particles to it.
func (f typedField) scriptSpellings(term string, unfinished bool) []*Query {
	letters := []rune(term)
	switch bare, hasArticle := strings.CutPrefix(term, arabicArticle); {
	case hasArticle && bare != "":
		return []*Query{f.spelling(bare, false)}
	case unicode.Is(unicode.Arabic, letters[0]):
		return []*Query{f.spelling(arabicArticle+term, unfinished)}
	case unicode.Is(unicode.Hangul, letters[0]) && len(letters) > 1: // Korean joins nouns and particles without spaces
		return []*Query{f.pattern("%"+term+"%", spellingWeight)}
	}
	return nil
}

// omissions matches an unfinished word that lacks a letter. Fuzzy compares only whole words.
func (f typedField) omissions(term string) (ways []*Query) {
	letters := []rune(term)
	for at := minPartLength; at < len(letters) && len(letters) >= minOmissionLength; at++ {
		ways = append(ways, f.pattern(string(letters[:at])+"_"+string(letters[at:])+"%", omissionWeight))
	}
	return ways
}

// canRespell accepts short words of letters, which also need no escaping in a pattern.
func canRespell(term string) bool {
	return term != "" && len([]rune(term)) <= maxRespelledLength && !text.Unspaced(term) && strings.TrimFunc(term, unicode.IsLetter) == ""
}

// splitSpellings matches a word that is written as two, or letter by letter.
func (f typedField) splitSpellings(letters []rune, unfinished bool) []*Query {
	var ways []*Query
	shortestEnd := minPartLength
	if unfinished { // a single further letter counts as a typo
		shortestEnd = 2
	}
	for at := minPartLength; at <= len(letters)-shortestEnd; at++ {
		ways = append(ways, f.phrase([]text.Token{{Term: string(letters[:at])}, {Term: string(letters[at:])}}, unfinished, spellingWeight))
	}
	for at := 1; at < minPartLength && len(letters) >= minShortSplitLength; at++ { // as in T-shirt and Wi-Fi
		if first := string(letters[:at]); !isShortWord(first) {
			ways = append(ways, f.phrase([]text.Token{{Term: first}, {Term: string(letters[at:])}}, false, spellingWeight))
		}
	}
	return append(ways, f.acronym(string(letters))...)
}

// isShortWord keeps "along" from finding "a long", and "inside" from finding "in side".
func isShortWord(term string) bool {
	return slices.Contains([]string{"a", "an", "as", "at", "be", "by", "in", "is", "it", "no", "of", "on", "or", "so", "to", "we"}, term)
}

// acronym matches a word that is written letter by letter.
func (f typedField) acronym(term string) []*Query {
	var initials []text.Token
	for _, letter := range term {
		initials = append(initials, text.Token{Term: string(letter)})
	}
	if len(initials) < 2 || len(initials) > maxAcronymLength {
		return nil
	}
	return []*Query{f.phrase(initials, false, spellingWeight)}
}

func (f typedField) spelling(term string, unfinished bool) *Query {
	q := &Query{Op: Term, Field: f.field, Text: term, Boost: f.boost * spellingWeight}
	if unfinished {
		q.Op, q.Blend = Prefix, true
	}
	return q
}

func (f typedField) pattern(pattern string, weight float64) *Query {
	return &Query{Op: Like, Field: f.field, Text: pattern, Blend: true, Boost: f.boost * weight}
}
