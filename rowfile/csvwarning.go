package rowfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// An import guesses the delimiter, the header and the column types of a CSV input. These warnings tell the user which guesses are
// doubtful, and how to override them. A stream, such as a pipe, cannot be read twice, so its types are guessed from its start.

// maxColumnWarnings bounds the warnings about a wide table.
const maxColumnWarnings = 20

var timeOfDay = regexp.MustCompile(`\d\d:\d\d:\d\d`)

// warnOfHeader reports what was assumed about the delimiter and the first lines. The header takes h.rows records, and h.above
// records, such as titles, precede it. alternative is another delimiter that fits equally well, or 0.
func (s *csvSource) warnOfHeader(found *sample, alternative byte) {
	h, r := found.header, s.reader
	if alternative != 0 {
		r.warnf("both %q and %q could be the delimiter, and %[1]q is used; choose with --delimiter", found.delimiter, alternative)
	}
	if found.padded {
		r.warnf("a space follows each delimiter, so the spaces around fields are left out; quotes around a field keep them")
	}
	if h.rows == 0 {
		return
	}
	line, names := r.detected.HeaderLine, h.names
	s.warnOfWiderHeader(found)
	if first, last, ok := skippedTable(found.cells[:h.above+h.rows-1]); ok {
		r.warnOfSkippedTable(found.records[first].line, found.records[last].lastLine, found.records[first].line-found.firstLine)
	}
	switch bodyCells := found.cells[h.above+h.rows:]; {
	case h.rows == 2:
		r.warnf("lines %d and %d are read as one header; --skip-lines %d takes the names from line %[1]d alone", line, found.records[h.above+1].line, r.detected.LinesAboveHeader)
	case h.above > 0:
		r.warnf("line %d has the column names; --skip-lines %d takes them from line %d", line, found.records[0].line-found.firstLine, found.records[0].line)
	case slices.ContainsFunc(names, func(name string) bool { return IsNumber(name) && !isYear(name) }):
		r.warnf("line %d is read as the header, though it has numbers; if it is a row, name the columns with --columns", line)
	case len(bodyCells) > 0 && slices.ContainsFunc(names, timeOfDay.MatchString) && slices.ContainsFunc(bodyCells[0], timeOfDay.MatchString):
		r.warnf("line %d is read as the header, though it has a time of day; if it is a row, name the columns with --columns; --columns line --delimiter tab reads a log by lines", line)
	case len(names) == 1 && s.options.Delimiter == 0 && strings.ContainsAny(names[0], " :"):
		r.warnf("line %d has no comma, semicolon, tab or |, so there is one column, %.60q; --delimiter names another delimiter, and --skip-lines skips title lines", line, s.columns[0].name)
	case len(bodyCells) > 2 && countNonBlank(bodyCells[0]) > 0 && !slices.ContainsFunc(bodyCells[0], beginsWithDigit) && 2*wordsAboveDigits(bodyCells) > countNonBlank(bodyCells[0]):
		r.warnf("line %d has words where the lines below have numbers; if it holds units or more names, remove it", found.body()[0].line)
	}
}

// warnOfWiderHeader names a bad row that looks like the header of a wider table, for which the lines above it would be titles.
func (s *csvSource) warnOfWiderHeader(found *sample) {
	h := found.header
	below := found.cells[h.above+h.rows:]
	at := slices.IndexFunc(below, func(cells []string) bool { return len(cells) > len(h.names) })
	if at >= 0 && s.options.SkipLines == nil && areNames(below[at]) && wordsAboveDigits(below[at:]) > 1 {
		line := found.body()[at].line
		s.reader.warnf("line %d is wider than the header and is a bad row; --skip-lines %d takes the column names from it", line, line-found.firstLine)
	}
}

// warnOfColumn warns about a column's name and its chosen type. p summarises its values. It may run again for the same column, and
// then repeats neither the warning about the name nor the last kind of warning (topic) about the type.
func (s *csvSource) warnOfColumn(index int, p profile, chosen typeChoice) {
	c := &s.columns[index]
	if c.generatedName && p.total > 0 && !c.nameWarned {
		c.nameWarned = true
		s.warnColumnf("column %d has values but no name, and is called %q; name it in the header, or leave it out with an empty name in --columns", index+1, c.name)
	}
	// A column _id is dropped, unless it stands in for the primary key _key (idColumn), which a value with a slash cannot do.
	if c.name == "_id" && p.total > 0 && !c.nameWarned && s.options.Key != "_id" && !slices.ContainsFunc(s.columns, func(c column) bool { return c.name == "_key" }) {
		if c.nameWarned = true; s.idColumn < 0 || strings.Contains(p.first(^kindSet(0)).text, "/") {
			s.warnColumnf("%s", droppedIDWarning)
		}
	}
	if chosen.warning != "" && chosen.topic != c.warningTopic {
		c.warningTopic = chosen.topic
		s.warnColumnf("%s", chosen.warning)
	}
}

func (s *csvSource) warnColumnf(format string, args ...any) {
	if s.warnings++; s.warnings <= maxColumnWarnings {
		s.reader.warnf(format, args...)
	} else if s.warnings == maxColumnWarnings+1 {
		s.reader.warnf("more columns have warnings; --types gives columns their types")
	}
}

// warnAtEnd runs after the last row. It warns of skipped lines, and of values that contradict the types inferred from the start of a stream.
func (s *csvSource) warnAtEnd() {
	if s.typesFromSample {
		s.warnOfLateValues()
	}
	s.body.warnOfSkipped(s.reader)
}

// warnOfSkipped reports the lines that were skipped, and those that may not be rows.
func (b *bodyReader) warnOfSkipped(r *Reader) {
	if run := b.skipped.empty; run.count > 0 {
		r.warnf("%s no values and will be skipped", run.phrase("has", "have"))
	}
	if run := b.skipped.headers; run.count > 0 {
		r.warnf("%s the column names and will be skipped", run.phrase("has", "have"))
	}
	if run := b.footer; run.count > 0 {
		r.warnf("%s like a total or a note; such lines are read as rows, so remove any that are not data", run.phrase("looks", "look"))
	}
	if b.rows == 0 {
		r.warnf(NoRowsWarning)
	}
}

func (l lineRun) phrase(singular, plural string) string {
	if l.count == 1 {
		return fmt.Sprintf("line %d %s", l.first, singular)
	}
	return fmt.Sprintf("line %d and %d more %s", l.first, l.count-1, plural)
}

// warnOfLateValues compares the types that were inferred from the start of a stream with those of the whole stream.
func (s *csvSource) warnOfLateValues() {
	inf, profiles := newInference(&s.tally, s.options, s.headerQuoted)
	for i, p := range profiles {
		c := &s.columns[i]
		if c.name == "" {
			continue
		}
		chosen := inf.choose(c.name, p)
		assumed, actual := c.kind, chosen.kind
		switch {
		case assumed.strict && actual.name == Text: // the values that do not fit were bad rows
		case assumed.decimal == actual.decimal && assumed.quoting == actual.quoting && (assumed.name == actual.name || isNumeric(assumed) && isNumeric(actual)):
			s.warnOfColumn(i, p, chosen)
		default:
			s.warnOfColumn(i, p, typeChoice{})
			late := slices.MaxFunc(append(p.groups, valueGroup{}), func(a, b valueGroup) int { return cmp.Compare(a.first.line, b.first.line) })
			s.reader.warnf("column %q was read as %s by the first %d MiB of the input, but later values, as %s, make it %s; import from a file, or give its type with --types",
				c.name, assumed.name, streamSampleBytes>>20, late.first, actual.name)
		}
	}
}

// isNumeric reports whether a column of this type reads JSON numbers as numbers.
func isNumeric(t columnType) bool { return t.name == Number || t.name == Mixed }
