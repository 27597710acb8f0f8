package search

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/text"
	"github.com/selvedge-db/selvedge/value"
)

const maxTagBytes = 100

// Highlighter marks the words of a search in texts. It belongs to one goroutine.
type Highlighter struct {
	analyzer      *text.Analyzer
	terms         map[string]bool     // of the input, if an analyzer was given
	phrases       [][]*Matcher        // otherwise what Typed looks for; a word is a phrase of one
	codes         []*Matcher          // for joinedCodes
	signed        []*Matcher          // for signedWords
	stem          func(string) string // nil without a language
	corrections   []correctionMatchers
	document      value.Value          // see SetDocument; null once it is read
	missing       []correctionMatchers // those whose word the document lacks
	before, after string
	escape        bool
	length        int // of a snippet in characters; 0 for the whole text
}

// correctionMatchers is the Correction of a word in one field.
type correctionMatchers struct {
	exact *Highlighter // marks the word in any spelling that is no typo
	typos [][]*Matcher
}

// NewHighlighter reads the options {analyzer, before, after, escape, length, language, synonyms}, or null. Without an analyzer the
// highlighter marks what Typed matches with the general one and that language, and otherwise the terms of the input.
func NewHighlighter(input string, options value.Value, analyzers Analyzers) (*Highlighter, error) {
	o := text.ReadOptions(options)
	h := &Highlighter{before: o.Text("before", "<mark>"), after: o.Text("after", "</mark>"), escape: o.Bool("escape", true),
		length: o.Int("length", 0, 0, math.MaxInt32)}
	if max(len(h.before), len(h.after)) > maxTagBytes {
		o.Fail("before and after must have at most %d bytes", maxTagBytes)
	}
	name, l := o.Text("analyzer", ""), readLanguage(o)
	if name != "" && l != nil {
		o.Fail("analyzer and language exclude each other: remove one")
	}
	_, err := o.Done()
	if err != nil {
		return nil, fmt.Errorf("invalid options: %w", err)
	}
	if input = boundInput(input); name == "" {
		if h.analyzer, _ = text.Builtin(text.General); l != nil {
			h.addWords(l, input)
		} else {
			h.addPhrases(typedQuery(input, []typedField{{field: Field{Analyzer: text.General}, tokens: h.analyzer.Longest(input)}}))
		}
		h.missing = h.corrections
		return h, nil
	}
	if h.analyzer, err = analyzers(name); err != nil {
		return nil, err
	}
	h.terms = map[string]bool{}
	for _, token := range h.analyzer.Longest(input) {
		h.terms[token.Term] = true
	}
	return h, nil
}

// addWords adds what an index with a language matches. Typos are left unmarked where the word itself is there.
func (h *Highlighter) addWords(l *language, input string) {
	var lastTerm, lastStem string
	h.stem = func(term string) string { // many matchers look at each token in turn
		if term != lastTerm {
			lastTerm, lastStem = term, l.stem(term)
		}
		return lastStem
	}
	r := l.newRankedQuery(input)
	words := make([]correctionMatchers, len(r.words))
	for i := range words {
		words[i].exact = &Highlighter{analyzer: h.analyzer, stem: h.stem}
	}
	for _, way := range slices.Concat(r.main, r.spellings, r.bonuses) {
		if !way.Typo {
			h.addPhrases(way)
		}
		for i := range words {
			switch {
			case way.Covers&wordBits(i, i) == 0:
			case way.Typo:
				words[i].typos = append(words[i].typos, []*Matcher{NewMatcher(way)})
			default:
				words[i].exact.addPhrases(way)
			}
		}
	}
	h.corrections = slices.DeleteFunc(words, func(c correctionMatchers) bool { return len(c.typos) == 0 })
}

func (h *Highlighter) matcher(q *Query) *Matcher {
	m := NewMatcher(q)
	if q.Field.Analyzer == wordStems {
		m.stem = h.stem
	}
	return m
}

func (h *Highlighter) addPhrases(q *Query) {
	if c := q.Correction; c != nil {
		matchers := correctionMatchers{exact: &Highlighter{analyzer: h.analyzer}}
		matchers.exact.addPhrases(&Query{Op: Or, Children: q.Children})
		for _, typo := range c.Typos {
			matchers.typos = append(matchers.typos, []*Matcher{NewMatcher(typo)})
		}
		h.corrections = append(h.corrections, matchers)
	}
	switch q.Op {
	case None, All, And, Or:
		for _, child := range q.Children {
			h.addPhrases(child)
		}
	case Phrase:
		var phrase []*Matcher
		for _, child := range q.Children {
			phrase = append(phrase, h.matcher(child))
		}
		h.phrases = append(h.phrases, phrase)
	default:
		switch m := h.matcher(q); q.Field.Analyzer {
		case joinedCodes:
			h.codes = append(h.codes, m)
		case signedWords:
			h.signed = append(h.signed, m)
		default:
			h.phrases = append(h.phrases, []*Matcher{m})
		}
	}
}

// Highlight returns the text, or a snippet around its first match, with tags around the matches.
func (h *Highlighter) Highlight(s string) string {
	marks := h.findMarks(s)
	window := h.snippet(s, marks)
	var b strings.Builder
	at := window.start
	copyTo := func(end int, tag string) {
		part := s[at:end]
		if h.escape {
			part = html.EscapeString(part)
		}
		b.WriteString(part)
		b.WriteString(tag)
		at = end
	}
	if at > 0 {
		b.WriteString("…")
	}
	for _, mark := range marks {
		if mark.start < window.end {
			copyTo(mark.start, h.before)
			copyTo(min(mark.end, window.end), h.after)
		}
	}
	if copyTo(window.end, ""); at < len(s) {
		b.WriteString("…")
	}
	return b.String()
}

// SetDocument names the document that the next texts are from, or null. A word that it has anywhere is not taken for a typo.
// With false, no word is.
func (h *Highlighter) SetDocument(document value.Value) {
	if h.document, h.missing = document, h.corrections; value.Identical(document, value.Bool(false)) {
		h.missing = nil
	}
}

// phrasesFor includes the typos of the words that both a text and its document lack.
func (h *Highlighter) phrasesFor(s string) [][]*Matcher {
	phrases, missing := slices.Clip(h.phrases), h.dropPresent(slices.Clone(h.missing), value.String(s))
	if len(missing) > 0 && !h.document.IsNull() {
		if !h.hasTypo(missing, s) { // which is usual, and saves reading the document
			return phrases
		}
		h.document, h.missing = value.Null(), h.dropPresent(slices.Clone(h.missing), h.document)
		return h.phrasesFor(s)
	}
	for _, c := range missing {
		phrases = append(phrases, c.typos...)
	}
	return phrases
}

func (h *Highlighter) hasTypo(words []correctionMatchers, s string) (found bool) {
	h.analyzer.EachToken(s, func(token text.Token) {
		for _, c := range words {
			found = found || slices.ContainsFunc(c.typos, func(typo []*Matcher) bool { return matchesToken(typo[0], token) })
		}
	})
	return found
}

// dropPresent deletes the words that a value has in one of its texts, apart from system attributes.
func (h *Highlighter) dropPresent(words []correctionMatchers, v value.Value) []correctionMatchers {
	if len(words) == 0 {
		return nil
	}
	switch v.Kind() {
	case value.KindString:
		words = slices.DeleteFunc(words, func(c correctionMatchers) bool { return len(c.exact.findMarks(v.Str())) > 0 })
	case value.KindArray:
		for _, item := range v.Items() {
			words = h.dropPresent(words, item)
		}
	case value.KindObject:
		for _, m := range v.Members() {
			if !strings.HasPrefix(m.Name, "_") {
				words = h.dropPresent(words, m.Value)
			}
		}
	}
	return words
}

// findMarks returns the matches in order. No two of them touch.
func (h *Highlighter) findMarks(s string) []span {
	var marks []span
	var recent []text.Token // enough for the longest phrase
	phrases := h.phrasesFor(s)
	h.analyzer.EachToken(s, func(token text.Token) {
		mark := span{token.End, token.End}
		if h.terms[token.Term] {
			mark.start = token.Start
		}
		token.Term = storedTerm(token.Term)
		recent = append(recent[max(len(recent)-maxTypedBytes, 0):], token)
		for _, phrase := range phrases {
			if tail := recent[max(len(recent)-len(phrase), 0):]; slices.EqualFunc(phrase, tail, matchesToken) {
				mark.start = min(mark.start, tail[0].Start)
			}
		}
		if mark.start < mark.end {
			marks = appendMark(marks, mark, s)
		}
	})
	return addMarks(addMarks(marks, s, h.codes, eachCode), s, h.signed, eachSignedWord)
}

// addMarks adds the matches among the tokens of a hidden field.
func addMarks(marks []span, s string, matchers []*Matcher, each func(string, func(text.Token))) (all []span) {
	if len(matchers) == 0 {
		return marks
	}
	each(s, func(code text.Token) {
		if slices.ContainsFunc(matchers, func(m *Matcher) bool { return matchesToken(m, code) }) {
			marks = append(marks, span{code.Start, code.End})
		}
	})
	for _, mark := range mergeSpans(marks) {
		all = appendMark(all, mark, s)
	}
	return all
}

func matchesToken(m *Matcher, token text.Token) bool {
	if m.stem != nil {
		token.Term = m.stem(token.Term)
	}
	_, ok := m.Match(token.Term)
	return ok
}

// appendMark widens a mark to whole characters, which binary n-grams are not, and unites it with those that it touches.
func appendMark(marks []span, mark span, s string) []span {
	for mark.start > 0 && !utf8.RuneStart(s[mark.start]) {
		mark.start--
	}
	for mark.end < len(s) && !utf8.RuneStart(s[mark.end]) {
		mark.end++
	}
	for last := len(marks) - 1; last >= 0 && marks[last].end >= mark.start; last-- {
		mark, marks = span{min(mark.start, marks[last].start), max(mark.end, marks[last].end)}, marks[:last]
	}
	return append(marks, mark)
}

// snippet chooses at most h.length characters around the first mark, and cuts at spaces where it can.
func (h *Highlighter) snippet(s string, marks []span) span {
	if h.length == 0 {
		return span{0, len(s)}
	}
	var first span
	if len(marks) > 0 {
		first = marks[0]
	}
	w := span{first.start, first.start}
	for n := 0; n < h.length && w.end-w.start < len(s); n++ {
		if w.end == len(s) || w.start > 0 && w.end >= first.end && n%3 == 0 { // a third of the context precedes the mark
			_, size := utf8.DecodeLastRuneInString(s[:w.start])
			w.start -= size
		} else {
			_, size := utf8.DecodeRuneInString(s[w.end:])
			w.end += size
		}
	}
	if w.start > 0 {
		w.start += max(strings.IndexAny(s[w.start-1:first.start], " \n"), 0)
	}
	if w.end < len(s) && w.end > first.end {
		if space := strings.LastIndexFunc(s[first.end:w.end+1], unicode.IsSpace); space >= 0 && first.end+space > w.start {
			w.end = first.end + space
		}
	}
	return w
}
