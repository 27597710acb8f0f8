package rowfile

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/rowfile/xlsx"
)

// A spreadsheet made for people often has a title above its table, a header of two rows, or notes below. To import the table, this file turns
// the rows of an Excel sheet into the records of the CSV reader, and reuses its heuristics. The first rows (head) are read ahead to find the
// header among them.

// maxSheetHeadBytes bounds the texts of the rows that are read ahead to find the header.
const maxSheetHeadBytes = 4 << 20

// openWorkbook reads one sheet of a workbook.
func (r *Reader) openWorkbook(parts xlsx.Parts, tempDir string, o Options) error {
	if err := o.checkApplicable(XLSX, "key", "sheet", "columns", "skip-lines", "null", "from-prefix", "to-prefix", "types", "date-format"); err != nil {
		return err
	}
	book, err := xlsx.Open(parts, xlsx.TempStorage{Dir: tempDir, Reserve: o.budget().ReserveDisk})
	if err != nil {
		return err
	}
	r.closers = append(r.closers, book)
	sheet, err := r.chooseSheet(book, o.Sheet)
	if err != nil {
		return err
	}
	r.detected.Format, r.detected.Sheet = XLSX, sheet.Name
	s := &sheetSource{reader: r, options: o, warned: map[string]bool{}}
	if err := s.open(book, sheet); err != nil {
		return fmt.Errorf("sheet %q: %w", sheet.Name, err)
	}
	r.source = s
	return nil
}

// chooseSheet finds the sheet with a name, or without a name the first visible one that has data.
func (r *Reader) chooseSheet(book *xlsx.Workbook, name string) (xlsx.Sheet, error) {
	var names []string
	for _, sheet := range book.Sheets {
		names = append(names, sheet.Name)
	}
	if name != "" {
		i := slices.Index(names, name)
		if i < 0 {
			i = slices.IndexFunc(names, func(other string) bool { return strings.EqualFold(strings.TrimSpace(other), strings.TrimSpace(name)) })
		}
		if i < 0 {
			return xlsx.Sheet{}, fmt.Errorf("--sheet %q: the workbook has no such sheet; it has %s", name, quotedList(names))
		}
		return book.Sheets[i], nil
	}
	for i, sheet := range book.Sheets {
		if sheet.Hidden {
			continue
		}
		rows, err := book.Rows(sheet)
		if err == nil {
			_, err = rows.Next()
		}
		if err == io.EOF {
			continue
		}
		if err == nil && len(names) > 1 {
			r.warnf("sheet %q is read; the workbook also has %s, and --sheet chooses one", sheet.Name, quotedList(slices.Delete(names, i, i+1)))
		}
		return sheet, err
	}
	return xlsx.Sheet{}, fmt.Errorf("no visible sheet of the workbook has data; it has %s, and --sheet reads a hidden one", quotedList(names))
}

// open finds the columns, and stops before the first row of data.
func (s *sheetSource) open(book *xlsx.Workbook, sheet xlsx.Sheet) error {
	merges, err := book.Merges(sheet) // this also verifies the checksum before any row is given out
	if err != nil {
		return err
	}
	rows, err := book.Rows(sheet)
	if err != nil {
		return err
	}
	head, err := readHead(rows, s.linesToSkip())
	if err != nil {
		return err
	}
	for _, row := range head {
		s.reader.detected.SheetWidth = max(s.reader.detected.SheetWidth, row.Cells[len(row.Cells)-1].Column+1)
	}
	names, last := s.options.Columns, s.linesToSkip()
	if len(names) == 0 {
		if names, last, err = s.readHeader(head, merges); err != nil {
			return err
		}
	}
	head = slices.DeleteFunc(head, func(row xlsx.Row) bool { return row.Number <= last })
	if i := slices.IndexFunc(merges, func(m xlsx.Range) bool { return m.Top > last }); i >= 0 {
		s.reader.warnf("cells are merged among the rows, first at %s; the value is imported for the first of them only", xlsx.CellName(merges[i].Left, merges[i].Top))
	}
	if err := s.setColumns(names); err != nil {
		return err
	}
	var passes []func(*bodyReader) error
	if s.options.AutoTypes {
		passes = append(passes, s.inferTypes)
	}
	if s.dates != nil && s.dates.hasZone {
		passes = append(passes, s.measureFractions)
	}
	for _, pass := range passes {
		all, err := book.Rows(sheet)
		if err == nil {
			err = pass(s.openBody(names, last, nil, all))
		}
		if err != nil {
			return err
		}
	}
	s.describeColumns(head)
	s.body = s.openBody(names, last, head, rows)
	return nil
}

// openBody applies the rules of CSV for empty rows and repeated headers to the rows below the header.
func (s *sheetSource) openBody(names []string, lastHeaderRow int, head []xlsx.Row, rows *xlsx.Rows) *bodyReader {
	left := max(slices.IndexFunc(names, func(name string) bool { return name != "" }), 0)
	in := &sheetRecords{head: head, rows: rows, options: &s.options, lastRow: lastHeaderRow, left: left, width: len(names)}
	return &bodyReader{source: in, names: names[left:]}
}

// sheetRecords returns the rows of a sheet as records.
type sheetRecords struct {
	head        []xlsx.Row // read ahead
	rows        *xlsx.Rows
	options     *Options
	lastRow     int   // the number of the last row consumed
	left, width int   // the first column of the table, and the one after its last
	size        int64 // expanded bytes so far, for Options.MaxExpanded
	record      record
}

// isNull implements recordSource. bodyReader calls it only for the field of an empty row.
func (s *sheetRecords) isNull([]byte) bool { return true }

func (s *sheetRecords) next() (*record, error) {
	for len(s.head) == 0 {
		row, err := s.rows.Next()
		if err != nil {
			return nil, err
		}
		// Shared strings repeat, so the rows can be far larger than the XML.
		for _, cell := range row.Cells {
			s.size += int64(len(cell.Text))
		}
		s.size += int64(max(s.width, row.Cells[len(row.Cells)-1].Column))
		if err := s.options.checkExpanded(s.size); err != nil {
			return nil, err
		}
		if row.Number > s.lastRow {
			s.head = append(s.head, row)
		}
	}
	row := s.head[0]
	if row.Number > s.lastRow+1 && s.width-s.left > 1 { // one empty line stands for a gap, which sets notes off from the table
		s.lastRow = row.Number - 1
		return &record{line: s.lastRow, fields: []field{{}}}, nil
	}
	s.head[0], s.head, s.lastRow = xlsx.Row{}, s.head[1:], row.Number
	left := min(s.left, row.Cells[0].Column)
	fields := append(s.record.fields[:0], make([]field, max(s.width, row.Cells[len(row.Cells)-1].Column+1)-left)...)
	for _, cell := range row.Cells {
		fields[cell.Column-left].text = []byte(cell.Text)
	}
	s.record = record{line: row.Number, lastLine: row.Number, fields: fields, cells: row.Cells}
	return &s.record, nil
}

func (s *sheetSource) linesToSkip() int {
	if s.options.SkipLines == nil {
		return 0
	}
	return *s.options.SkipLines
}

// readHead reads the first rows after skipRows, which are then searched for the header.
func readHead(rows *xlsx.Rows, skipRows int) (head []xlsx.Row, err error) {
	for size := 0; len(head) < maxHeaderScanRecords && size < maxSheetHeadBytes; {
		row, err := rows.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
		if row.Number > skipRows {
			head = append(head, row)
			for _, cell := range row.Cells {
				size += len(cell.Text)
			}
		}
	}
	return head, nil
}

// readHeader returns the names of the columns and the last row that they take.
func (s *sheetSource) readHeader(head []xlsx.Row, merges []xlsx.Range) (names []string, last int, err error) {
	if len(head) == 0 {
		return nil, 0, errNoHeader
	}
	// Records start at the first used column, so that the CSV rules also apply to
	// a table that does not start in column A.
	first := head[0].Number
	left := slices.MinFunc(head, func(a, b xlsx.Row) int { return a.Cells[0].Column - b.Cells[0].Column }).Cells[0].Column
	records := headRecords(head, left)
	h := header{rows: 1, names: records[0]}
	if s.options.SkipLines == nil {
		if h, err = findHeader(records); errors.Is(err, errNoHeader) {
			return nil, 0, err
		} else if err != nil { // the line numbers in err are not the sheet's row numbers
			return nil, 0, oneNameError(1, first+h.above, first+h.above, len(h.names))
		}
		// Merged cells can reveal a two-row header that the texts alone do not.
		for upper := max(h.above-1, 0); h.rows == 1 && upper <= h.above && upper+1 < len(records); upper++ {
			if isGroupRow(merges, first+upper, left, records[upper], records[upper+1]) {
				h = header{above: upper, rows: 2, names: joinNames(records[upper], records[upper+1])}
			}
		}
	}
	if from, to, ok := skippedTable(records[:h.above+h.rows-1]); ok {
		s.reader.warnOfSkippedTable(first+from, first+to, first+from-1)
	}
	top := first + h.above
	s.reader.detected.LinesAboveHeader, s.reader.detected.LinesAboveRows = top-1, top+h.rows-1
	switch s.reader.detected.HeaderLine = top; {
	case h.rows == 2:
		s.reader.warnf("rows %d and %d are read as one header; --skip-lines %d takes the names from row %[1]d alone", top, top+1, top-1)
	case h.above > 0:
		s.reader.warnf("row %d has the column names; --skip-lines %d takes them from row %d", top, first-1, first)
	case slices.ContainsFunc(h.names, func(name string) bool { return IsNumber(name) && !isYear(name) }):
		s.reader.warnf("row %d is read as the header, though it has numbers; if it is data, name the columns with --columns", top)
	}
	return append(make([]string, left), h.names...), top + h.rows - 1, nil
}

// headRecords returns the first rows from column left on as texts, all of one width. The empty rows between them are records,
// too.
func headRecords(head []xlsx.Row, left int) [][]string {
	first, width := head[0].Number, 0
	for _, row := range head {
		width = max(width, row.Cells[len(row.Cells)-1].Column+1-left)
	}
	records := make([][]string, min(head[len(head)-1].Number-first+1, maxHeaderScanRecords))
	for i := range records {
		records[i] = make([]string, width)
	}
	for _, row := range head {
		for _, cell := range row.Cells {
			if row.Number-first < len(records) {
				records[row.Number-first][cell.Column-left] = strings.TrimSpace(cell.Text)
			}
		}
	}
	return records
}

// isGroupRow reports whether a row is the upper row of a two-row header: one of
// its merged cells spans several names, and the row below has no numbers other
// than years. A merged title differs in being alone in its row.
func isGroupRow(merges []xlsx.Range, row, left int, upper, lower []string) bool {
	if countNonBlank(upper) < 2 || slices.ContainsFunc(lower, func(cell string) bool { return beginsWithDigit(cell) && !isYear(cell) }) {
		return false
	}
	return slices.ContainsFunc(merges, func(m xlsx.Range) bool {
		from, to := m.Left-left, min(m.Right-left+1, len(lower))
		return m.Top == row && m.Bottom == row && from >= 0 && from < to && upper[from] != "" && countNonBlank(lower[from:to]) > 1
	})
}
