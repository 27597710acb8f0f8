package rowfile

import (
	"bytes"
	"strings"
)

// quoteLevel classifies why a field has quotes.
type quoteLevel uint8

const (
	unquoted       quoteLevel = iota
	forcedQuotes              // the field contains the delimiter, so the quotes say nothing about its type
	optionalQuotes            // the writer chose them
)

func quotingOf(f field, delimiter byte) quoteLevel {
	switch {
	case !f.quoted:
		return unquoted
	case bytes.IndexByte(f.text, delimiter) >= 0:
		return forcedQuotes
	}
	return optionalQuotes
}

// example is a value and its line, for quoting in a warning.
type example struct {
	line int
	text string
}

func exampleOf(text []byte, line int) example {
	return example{line, strings.ToValidUTF8(string(text[:min(len(text), 40)]), "")}
}

// describeInvisibleChars describes characters that make a text differ from one that looks the same. It returns "" if there are none.
func describeInvisibleChars(text []byte) string {
	switch {
	case len(trimBlanks(text)) < len(text):
		return "spaces around a value"
	case bytes.IndexByte(text, 0xcc) >= 0: // U+0300 to U+033F
		return "accents as separate characters (Unicode NFD)"
	case bytes.IndexByte(text, 0xa0) >= 0 && bytes.Contains(text, []byte("\u00a0")):
		return "no-break spaces"
	}
	return ""
}

// valueGroup is the values of a column that have one kind and one quoting.
type valueGroup struct {
	kind    valueKind
	quoting quoteLevel
	count   int
	first   example
}

// columnTally counts the values of a column that are not null.
type columnTally struct {
	groups           []valueGroup
	empty            int
	dates            int    // values that fit the date format
	invisibleChars   string // the first non-empty result of describeInvisibleChars
	invisibleExample example
}

// tableTally counts the values of each column by kind. It is the input of type inference.
type tableTally struct {
	columns           []columnTally
	delimiter         byte
	dates             *dateFormat
	lastLine          int  // the line of the last record added
	hasUnquoted       bool // a value has no quotes
	hasOptionalQuotes bool // a value has quotes that the syntax does not need
}

func (t *tableTally) add(rec *record) {
	if t.lastLine = rec.line; rec.err != nil || len(rec.fields) != len(t.columns) {
		return
	}
	for i := range rec.fields {
		f := &rec.fields[i]
		column, text := &t.columns[i], trimBlanks(f.text)
		if f.null {
			continue
		}
		if len(text) == 0 {
			column.empty++
			continue
		}
		kind, quotes := classify(text), quotingOf(*f, t.delimiter)
		t.hasUnquoted = t.hasUnquoted || quotes == unquoted
		if quotes == optionalQuotes && !t.hasOptionalQuotes {
			t.hasOptionalQuotes = len(text) == len(f.text) && !bytes.ContainsAny(text, "\"\r\n")
		}
		if t.dates != nil && t.dates.matches(text, kind) {
			if column.dates++; !t.dates.compact {
				kind = localDate
			}
		}
		if kind == otherText && column.invisibleChars == "" && (rec.nonASCII || len(text) < len(f.text)) {
			if column.invisibleChars = describeInvisibleChars(f.text); column.invisibleChars != "" {
				column.invisibleExample = exampleOf(f.text, rec.line)
			}
		}
		column.add(kind, quotes, text, rec.line)
	}
}

func (c *columnTally) add(kind valueKind, quotes quoteLevel, text []byte, line int) {
	for i := range c.groups {
		if g := &c.groups[i]; g.kind == kind && g.quoting == quotes {
			g.count++
			return
		}
	}
	c.groups = append(c.groups, valueGroup{kind, quotes, 1, exampleOf(text, line)})
}

// profile summarises the values of a column, once the meaning of quotes in the table is known.
type profile struct {
	columnTally
	kinds   kindSet
	total   int
	quoting quoteLevel // the highest level among the values whose quotes are ignored
}

// profile summarizes the tally. A number or a boolean counts as text if its quoteLevel is above ignoredQuotes.
func (c columnTally) profile(ignoredQuotes quoteLevel) profile {
	p := profile{columnTally: c}
	p.groups = make([]valueGroup, len(c.groups))
	for i, g := range c.groups {
		if g.quoting <= ignoredQuotes {
			p.quoting = max(p.quoting, g.quoting)
		} else if numberKinds.has(g.kind) {
			g.kind = quotedNumber
		} else if g.kind == booleanLiteral {
			g.kind = otherText
		}
		p.groups[i], p.kinds, p.total = g, p.kinds|1<<g.kind, p.total+g.count
	}
	return p
}

func (p profile) hasAny(kinds kindSet) bool { return p.kinds&kinds != 0 }

// hasOnly reports whether the column has values, and all are of these kinds.
func (p profile) hasOnly(kinds kindSet) bool { return p.kinds != 0 && p.kinds&^kinds == 0 }

// count returns the number of values of these kinds, and the first of them.
func (p profile) count(kinds kindSet) (n int, first example) {
	for _, g := range p.groups {
		if kinds.has(g.kind) {
			if n += g.count; first.line == 0 {
				first = g.first
			}
		}
	}
	return n, first
}

func (p profile) first(kinds kindSet) example {
	_, first := p.count(kinds)
	return first
}
