package searchexpr

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// maxPhraseSpan limits the positions from the first to the last word of a phrase.
const maxPhraseSpan = 1 << 20

// phrase collects the parts of PHRASE.
type phrase struct {
	*builder
	target    field
	positions []*search.Query // the words so far
	offset    int             // of the next word
}

func (b *builder) phrase(f field, args []value.Value) *search.Query {
	p := phrase{builder: b, target: f}
	for i, arg := range args {
		if i%2 == 1 {
			p.skip(arg)
			continue
		}
		for _, part := range listOf(arg) {
			if part.Kind() == value.KindNumber && arg.Kind() == value.KindArray {
				p.skip(part)
			} else if b.err == nil {
				p.addPart(part)
			}
		}
	}
	if !b.hasText(f) || len(p.positions) == 0 || slices.ContainsFunc(p.positions, matchesNothing) {
		return constant(false)
	}
	if len(p.positions) == 1 {
		return p.positions[0]
	}
	return &search.Query{Op: search.Phrase, Field: f.Field, Children: p.positions}
}

func (p *phrase) skip(gap value.Value) {
	if n := p.integer(gap, 0, max(0, maxPhraseSpan-p.offset), "a gap of PHRASE()"); len(p.positions) > 0 {
		p.offset += n
	}
}

func (p *phrase) addPart(part value.Value) {
	switch part.Kind() {
	case value.KindObject:
		p.add(p.objectToken(part)...)
	case value.KindArray:
		var alternatives []*search.Query
		for _, text := range part.Items() {
			alternatives = append(alternatives, p.words(text)...)
		}
		p.add(alternatives...)
	default:
		for _, word := range p.words(part) {
			p.add(word)
		}
	}
}

func (p *phrase) words(text value.Value) (terms []*search.Query) {
	if p.analyzable(p.target, text, "a part of PHRASE()") {
		for _, token := range p.target.Analyzer.Longest(text.Str()) {
			terms = append(terms, p.clause(p.target.Term(token.Term), nil))
		}
	}
	return terms
}

func (p *phrase) add(alternatives ...*search.Query) {
	word := atLeast(1, alternatives)
	word.Offset = p.offset
	p.positions = append(p.positions, word)
	p.offset++
}

// objectToken returns the alternatives of a part such as {STARTS_WITH: ["pre"]}. Its texts are not analyzed.
func (p *phrase) objectToken(token value.Value) []*search.Query {
	var name string
	var args []value.Value
	if members := token.Members(); len(members) == 1 {
		name, args = strings.ToUpper(members[0].Name), listOf(members[0].Value)
	}
	var q *search.Query
	switch n := len(args); {
	case name == "TERMS", name == "TERM" && n == 1:
		return p.each(args, func(v value.Value) *search.Query {
			if err := p.target.Analyzer.CheckSearchable(v.Str()); err != nil {
				return p.refuse("%v", err)
			}
			return p.clause(p.target.Term(p.typed(v, value.KindString, "a term of PHRASE()").Str()), nil)
		})
	case name == "STARTS_WITH" && n == 1:
		q = p.expansion(p.target, search.Prefix, args[0])
	case name == "WILDCARD" && n == 1:
		q = p.expansion(p.target, search.Like, args[0])
	case name == "LEVENSHTEIN_MATCH" && n >= 2 && n <= 5:
		q = p.fuzzy(p.target, args)
	case name == "IN_RANGE" && n == 4:
		p.typed(args[0], value.KindString, "a bound in PHRASE()")
		q = p.inRange(p.target, args)
	default:
		q = p.refuse("an object in PHRASE() is one of {TERM: term}, {TERMS: terms}, {STARTS_WITH: prefix}, {WILDCARD: pattern}, " +
			"{LEVENSHTEIN_MATCH: [target, distance]} and {IN_RANGE: [low, high, includeLow, includeHigh]}")
	}
	return []*search.Query{q}
}
