package search

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Matcher finds the terms of an expansion in a sorted dictionary. It belongs to one goroutine, and keeps none of the terms it is given.
type Matcher struct {
	op           Op
	lower, upper string // all matches lie in [lower, upper); an empty upper is no bound
	pattern      []rune // of Like, after its literal prefix
	undecided    bool
	fuzzy        *levenshtein
	bound        []byte
	stem         func(string) string // set by a Highlighter if the query is for stems
}

// The wildcards of a compiled pattern.
const (
	anyCharacter rune = -1 - iota
	anyText
)

// NewMatcher returns the matcher of an expansion or a Term.
func NewMatcher(q *Query) *Matcher {
	m := &Matcher{op: q.Op, lower: q.Text, undecided: q.Undecided}
	switch q.Op {
	case Term:
		m.upper = q.Text + "\x00"
		return m
	case Range:
		m.upper = q.Upper
		return m
	case Like:
		m.lower, m.pattern = compileLike(q.Text)
	case Fuzzy:
		m.lower = q.Text[:min(max(q.FixedPrefix, 0), len(q.Text))]
		m.fuzzy = newLevenshtein(q.Text[len(m.lower):], q.Distance, q.Transpositions)
	}
	m.upper = prefixEnd(m.lower)
	return m
}

// prefixEnd returns the least string above all that have the prefix, or "" if there is none.
func prefixEnd(prefix string) string {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xFF {
			return string(append([]byte(prefix[:i]), prefix[i]+1))
		}
	}
	return ""
}

// Match reports whether the term belongs to the expansion. The distance is 0 unless the expansion is fuzzy.
func (m *Matcher) Match(term string) (distance int, ok bool) {
	if term < m.lower || m.upper != "" && term >= m.upper {
		return 0, false
	}
	switch m.op {
	case Like:
		if isShortened(term) {
			return 0, m.matchShortened(term)
		}
		return 0, !m.undecided && matchLike(m.pattern, term[len(m.lower):])
	case Fuzzy:
		return m.fuzzy.match(term[len(m.lower):])
	}
	return 0, true
}

// matchShortened compares a pattern with what is kept of a long term. It matches only if the unknown end cannot matter.
func (m *Matcher) matchShortened(term string) bool {
	if len(m.lower) > keptBytes || len(m.pattern) == 0 {
		return false
	}
	kept := strings.ToValidUTF8(term[len(m.lower):keptBytes], "")
	if m.pattern[len(m.pattern)-1] == anyText && matchLike(m.pattern, kept) {
		return !m.undecided
	}
	start := m.pattern
	if i := slices.Index(start, anyText); i >= 0 {
		start = start[:i+1]
	}
	return m.undecided && (len(start) > utf8.RuneCountInString(kept) || matchLike(start, kept))
}

// Seek returns a lower bound, not below from, of the matching terms that are not below from. ok is false if there can be none.
// The result is valid until the next call.
func (m *Matcher) Seek(from string) (bound []byte, ok bool) {
	if from = max(from, m.lower); m.upper != "" && from >= m.upper {
		return nil, false
	}
	if m.op == Fuzzy {
		m.bound, ok = m.fuzzy.seek(append(m.bound[:0], m.lower...), from[len(m.lower):])
		return m.bound, ok
	}
	m.bound = append(m.bound[:0], from...)
	return m.bound, true
}

// compileLike splits a pattern at its first wildcard. A backslash escapes only %, _ and itself.
func compileLike(source string) (prefix string, pattern []rune) {
	var literal []rune
	runes := []rune(source)
	for i := 0; i < len(runes); i++ {
		r := runes[i]
		switch {
		case r == '\\' && i+1 < len(runes) && strings.ContainsRune(`%_\`, runes[i+1]):
			i++
			r = runes[i]
		case r == '%':
			r = anyText
		case r == '_':
			r = anyCharacter
		}
		if r >= 0 && pattern == nil {
			literal = append(literal, r)
		} else {
			pattern = append(pattern, r)
		}
	}
	return string(literal), pattern
}

// matchLike backtracks only to the latest %, which bounds its work by the product of the lengths.
func matchLike(pattern []rune, s string) bool {
	p, retryPattern, retryText := 0, -1, ""
	for s != "" || p < len(pattern) {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case p < len(pattern) && pattern[p] == anyText:
			p++
			retryPattern, retryText = p, s
		case p < len(pattern) && s != "" && (pattern[p] == r || pattern[p] == anyCharacter):
			p, s = p+1, s[size:]
		case retryText != "":
			_, size = utf8.DecodeRuneInString(retryText)
			retryText = retryText[size:]
			p, s = retryPattern, retryText
		default:
			return false
		}
	}
	return true
}
