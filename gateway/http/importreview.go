package http

import (
	"io"

	"github.com/selvedge-db/selvedge/rowfile"
)

// reviewedRows gives plain JSON the warnings that package rowfile gives the same file.
type reviewedRows struct {
	rowSource
	review   *rowfile.Review
	warnings []string
}

func newReviewedRows(source rowSource, fields []string) *reviewedRows {
	s := &reviewedRows{rowSource: source}
	s.review = rowfile.NewReview(rowfile.JSON, fields, func(warning string) {
		s.warnings = append(s.warnings, rowfile.Respell(warning, parameterOf))
	})
	return s
}

func (s *reviewedRows) next() (importRow, error) {
	row, err := s.rowSource.next()
	switch {
	case err == io.EOF:
		s.review.End()
	case err == nil && row.err == nil && len(row.text) > 0 && row.text[0] == '{':
		s.review.AddRaw(row.text[:min(row.size, len(row.text))], row.line)
	}
	row.text = nil // a pending row must not keep a long line in memory
	return row, err
}

func (s *reviewedRows) summary() sourceSummary {
	summary := s.rowSource.summary()
	summary.warnings = s.warnings
	return summary
}
