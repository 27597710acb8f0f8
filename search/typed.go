package search

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/text"
)

// Input beyond these limits is ignored.
const (
	maxTypedBytes = 1024
	maxTypedWords = 32 // in an index without a language
)

// The lengths in characters from which a word may have typos.
const (
	oneTypoLength  = 4
	twoTyposLength = 8
)

// The weights of the ways to match, where the exact term has 1. They add up: an exact match also counts as a prefix.
const (
	adjacentWeight = 0.75
	prefixWeight   = 0.3
	spellingWeight = 0.2
	typoWeight     = 0.06
	omissionWeight = 0.02
)

// The weights of the words that say what a title names. Each step outweighs a mention in another field of the same boost.
const (
	headWeight  = 3
	namedWeight = 1.5
)

// typedField is a text field, with the input as its analyzer reads it.
type typedField struct {
	field   Field
	boost   float64
	title   bool
	tokens  []text.Token
	plurals bool // try the other number of English nouns
	codes   bool // try the other spellings of codes
}

// span is a range of bytes in a text.
type span struct{ start, end int }

// CheckTyped refuses an index in which Typed has nothing to search.
func (x *Index) CheckTyped() error {
	if len(x.typedFields("")) == 0 {
		return errors.New(`the index names no text field: list the fields to search, with an analyzer of type text such as "text"`)
	}
	return nil
}

// TypedAttributes lists the top-level attributes in which Typed searches.
func (x *Index) TypedAttributes() (names []string) {
	for _, a := range x.named {
		if slices.ContainsFunc(a.analyzers, func(i int) bool { return x.analyzers[i].SplitsWords() }) {
			names = append(names, a.path[0])
		}
	}
	return names
}

func (x *Index) typedFields(input string) []typedField {
	var fields []typedField
	tokens := make([][]text.Token, len(x.analyzers))
	for _, a := range x.named {
		for _, i := range a.analyzers {
			analyzer := x.analyzers[i]
			if !analyzer.SplitsWords() {
				continue
			}
			if tokens[i] == nil {
				tokens[i] = analyzer.Longest(input)
			}
			fields = append(fields, typedField{field: Field{fieldPath(a.path), analyzer.Name}, boost: cmp.Or(a.boost, 1), title: a.title, tokens: tokens[i]})
		}
	}
	return fields
}

// Typed turns what a person has typed into a query over the text fields that the index names. With a language, any word
// matches; see rankedQuery. Otherwise each word must be in some field: exactly, in another spelling, or as a prefix if it is the last.
// Query.Resolve then adds typos.
func (x *Index) Typed(input string) *Query {
	if input = boundInput(input); x.language != nil {
		return x.language.newRankedQuery(input).inFields(x.typedFields(""))
	}
	return typedQuery(input, x.typedFields(input))
}

func boundInput(input string) string {
	input = strings.TrimSpace(input)
	return strings.ToValidUTF8(input[:min(len(input), maxTypedBytes)], " ")
}

func typedQuery(input string, fields []typedField) *Query {
	var required, optional []*Query
	words := typedWords(fields)
	for i, word := range words {
		var ways []*Query
		stopword, correction := false, &Correction{input: input[word.start:]}
		for n, f := range fields {
			respell := len(words) <= maxRespelledWords && n < maxRespelledFields && f.field.Analyzer == text.General
			f.codes = len(words) <= maxCodeInputWords && n < maxRespelledFields && f.field.Analyzer == text.General
			f.plurals = f.field.Analyzer == text.General && (n < maxRespelledFields || len(words) <= maxRespelledWords)
			own := f.matchWord(word, i == len(words)-1, respell, correction)
			ways, stopword = append(ways, own...), stopword || len(own) == 0 || own[0].Text == "and" || own[0].Text == "an" && i == len(words)-1
		}
		q := &Query{Op: Or, Children: ways, Correction: correction}
		if len(correction.Typos) == 0 {
			q = combine(Or, ways)
		}
		if stopword { // the document may have it in the field that drops it, or as "&", which is no term
			optional = append(optional, q)
		} else {
			required = append(required, q)
		}
	}
	if len(required) == 0 {
		return combine(Or, optional)
	}
	if len(optional) > 0 {
		required = append(required, combine(Or, append(optional, &Query{Op: All})))
	}
	return combine(And, required)
}

func combine(op Op, children []*Query) *Query {
	switch len(children) {
	case 0:
		return &Query{}
	case 1:
		return children[0]
	}
	return &Query{Op: op, Children: children}
}

// typedWords finds the words of the input. Where analyzers disagree on them, overlapping tokens make one word.
func typedWords(fields []typedField) []span {
	var words []span
	for _, f := range fields {
		for i, token := range f.tokens {
			if i > 0 && continuesRun(f.tokens[i-1], token) {
				words[len(words)-1].end = token.End
			} else {
				words = append(words, span{token.Start, token.End})
			}
		}
	}
	words = mergeSpans(words)
	return words[:min(len(words), maxTypedWords)]
}

func continuesRun(previous, token text.Token) bool {
	return previous.End == token.Start && text.Unspaced(previous.Term) && text.Unspaced(token.Term)
}

// mergeSpans sorts spans and unites those that overlap.
func mergeSpans(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return a.start - b.start })
	merged := spans[:0]
	for _, s := range spans {
		if last := len(merged) - 1; last >= 0 && s.start < merged[last].end {
			merged[last].end = max(merged[last].end, s.end)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// matchWord returns the ways in which the field can have a word. Those that only improve the rank imply one of the others, so all
// can share one Or. The exact match is the first. Matches with typos go to the correction.
func (f typedField) matchWord(word span, last, respell bool, c *Correction) []*Query {
	byStart := func(t text.Token, offset int) int { return t.Start - offset }
	from, _ := slices.BinarySearchFunc(f.tokens, word.start, byStart)
	to, _ := slices.BinarySearchFunc(f.tokens, word.end, byStart)
	if from == to {
		return nil
	}
	var ways []*Query
	if to-from > 1 {
		ways = []*Query{f.phrase(f.tokens[from:to], last, 1)}
		c.addExact(ways[0].Children...)
	} else {
		term := f.tokens[from].Term
		ways = f.matchTerm(f.field, term, 1, last, c)
		c.addExact(ways[len(ways)-1])
		if f.title && last {
			ways = append(ways, f.matchTerm(Field{f.field.Path, headWords}, term, headWeight, last, c)...)
			ways = append(ways, f.matchTerm(Field{f.field.Path, namedWords}, term, namedWeight, last, c)...)
		}
		if f.plurals {
			for _, form := range numberForms(term) {
				ways = append(ways, f.spelling(form, false))
			}
		}
		if f.codes {
			ways = append(ways, f.codeSpellings(from)...)
		}
		if respell {
			ways = append(ways, f.otherSpellings(from, c)...)
		}
	}
	if from > 0 {
		ways = append(ways, f.phrase(f.tokens[from-1:to], false, adjacentWeight))
	}
	return ways
}

func (f typedField) matchTerm(field Field, term string, weight float64, last bool, c *Correction) []*Query {
	ways := []*Query{{Op: Term, Field: field, Text: storedTerm(term), Boost: f.boost * weight, typed: true}}
	if len(term) > keptBytes {
		return ways
	}
	if last {
		prefixBoost := f.boost * prefixWeight
		if field != f.field { // Among the words that a title names, "Hamburger" would otherwise precede "Ham and cheese toast" for ham
			prefixBoost *= weight / 2
		}
		ways = append(ways, &Query{Op: Prefix, Field: field, Text: term, Blend: true, Boost: prefixBoost, typed: true})
	}
	if typos := allowedTypos(term); typos > 0 {
		c.Typos = append(c.Typos, &Query{Op: Fuzzy, Field: field, Text: term, Distance: typos, Transpositions: true, Blend: true,
			Boost: f.boost * weight * typoWeight, typed: true})
	}
	return ways
}

func allowedTypos(term string) int {
	switch length := utf8.RuneCountInString(term); {
	case length < oneTypoLength || text.Unspaced(term) || strings.ContainsFunc(term, unicode.IsNumber):
		return 0
	case length < twoTyposLength:
		return 1
	}
	return 2
}

// phrase matches consecutive tokens. If it is unfinished the last is a prefix, because even one character may still lack its marks.
func (f typedField) phrase(tokens []text.Token, unfinished bool, weight float64) *Query {
	q := &Query{Op: Phrase, Field: f.field, Boost: f.boost * weight}
	for i, token := range tokens {
		child := &Query{Op: Term, Field: f.field, Text: storedTerm(token.Term), Offset: i}
		if unfinished && i == len(tokens)-1 && len(token.Term) <= keptBytes {
			child.Op, child.Blend = Prefix, true
		}
		q.Children = append(q.Children, child)
	}
	return q
}
