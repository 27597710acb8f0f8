package inverted

import (
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/search"
)

// termMark stands between a field and its term in the dictionary.
const termMark = "\x01"

func fieldKey(f search.Field) string { return f.Path + "\x00" + f.Analyzer + "\x00" }

func termKey(f search.Field, term string) string {
	return f.Path + "\x00" + f.Analyzer + "\x00" + termMark + term
}

// termCursor walks over the dictionary of a segment.
type termCursor struct {
	reader     *reader
	segment    *segment
	header     *header
	page       *page
	number, at int // of the page, and of the entry in it
}

func (r *reader) terms(s *segment) termCursor {
	return termCursor{reader: r, segment: s, header: r.header(s)}
}

func (c *termCursor) turnTo(number int) bool {
	if number >= len(c.header.termBlocks) {
		return false
	}
	if c.at = 0; c.page == nil || c.number != number {
		c.number, c.page = number, c.reader.page(c.segment, c.header.termBlocks[number])
	}
	return c.reader.err == nil
}

// seek goes to the first term that follows the current one and is not below key.
func (c *termCursor) seek(key string) bool {
	firsts := c.header.firstTerms
	if c.page != nil && (c.number+1 == len(firsts) || key < firsts[c.number+1]) {
		for c.at+1 < c.page.count() && c.page.text(c.at+1) < key { // most seeks of a fuzzy match are short
			c.at++
		}
		return c.next()
	}
	from := 0
	if c.page != nil {
		from = c.number + 1
	}
	if !c.turnTo(from + pageOf(firsts[from:], key)) {
		return false
	}
	c.at = c.page.lowerBound(key) - 1
	return c.next()
}

func (c *termCursor) next() bool {
	c.at++
	return c.reader.step(32) && (c.at < c.page.count() || c.turnTo(c.number+1))
}

func (c *termCursor) key() string { return c.page.text(c.at) }

func (c *termCursor) list() list {
	r := codec.NewReader("term of a segment", c.page.payload(c.at))
	l := list{segment: c.segment, documents: int(r.Uvarint32()), block: r.Uvarint32()}
	if l.block == 0 {
		l.postings, l.positions = r.Bytes(), r.Rest()
	}
	if l.documents > c.segment.documents {
		r.Fail("more postings than documents")
	}
	c.reader.corrupt(c.segment, r.Err())
	return l
}

// lookup returns the list of a dictionary key, which is empty if the segment lacks it.
func (r *reader) lookup(s *segment, key string) list {
	if c := r.terms(s); r.step(32) && c.turnTo(pageOf(c.header.firstTerms, key)) {
		if c.at = c.page.find(key); c.at >= 0 {
			return c.list()
		}
	}
	return list{}
}

// expand visits the terms of a field that a matcher accepts, in order, until visit returns false. They share the memory of their pages.
func (r *reader) expand(s *segment, f search.Field, m *search.Matcher, visit func(term string, l list) bool) {
	prefix, c := termKey(f, ""), r.terms(s)
	bound, ok := m.Seek("")
	for ok = ok && c.seek(prefix+string(bound)); ok; {
		term, inField := strings.CutPrefix(c.key(), prefix)
		if !inField {
			return
		}
		if _, matches := m.Match(term); matches {
			ok = visit(term, c.list()) && c.next()
		} else if bound, ok = m.Seek(term); ok {
			ok = c.seek(prefix + string(bound))
		}
	}
}
