package rowfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Imported spreadsheets often do not begin with their column names: a title or a line like "Exported,2025-03-16" comes first, or the names
// take two rows. This file guesses where the names are. The main evidence is a mostly filled row of distinct words with numbers or dates
// below it.

// maxHeaderScanRecords is the number of records that findHeader examines.
const maxHeaderScanRecords = 64

var errNoHeader = errors.New("the input is empty: want a record with the names of the columns, or the columns as an option")

// header is the position of the column names among the first records of a table.
type header struct {
	above int      // records above the names: titles and empty ones
	rows  int      // records that the names take, 1 or 2
	names []string // one for each column, empty for a column without a name
}

// findHeader finds the names of the columns among the first records of a CSV file or a sheet, whose cells come as texts.
// An empty line is a record, too. The error says why no record can be trusted to hold the names.
func findHeader(records [][]string) (header, error) {
	records = records[:min(len(records), maxHeaderScanRecords)]
	first := slices.IndexFunc(records, func(cells []string) bool { return countNonBlank(cells) > 0 })
	if first < 0 {
		return header{}, errNoHeader
	}
	if names := records[first]; len(names) == 2 && isBlank(names[0]) && len(records) > first+1 && countNonBlank(records[first+1]) > 0 {
		return header{above: first, rows: 1, names: names}, nil // an unnamed column of row labels, as pandas writes it, and one named column
	}
	width, maxFilled := shapeOf(records)
	at, onlyTitles := first, true // onlyTitles: no skipped record could hold the names of several columns
	for ; at < len(records); at++ {
		cells := records[at]
		if countNonBlank(cells) < 2 || len(cells) != width && strings.HasPrefix(cells[0], "#") {
			continue
		}
		if len(cells) >= width && 2*countNonBlank(cells) > maxFilled {
			break
		}
		onlyTitles = false
	}
	if top, ok := narrowerHeader(records, at); ok {
		return header{above: top, rows: 1, names: records[top]}, nil
	}
	for _, upper := range []int{at - 1, at} {
		if upper >= first && upper < len(records) && isTwoRowHeader(records[upper:]) {
			return header{above: upper, rows: 2, names: joinNames(records[upper], records[upper+1])}, nil
		}
	}
	if at > first && at+1 < len(records) && areNames(records[at]) && len(records[at+1]) <= len(records[at]) {
		if hasDigitsInNextRow(records[at:]) && (onlyTitles || !mayBeFirstRow(records[at-1:])) || onlyTitles && isTitle(records[first:at], records[at]) {
			return header{above: at, rows: 1, names: records[at]}, nil
		}
	}
	if at = slices.IndexFunc(records, func(cells []string) bool { return countNonBlank(cells) > 1 }); at > first && areNames(records[at]) && hasDigitsInNextRow(records[at:]) {
		return header{above: at, rows: 1, names: records[at]}, nil // few of the columns have names
	}
	h := header{above: first, rows: 1, names: records[first]}
	if len(h.names) > 2 && countNonBlank(h.names) == 1 && maxFilled > 1 {
		return h, oneNameError(1, first+1, first+1, len(h.names))
	}
	return h, nil
}

// narrowerHeader finds the header of a narrower table that ends directly above records[at]. The wider records are then its bad rows, even
// if they are the majority. Lines like "Source,shop" above a header look the same, but a wrong guess this way stops the import, whereas
// the other would drop rows.
func narrowerHeader(records [][]string, at int) (top int, ok bool) {
	end := at
	for end > 0 && at < len(records) && len(records[end-1]) >= len(records[at]) && countNonBlank(records[end-1]) > 0 {
		end-- // a wider row that is mostly empty
	}
	if end == 0 || at == len(records) {
		return 0, false
	}
	for top = end; top > 0 && len(records[top-1]) == len(records[end-1]) && countNonBlank(records[top-1]) > 0; {
		top--
	}
	names := records[top]
	if end-top < 2 || countNonBlank(names) < 2 || !areNames(names) || strings.HasPrefix(names[0], "#") || strings.HasSuffix(names[0], ":") {
		return 0, false
	}
	return top, hasPlaceholder(records[at]) || !beginsOtherTable(records[top+1:end], records[at:])
}

// skippedTable finds the last run of records that could be a table, among those above the last row of the header. Its shape cannot tell it
// from notes such as "Source,shop", so the import says that it leaves them out.
func skippedTable(above [][]string) (first, last int, ok bool) {
	for last = len(above) - 1; last > 0; last-- {
		for first = last + 1; first > 0 && countNonBlank(above[first-1]) > 1; {
			first--
		}
		if first < last {
			return first, last, true
		}
	}
	return 0, 0, false
}

// warnOfSkippedTable takes the numbers of the first and the last line of a skippedTable, and the value of --skip-lines that reads it.
func (r *Reader) warnOfSkippedTable(first, last, skip int) {
	r.warnf("lines %d to %d are not imported as rows; if they are a part of the table, import again with --skip-lines %d", first, last, skip)
	r.skipped = &skippedLines{first, last, skip}
}

// skippedLines has the arguments of warnOfSkippedTable.
type skippedLines struct{ first, last, skip int }

// CheckHeader returns an error if the header was guessed, and lines above it could be rows.
func (r *Reader) CheckHeader() error {
	s := r.skipped
	if s == nil || r.headerChosen {
		return nil
	}
	return fmt.Errorf("lines %d to %d could be rows, or notes above the header; want --skip-lines %d to import them, and --skip-lines %d to leave them out",
		s.first, s.last, s.skip, r.detected.LinesAboveHeader)
}

var leadingDate = regexp.MustCompile(`^ *\d+[-./]\d+[-./]\d+`)

// beginsOtherTable reports whether the first of the lower records is a header, and so does not continue the upper ones.
func beginsOtherTable(upper, lower [][]string) bool {
	count := func(records [][]string, column int, matches func(string) bool) (n int) {
		for _, cells := range records {
			if column < len(cells) && matches(cells[column]) {
				n++
			}
		}
		return n
	}
	startsNumbers := count(upper, 0, beginsWithDigit) == 0 && 2*count(lower[1:], 0, beginsWithDigit) > len(lower[1:])
	endsDates := count(upper, 1, leadingDate.MatchString) > 0 && count(lower, 1, leadingDate.MatchString) == 0 // "Exported,2025-03-16"
	// Words in the extra columns alone prove nothing, because the rows of the upper table do not say what those should hold.
	extra := make([][]string, len(lower))
	for i, cells := range lower {
		extra[i] = cells[min(len(cells), len(upper[0])):]
	}
	words := wordsAboveDigits(lower)
	return words > 1 && words > wordsAboveDigits(extra) || startsNumbers || endsDates
}

// oneNameError reports a header that names only one column. top is the line from which --skip-lines counts.
func oneNameError(top, line, lastLine, width int) error {
	return fmt.Errorf("line %d names only one of %d columns; want --skip-lines %d if it is a title, and --skip-lines %d if it is the header",
		line, width, lastLine+1-top, line-top)
}

// countNonBlank counts the cells that are not blank.
func countNonBlank(cells []string) (n int) {
	for _, cell := range cells {
		if !isBlank(cell) {
			n++
		}
	}
	return n
}

func isBlank(cell string) bool { return strings.Trim(cell, " \t") == "" }

// shapeOf returns the most frequent width among records with several non-blank cells, and the largest number of non-blank cells
// in a record of that width.
func shapeOf(records [][]string) (width, maxFilled int) {
	counts := map[int]int{}
	for _, cells := range records {
		if countNonBlank(cells) > 1 {
			if counts[len(cells)]++; counts[len(cells)] >= counts[width] {
				width = len(cells)
			}
		}
	}
	for _, cells := range records {
		if len(cells) == width {
			maxFilled = max(maxFilled, countNonBlank(cells))
		}
	}
	return width, maxFilled
}

// mayBeFirstRow reports whether the second record may be the first row below an
// incomplete header, rather than a header below metadata like
// "Exported,2025-03-16".
func mayBeFirstRow(records [][]string) bool {
	upper, lower := records[0], records[1]
	if countNonBlank(upper) < 2 || !areNames(upper) {
		return false
	}
	words := wordsAboveDigits(records[1:])
	return hasPlaceholder(lower) || countNonBlank(lower) <= countNonBlank(upper) || words == 0 || words == 1 && len(upper) == len(lower)
}

// isTitle reports whether the records above a table without numbers are titles.
// They could instead belong to a single column whose values contain the
// delimiter, or to two columns of which one has no name.
func isTitle(above [][]string, names []string) bool {
	title := above[0]
	return len(above) > 1 && countNonBlank(above[len(above)-1]) == 0 || len(title) > 2 || strings.IndexAny(title[0], "#`") == 0 ||
		len(names) > 2 && strings.Contains(title[0], " ")
}

// areNames reports whether the cells are distinct, and are words or, after the first, years.
func areNames(cells []string) bool {
	seen := map[string]bool{}
	for i, cell := range cells {
		if !isBlank(cell) && (seen[cell] || beginsWithDigit(cell) && (i == 0 || !isYear(cell))) {
			return false
		}
		seen[cell] = true
	}
	return true
}

// beginsWithDigit reports whether a cell starts like a number or a date.
func beginsWithDigit(cell string) bool {
	cell = strings.TrimLeft(cell, " \t-")
	return cell != "" && isDigit(cell[0])
}

func isYear(cell string) bool { return len(cell) == 4 && cell >= "1900" && cell < "2100" }

// hasDigitsInNextRow reports whether the second record is no wider than the first and has a cell that starts like a number or a date.
func hasDigitsInNextRow(records [][]string) bool {
	return len(records) > 1 && len(records[1]) <= len(records[0]) && slices.ContainsFunc(records[1], beginsWithDigit)
}

// wordsAboveDigits counts the columns that have a word in the first record, and below it only values that begin with a digit.
func wordsAboveDigits(records [][]string) (n int) {
	for i, cell := range records[0] {
		digits, words := 0, 0
		for _, below := range records[1:] {
			if len(below) != len(records[0]) || isBlank(below[i]) {
				continue
			}
			if beginsWithDigit(below[i]) {
				digits++
			} else {
				words++
			}
		}
		if !isBlank(cell) && !beginsWithDigit(cell) && digits > 0 && words == 0 {
			n++
		}
	}
	return n
}

// isTwoRowHeader recognizes a record of group names above a record of column
// names. A group shows as a blank or repeated cell in the first record.
func isTwoRowHeader(records [][]string) bool {
	if len(records) < 3 || len(records[0]) != len(records[1]) || countNonBlank(records[0]) < 2 || slices.ContainsFunc(records[1], beginsWithDigit) {
		return false
	}
	upper, lower := records[0], records[1]
	spans, closed := 0, false         // spans counts the columns that continue a group; closed is set if another name follows a group
	for i := 1; i < len(upper); i++ { // a first column without a name holds row labels
		switch {
		case !isBlank(lower[i]) && (isBlank(upper[i]) || upper[i] == upper[i-1]):
			spans++
		case spans > 0 && !isBlank(upper[i]):
			closed = true
		}
	}
	// Trailing unnamed columns could also be remarks above a data row that has
	// one word among its numbers, so one word needs more evidence.
	words := wordsAboveDigits(records[1:])
	return spans > 0 && (words > 1 || words == 1 && spans > 1 && closed) && !beginsWithDigit(upper[0]) && !hasPlaceholder(lower)
}

// hasPlaceholder reports whether any cell is a typical stand-in for a number: a word like n/a, or a value like <5 or $80.
func hasPlaceholder(cells []string) bool {
	return slices.ContainsFunc(cells, func(cell string) bool {
		return slices.Contains(placeholders, strings.ToLower(cell)) || !beginsWithDigit(cell) && beginsWithDigit(strings.TrimLeft(cell, "<>~+.($€£"))
	})
}

var placeholders = []string{"na", "n/a", "#n/a", "n.a.", "k.a.", "nan", "null", "none", `\n`, "unknown", "tbd", "-", "--", "–", "?"}

// joinNames uses the lower names, and prefixes a duplicate with the name of its group.
func joinNames(upper, lower []string) []string {
	counts := map[string]int{}
	for _, name := range lower {
		counts[name]++
	}
	names, group := slices.Clone(lower), ""
	for i, name := range lower {
		if !isBlank(upper[i]) {
			group = upper[i]
		}
		if isBlank(name) {
			names[i] = upper[i]
		} else if counts[name] > 1 && group != "" {
			names[i] = group + " " + name
		}
	}
	return names
}

// generatedName names the column at an index that the header leaves without a name.
func generatedName(index int, taken map[string]bool) string {
	name := fmt.Sprintf("column%d", index+1)
	for taken[name] {
		name += "_"
	}
	return name
}
