package fn

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"unicode/utf8"
)

// matchBatchBytes bounds the match offsets that a matcher holds without charging them to the query.
const matchBatchBytes = 256 << 10

// matcher iterates over the results of FindAllStringSubmatchIndex in bounded memory. It finds a first batch in one call,
// and any further matches one at a time.
type matcher struct {
	re      *regexp.Regexp
	text    string
	batch   [][]int
	more    bool // there may be matches after the batch
	count   int  // matches returned so far
	end     int  // of the previous match
	shifted bool // re has been replaced by its shiftPattern
	failed  bool // the query has ended, so the matches are incomplete
}

// newMatcher starts a search for at most maxMatches matches, or all of them if maxMatches is negative.
func newMatcher(re *regexp.Regexp, text string, maxMatches int) matcher {
	n := max(1, matchBatchBytes/matchBytes(re))
	if maxMatches >= 0 {
		n = min(n, maxMatches)
	}
	batch := re.FindAllStringSubmatchIndex(text, n)
	return matcher{re: re, text: text, batch: batch, more: len(batch) == n && n != maxMatches}
}

// matchBytes is the size of one match: a slice with two offsets for the match and for each group.
func matchBytes(re *regexp.Regexp) int { return 24 + 16*(re.NumSubexp()+1) }

// next returns the offsets of the next match and its groups, or nil at the end.
func (m *matcher) next(c *Context) (match []int) {
	if m.more && m.count == len(m.batch) {
		m.prepareResume(c)
	}
	switch {
	case m.count < len(m.batch):
		match = m.batch[m.count]
	case !m.more || m.end == len(m.text):
		return nil
	case m.count&1023 == 0 && !c.check():
		m.failed = true
		return nil
	default:
		match = m.findFrom(m.end)
		if match != nil && match[1] == m.end { // an empty match directly after a match does not count
			_, width := utf8.DecodeRuneInString(m.text[m.end:])
			match = m.findFrom(m.end + width)
		}
	}
	if match != nil {
		m.count, m.end = m.count+1, match[1]
	}
	return match
}

// prepareResume makes the expression usable on a suffix of the text, since package regexp cannot search from an offset.
func (m *matcher) prepareResume(c *Context) {
	if tree, err := syntax.Parse(m.re.String(), syntax.Perl); err == nil && !looksBehind(tree) {
		return
	}
	if m.end > 0 {
		if re, err := shiftPattern(m.re); err == nil {
			m.re, m.shifted = re, true
			return
		}
	}
	// The expression is at the parser's limits. Charge the worst case and find all matches at once.
	m.more, m.failed = false, !c.grow((len(m.text)+1)*matchBytes(m.re))
	if !m.failed {
		m.batch = m.re.FindAllStringSubmatchIndex(m.text, -1)
	}
}

// looksBehind reports whether a match can depend on the text before it.
func looksBehind(re *syntax.Regexp) bool {
	return re.Op == syntax.OpBeginText || re.Op == syntax.OpBeginLine || re.Op == syntax.OpWordBoundary ||
		re.Op == syntax.OpNoWordBoundary || slices.ContainsFunc(re.Sub, looksBehind)
}

// shiftPattern returns an expression that matches one character of context, and then re as group 1.
func shiftPattern(re *regexp.Regexp) (*regexp.Regexp, error) {
	open := "(?s:.)(" + re.String()
	if shifted, err := regexp.Compile(open + ")"); err == nil {
		return shifted, nil
	}
	return regexp.Compile(open + `\E)`) // re may end inside \Q
}

// findFrom returns the first match that starts at or after an offset.
func (m *matcher) findFrom(at int) []int {
	if m.shifted {
		at-- // one byte is enough: ^ and \b distinguish only ASCII characters
	}
	match := m.re.FindStringSubmatchIndex(m.text[at:])
	if m.shifted && match != nil {
		match = match[2:]
	}
	for i, offset := range match {
		if offset >= 0 {
			match[i] += at
		}
	}
	return match
}
