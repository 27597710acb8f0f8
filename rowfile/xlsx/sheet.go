package xlsx

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
)

const (
	maxColumns  = 16384 // Excel's limit: its last column is XFD
	maxRowBytes = 64 << 20
	maxMerges   = 100_000
)

// Kind is the type of a cell's value.
type Kind string

// Kinds of cells. Dates, times and durations have the text of ISO 8601.
const (
	Text       Kind = "text"
	Number     Kind = "number"
	Boolean    Kind = "boolean"
	Date       Kind = "date"
	Time       Kind = "time"
	Timestamp  Kind = "timestamp"
	Duration   Kind = "duration"
	ErrorValue Kind = "error"   // such as #DIV/0!
	Formula    Kind = "formula" // a formula without a stored result; the text is the formula
)

// Cell is a cell that is not empty.
type Cell struct {
	Column int // from 0
	Kind   Kind
	Text   string // a number or a boolean as JSON
	Note   string // why the value may be misleading, worded to follow the cell's name in a warning
}

// Row is a row that is not empty. Its cells are in the order of their columns.
type Row struct {
	Number int // from 1
	Cells  []Cell
}

// Rows is a cursor over a sheet.
type Rows struct {
	workbook *Workbook
	scanner  *scanner
	number   int    // the number of the current row
	stored   []byte // reused buffer for the raw value of a cell
}

// Rows starts reading a sheet.
func (w *Workbook) Rows(sheet Sheet) (*Rows, error) {
	s, err := w.newScanner(sheet.part)
	return &Rows{workbook: w, scanner: s}, err
}

// Next returns the next row, and io.EOF after the last.
func (r *Rows) Next() (Row, error) {
	for {
		e, err := r.scanner.nextElement()
		if err != nil {
			return Row{}, err
		}
		if e.Name.Local != "row" || r.scanner.depth != 3 { // anchors of drawings have an element "row", too
			continue
		}
		number := r.number + 1
		if text := attribute(e, "r"); text != "" {
			n, err := strconv.ParseInt(text, 10, 32)
			if number = int(n); err != nil || number <= r.number {
				return Row{}, corruptionf("row %.20q follows row %d", text, r.number)
			}
		}
		r.number = number
		if cells, err := r.readCells(); err != nil || len(cells) > 0 {
			return Row{number, cells}, err
		}
	}
}

func (r *Rows) readCells() (cells []Cell, err error) {
	column, size := -1, 0
	err = r.scanner.eachChild(func(e xml.StartElement) error {
		if e.Name.Local != "c" {
			return nil
		}
		next := column + 1
		if name := attribute(e, "r"); name != "" {
			next, _ = parseCellName(name)
		}
		if next <= column || next >= maxColumns {
			return corruptionf("cell %.20q of row %d is out of place", attribute(e, "r"), r.number)
		}
		column = next
		cell, err := r.readCell(e, column)
		if size += len(cell.Text); size > maxRowBytes {
			return fmt.Errorf("row %d is longer than %d bytes; remove it from the sheet", r.number, maxRowBytes)
		}
		if cell.Column = column; cell.Text != "" {
			cells = append(cells, cell)
		}
		return err
	})
	return cells, err
}

// readCell reads a cell. An empty cell has no text.
func (r *Rows) readCell(start xml.StartElement, column int) (Cell, error) {
	var formula []byte
	hasValue := false
	r.stored = r.stored[:0]
	err := r.scanner.eachChild(func(e xml.StartElement) (err error) {
		switch e.Name.Local {
		case "v":
			hasValue = true
			r.stored, err = r.scanner.appendText(r.stored[:0])
		case "is":
			r.stored, err = r.scanner.appendRichText(r.stored[:0])
		case "f":
			formula, err = r.scanner.appendText([]byte("="))
		}
		return err
	})
	kind, stored := attribute(start, "t"), string(r.stored)
	switch {
	case err != nil:
		return Cell{}, err
	case formula != nil && stored == "" && (kind != "str" || !hasValue):
		return Cell{Kind: Formula, Text: string(formula)}, nil
	case kind == "str" || kind == "inlineStr":
		return Cell{Kind: Text, Text: unescape(stored)}, nil
	}
	if stored = strings.TrimSpace(stored); stored == "" {
		return Cell{}, nil
	}
	cell, ok, err := r.workbook.cellOf(kind, attribute(start, "s"), stored)
	if err == nil && !ok {
		err = corruptionf("cell %s holds %.40q, which does not fit its type or style", CellName(column, r.number), stored)
	}
	if formula != nil && stored == "0" && r.workbook.needsRecalculation {
		cell.Note = "has a formula with the result 0, which may never have been computed; open the workbook in a spreadsheet program and save it again"
	}
	return cell, err
}

// cellOf decodes a raw value according to the cell's XML attributes t (kind) and s (style). ok is false if the value or the style is invalid.
func (w *Workbook) cellOf(kind, style, stored string) (cell Cell, ok bool, err error) {
	switch kind {
	case "s":
		index, err := strconv.ParseInt(stored, 10, 64)
		if err != nil || index < 0 || index >= w.strings.count {
			return Cell{}, false, nil
		}
		text, err := w.strings.get(index)
		return Cell{Kind: Text, Text: unescape(text)}, true, err
	case "b":
		b, err := strconv.ParseBool(stored)
		return Cell{Kind: Boolean, Text: strconv.FormatBool(b)}, err == nil, nil
	case "e":
		return Cell{Kind: ErrorValue, Text: stored, Note: "holds an error, which is imported as text"}, true, nil
	case "d":
		return isoCell(stored), true, nil
	case "", "n":
		var format numberFormat
		if index, _ := strconv.Atoi(style); index >= 0 && index < len(w.styles) {
			format = w.styles[index]
		} else if index != 0 {
			return Cell{}, false, nil
		}
		cell, ok = w.numberCell(stored, format)
	}
	return cell, ok, nil
}

// isoCell classifies a date that the workbook stores as ISO 8601.
func isoCell(text string) Cell {
	switch {
	case !strings.Contains(text, ":"):
		return Cell{Kind: Date, Text: text}
	case strings.Index(text, "T") > 0:
		return Cell{Kind: Timestamp, Text: text}
	}
	return Cell{Kind: Time, Text: text}
}

// parseCellName reads a name like B7. The column is -1 if there is none.
func parseCellName(name string) (column, row int) {
	letters := 0
	for ; letters < min(len(name), 4) && name[letters]|0x20 >= 'a' && name[letters]|0x20 <= 'z'; letters++ {
		column = column*26 + int(name[letters]|0x20-'a') + 1
	}
	row, _ = strconv.Atoi(name[letters:])
	return column - 1, row
}

// CellName is the name by which a spreadsheet program shows a cell.
func CellName(column, row int) string {
	name := strconv.Itoa(row)
	for column++; column > 0; column = (column - 1) / 26 {
		name = string(rune('A'+(column-1)%26)) + name
	}
	return name
}

// Range is a rectangle of cells with inclusive bounds. Columns count from 0, and rows from 1.
type Range struct{ Left, Top, Right, Bottom int }

var mergeTag = regexp.MustCompile(`^(?:[\w.-]+:)?mergeCell\s[^>]*?\bref\s*=\s*["']([A-Z]{1,3}\d{1,9}):([A-Z]{1,3}\d{1,9})["']`)

// Merges returns the ranges of merged cells, at most maxMerges. They are stored after all rows, so it searches the bytes for
// their tags, which is much faster than parsing the sheet twice.
func (w *Workbook) Merges(sheet Sheet) (merges []Range, err error) {
	part, err := w.open(sheet.part)
	if err != nil {
		return nil, err
	}
	for in, atTag := bufio.NewReaderSize(part, 64<<10), false; ; {
		text, err := in.ReadSlice('<')
		if atTag && len(merges) < maxMerges && bytes.Contains(text, []byte("mergeCell")) {
			if match := mergeTag.FindSubmatch(text); match != nil {
				var m Range
				m.Left, m.Top = parseCellName(string(match[1]))
				m.Right, m.Bottom = parseCellName(string(match[2]))
				merges = append(merges, m)
			}
		}
		if atTag = err == nil; err == io.EOF {
			return merges, nil
		} else if err != nil && err != bufio.ErrBufferFull {
			return nil, err
		}
	}
}
