package rowfile

import (
	"fmt"

	"github.com/selvedge-db/selvedge/rowfile/xlsx"
)

// maxSheetWarnings limits the warnings about a sheet with thousands of columns.
const maxSheetWarnings = 20

// reviewCell warns of empty texts among numbers, whichever come first, and records what the texts of a column without a type look like.
func (s *sheetSource) reviewCell(c *sheetColumn, cell xlsx.Cell, row int) {
	if c.firstEmptyRow > 0 && differInJSON(c.firstKind, xlsx.Text) {
		s.warnOnce(c, xlsx.Cell{Column: cell.Column}, c.firstEmptyRow, "is empty and becomes an empty text; "+s.options.emptyAdvice()+" makes it null")
		c.firstEmptyRow = 0
	}
	if cell.Kind != xlsx.Text || c.textKinds.has(otherText) || isBlank(cell.Text) {
		return
	}
	if c.textKinds == 0 {
		c.firstText = example{row, cell.Text}
	}
	c.textKinds |= 1 << classify(trimBlanks([]byte(cell.Text)))
}

// warnOfTextColumns warns of columns whose texts all look like numbers, or all like dates.
func (s *sheetSource) warnOfTextColumns() {
	for i := range s.columns {
		c := &s.columns[i]
		first, numberType := xlsx.Cell{Column: i, Text: c.firstText.text}, Number
		if c.textKinds&needsComma != 0 {
			numberType = DecimalComma
		}
		switch {
		case c.textKinds == 0 || identifierFieldPattern.MatchString(c.name) || codeColumnPattern.MatchString(c.name):
		case c.textKinds&^numberKinds == 0:
			s.warnOnce(c, first, c.firstText.line, fmt.Sprintf("is a number that was typed as text, and stays text; --types '%s=%s' converts the column", c.name, numberType))
		case c.textKinds == 1<<localDate && s.dates == nil:
			s.warnOnce(c, first, c.firstText.line, "is a date that was typed as text, and stays as it is; --date-format makes it ISO 8601")
		}
	}
}

// warnOnce adds a warning about a cell, once for each column and remark.
func (s *sheetSource) warnOnce(c *sheetColumn, cell xlsx.Cell, row int, remark string) {
	if len(s.warned) > maxSheetWarnings || s.warned[c.name+remark] {
		return
	}
	if s.warned[c.name+remark] = true; len(s.warned) > maxSheetWarnings {
		s.reader.warnf("more columns have warnings like these")
		return
	}
	s.reader.warnf("cell %s (%.40q in column %.200q) %s", xlsx.CellName(cell.Column, row), cell.Text, c.name, remark)
}
