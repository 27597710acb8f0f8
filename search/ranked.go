package search

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/text"
)

// The weights of the ways to match in an index with a language, where a word's stem has 1. They add up.
const (
	variantWeight    = 0.7 // of an irregular plural, and of words that are joined or split
	synonymWeight    = 0.5
	sameFormWeight   = 0.2
	neighboursWeight = 0.15
	nearWordWeight   = 0.1
)

// maxShortWords is the length up to which an input gets typos and other spellings. A longer one has enough other words to match by.
const maxShortWords = 8

// rankedQuery builds the Words query for an input. Which documents it matches does not depend on the other documents, so unlike typedQuery
// it has no Correction: typos always match, in a lower range of scores.
//
// The ways are built once, for a field without a path, and then copied to each field.
type rankedQuery struct {
	*language
	input        string
	words        []inputWord
	plain, stems typedField
	required     uint32
	short        bool // the input has at most maxShortWords

	main      []*Query
	spellings []*Query // only for the first maxRespelledFields
	bonuses   []*Query // they cover no word
}

func (l *language) newRankedQuery(input string) *rankedQuery {
	r := &rankedQuery{language: l, input: input, words: l.words(input), plain: typedField{field: Field{Analyzer: text.General}, boost: 1}}
	if r.stems, r.short = r.plain, len(r.words) <= maxShortWords; l.stemmer != nil {
		r.stems.field.Analyzer = wordStems
	}
	onlyStopWords := !slices.ContainsFunc(r.words, func(w inputWord) bool { return !w.stop })
	for i := range r.words {
		w := &r.words[i]
		if w.stop = w.stop && !onlyStopWords; !w.stop {
			r.required |= wordBits(i, i)
		}
		r.plain.tokens = append(r.plain.tokens, w.tokens...)
	}
	token := 0
	for i, w := range r.words {
		if r.addWord(i); r.short && len(w.tokens) == 1 && !w.stop && w.signs == "" {
			r.addSpellings(i, token)
		}
		r.addSynonyms(i)
		if i > 0 {
			r.addPair(i)
		}
		token += len(w.tokens)
	}
	return r
}

// inFields returns the query over some fields.
func (r *rankedQuery) inFields(fields []typedField) *Query {
	q := &Query{Op: Words, Covers: r.required}
	add := func(fields []typedField, ways []*Query) {
		for _, f := range fields {
			for _, way := range ways {
				own := way.atPath(f.field.Path)
				own.Boost *= f.boost
				q.Children = append(q.Children, own)
			}
		}
	}
	first := fields[:min(len(fields), maxRespelledFields)]
	add(fields, r.main)
	add(first, r.spellings)
	if add(first, r.bonuses); len(q.Children) == 0 {
		return &Query{}
	}
	return q
}

func (q *Query) atPath(path string) *Query {
	own := *q
	own.Field.Path, own.Children = path, slices.Clone(q.Children)
	for i, child := range q.Children {
		own.Children[i] = child.atPath(path)
	}
	return &own
}

// wordBits returns the bits of the words from one number to another, inclusive. The words from the 32nd on share the last bit, so one
// of them is enough for the best range of scores.
func wordBits(from, to int) uint32 { return uint32(uint64(1)<<(min(to, 31)+1) - 1<<min(from, 31)) }

// covering marks ways as matches of some words.
func covering(bits uint32, typo bool, ways ...*Query) []*Query {
	for _, way := range ways {
		way.Covers, way.Typo = bits, typo
	}
	return ways
}

func (f typedField) term(term string, weight float64) *Query {
	return &Query{Op: Term, Field: f.field, Text: storedTerm(term), Boost: weight, typed: true}
}

func (f typedField) prefix(term string, weight float64) *Query {
	return &Query{Op: Prefix, Field: f.field, Text: term, Blend: true, Boost: weight, typed: true}
}

// addWord adds the ways to match a word by itself.
func (r *rankedQuery) addWord(i int) {
	w, bit := r.words[i], wordBits(i, i)
	term, signed := w.tokens[0].Term, typedField{field: Field{Analyzer: signedWords}}
	unfinished := i == len(r.words)-1 && len(term)+maxSigns <= keptBytes
	switch {
	case len(w.tokens) > 1:
		r.main = append(r.main, covering(bit, false, r.plain.phrase(w.tokens, unfinished, 1))...)
	case w.signs != "":
		r.main = append(r.main, covering(bit, false, signed.term(term+w.signs, 1))...)
		r.main = append(r.main, covering(bit, true, r.plain.term(term, nearWordWeight))...)
		if unfinished {
			r.main = append(r.main, covering(bit, false, signed.prefix(term+w.signs, prefixWeight))...)
		}
	case w.stop && unfinished: // it may be the beginning of another word, or a name such as vitamin A
		if r.bonuses = append(r.bonuses, r.plain.term(term, sameFormWeight)); len(term) > 1 {
			r.bonuses = append(r.bonuses, r.plain.prefix(term, prefixWeight))
		}
	case !w.stop:
		ways, typos := []*Query{r.stems.term(w.stems[0].Term, 1)}, r.typos(term)
		if r.stemmer != nil && r.short && len(typos) == 0 { // the typos include the word itself, and so prefer its form too
			ways = append(ways, r.plain.term(term, sameFormWeight))
		}
		if unfinished {
			ways = append(ways, r.plain.prefix(term, prefixWeight))
		}
		if r.code == English {
			for _, form := range irregularForms(term) {
				ways = append(ways, r.plain.term(form, variantWeight))
			}
		}
		r.main = slices.Concat(r.main, covering(bit, false, ways...), covering(bit, true, typos...))
	}
}

// typos keeps the first letter or swaps it with the second, and keeps three if there are two typos. People seldom miss those, and every
// word pays for this search of the dictionary.
func (r *rankedQuery) typos(term string) []*Query {
	distance := allowedTypos(term)
	if distance == 0 || !r.short || len(term) > keptBytes {
		return nil
	}
	letters := []rune(term)
	var ways []*Query
	for n := 1; n <= distance; n++ {
		ways = append(ways, &Query{Op: Fuzzy, Field: r.plain.field, Text: term, Distance: n, Transpositions: true,
			FixedPrefix: len(string(letters[:2*n-1])), Blend: true, Boost: nearWordWeight / float64(n), typed: true})
	}
	if letters[0] != letters[1] {
		letters[0], letters[1] = letters[1], letters[0]
		ways = append(ways, r.plain.term(string(letters), nearWordWeight/2))
	}
	return ways
}

// addSpellings adds the other spellings of word i, which is the given token.
func (r *rankedQuery) addSpellings(i, token int) {
	term, last := r.words[i].tokens[0].Term, i == len(r.words)-1
	ways := append(r.plain.codeSpellings(token), r.apostropheParts(r.words[i].tokens[0])...)
	if groups := digitGroups(term); len(groups) > 1 {
		ways = append(ways, r.plain.phrase(groups, false, variantWeight/2))
	}
	if canRespell(term) && len(r.words) <= maxRespelledWords {
		ways = slices.Concat(ways, r.splits([]rune(term), last), r.plain.acronym(term), r.plain.scriptSpellings(term, last))
		if last {
			r.spellings = append(r.spellings, covering(wordBits(i, i), true, r.plain.omissions(term)...)...)
		}
	}
	r.spellings = append(r.spellings, covering(wordBits(i, i), false, ways...)...)
}

// apostropheParts lets l'hôtel find hôtel.
func (r *rankedQuery) apostropheParts(word text.Token) (ways []*Query) {
	if written := r.input[word.Start:word.End]; strings.ContainsAny(written, "'’") {
		general, _ := text.Builtin(text.General)
		general.EachToken(written, func(part text.Token) {
			if stem := r.stem(part.Term); stem != r.stem(word.Term) {
				ways = append(ways, r.stems.term(stem, spellingWeight))
			}
		})
	}
	return ways
}

// digitGroups splits a whole number into thousands, so that 1000 finds 1,000. It returns nil for other terms.
func digitGroups(term string) (groups []text.Token) {
	if len(term) > maxRespelledLength || strings.TrimFunc(term, isDigit) != "" {
		return nil
	}
	for size := (len(term)+2)%3 + 1; term != ""; size = 3 {
		groups, term = append(groups, text.Token{Term: term[:size]}), term[size:]
	}
	return groups
}

// splits matches a word that is written as two. A part of one or two letters must be no stop word, or atom would find "a tomato".
func (r *rankedQuery) splits(letters []rune, unfinished bool) (ways []*Query) {
	for at := 1; at < len(letters) && len(letters) >= minShortSplitLength; at++ {
		first, second := string(letters[:at]), string(letters[at:])
		if at < minPartLength && r.isStopWord(first) || second == "s" {
			continue
		}
		stem, asPrefix := r.stem(second), unfinished && at < len(letters)-1
		if asPrefix {
			ways = append(ways, r.plain.phrase([]text.Token{{Term: first}, {Term: second}}, true, variantWeight/2))
		}
		if !asPrefix || stem != second {
			ways = append(ways, r.stems.phrase([]text.Token{{Term: r.stem(first)}, {Term: stem}}, false, variantWeight/2))
		}
	}
	return ways
}

// addPair adds the ways in which word i and the one before it match together: as neighbours, and as one word.
func (r *rankedQuery) addPair(i int) {
	a, b := r.words[i-1], r.words[i]
	if !a.stop && !b.stop {
		r.bonuses = append(r.bonuses, r.stems.phrase(slices.Concat(a.stems[len(a.stems)-1:], b.stems), false, neighboursWeight))
	}
	first, second := a.tokens[0].Term, b.tokens[0].Term
	if !r.short || a.signs != "" || a.stop && b.stop {
		return
	}
	var ways []*Query
	if canRespell(first) && canRespell(second) {
		if ways = append(ways, r.stems.term(r.stem(first+second), variantWeight)); i == len(r.words)-1 {
			ways = append(ways, r.plain.prefix(first+second, prefixWeight))
		}
	} else if len(second) == 3 && len(digitGroups(first+second)) == 2 {
		ways = append(ways, r.plain.term(first+second, variantWeight))
	}
	r.spellings = append(r.spellings, covering(wordBits(i-1, i), false, ways...)...)
}

// addSynonyms adds the synonyms of the words that begin with word i.
func (r *rankedQuery) addSynonyms(i int) {
	for to := i; to < min(i+maxSynonymWords, len(r.words)) && len(r.synonyms) > 0; to++ {
		for _, synonym := range r.synonyms[synonymKey(r.words[i:to+1])] {
			var stems []text.Token
			for _, w := range synonym {
				stems = append(stems, w.stems...)
			}
			way := r.stems.term(stems[0].Term, synonymWeight)
			if len(stems) > 1 {
				way = r.stems.phrase(stems, false, synonymWeight/float64(len(stems)))
			} else if signs := synonym[0].signs; signs != "" {
				way.Field.Analyzer, way.Text = signedWords, storedTerm(synonym[0].tokens[0].Term+signs)
			}
			r.main = append(r.main, covering(wordBits(i, to), false, way)...)
		}
	}
}
