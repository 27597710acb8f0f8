package http

import (
	"io"

	"github.com/selvedge-db/selvedge/rowfile"
)

// reviewedRows wraps a source of plain JSON, and collects the warnings that package rowfile would report for the same file.
type reviewedRows struct {
	rowSource
	review     *rowfile.Review
	warnings   []string
	rows       int
	eofWarning string // reported if no further row follows
}

func newReviewedRows(source rowSource, fields []string) *reviewedRows {
	s := &reviewedRows{rowSource: source, eofWarning: rowfile.NoRowsWarning}
	s.review = rowfile.NewReview(rowfile.JSON, fields, func(warning string) {
		s.warnings = append(s.warnings, rowfile.Respell(warning, queryParameterName)) // turns --flags into query parameters
	})
	return s
}

func (s *reviewedRows) next() (importRow, error) {
	row, err := s.rowSource.next()
	if err == nil {
		s.rows, s.eofWarning = s.rows+1, ""
	}
	switch {
	case err == io.EOF:
		if s.eofWarning != "" {
			s.warnings, s.eofWarning = append(s.warnings, s.eofWarning), ""
		}
		s.review.End()
	case err == nil && row.err == nil && len(row.text) > 0 && row.text[0] == '{':
		s.review.AddRaw(row.text[:min(row.size, len(row.text))], row.line)
		if _, isLines := s.rowSource.(*jsonLines); isLines && s.rows == 1 {
			// If this stays the only row, it may be a wrapper such as {"data": [...]} around the real rows.
			s.eofWarning = rowfile.WrapperWarning(row.text)
		}
	}
	row.text = nil // a pending row must not keep a long line in memory
	return row, err
}

func (s *reviewedRows) summary() sourceSummary {
	summary := s.rowSource.summary()
	summary.warnings = s.warnings
	return summary
}
