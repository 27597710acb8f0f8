package http

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// Bounds of an import's reply.
const (
	maxImportDetails = 1000
	maxBadRows       = 10_000
	maxBadRowBytes   = 2 << 10 // of a document that is shown with its error
	maxPreviewRows   = 20
)

// importReport sums up the batches of an import, in bounded memory.
type importReport struct {
	fromFile    bool // package rowfile has read the rows
	withDetails bool

	rows, parsed, lastLine            int
	created, updated, ignored, errors int
	undecidedRows                     int        // failed rows that a retry may still write
	undecidedErr                      *api.Error // the error of the first such row
	errorCounts                       [][2]int   // error number and count
	details                           []string
	badRows                           []importRow // sorted by line
	preview                           []value.Value
	warnings                          []string // of the writes
}

func (r *importReport) written() int { return r.created + r.updated }

// warn adds the warnings that no earlier batch had.
func (r *importReport) warn(warnings []string) {
	for _, warning := range warnings {
		if !slices.Contains(r.warnings, warning) {
			r.warnings = append(r.warnings, warning)
		}
	}
}

// add counts a batch. parsed holds the rows that were passed to the service,
// and outcomes holds their results.
func (r *importReport) add(batch []importRow, parsed []*importRow, outcomes *api.ImportReply) {
	before := len(r.badRows)
	for i, index := range outcomes.Failed {
		row := *parsed[index]
		if row.err = outcomes.Errs[i]; r.fromFile {
			r.addBadRow(row, "line", row.line)
		} else { // clients identify the rows of a JSON request by position
			r.addBadRow(row, "row", r.parsed+index+1)
		}
	}
	for _, row := range batch {
		if r.lastLine = row.line; row.err != nil {
			r.addBadRow(row, "line", row.line)
		}
	}
	slices.SortStableFunc(r.badRows[before:], func(a, b importRow) int { return cmp.Compare(a.line, b.line) })
	r.badRows = r.badRows[:min(len(r.badRows), maxBadRows)]
	r.rows, r.parsed = r.rows+len(batch), r.parsed+len(parsed)
	r.created, r.updated, r.ignored = r.created+outcomes.Created, r.updated+outcomes.Updated, r.ignored+outcomes.Ignored
}

func (r *importReport) addBadRow(row importRow, unit string, number int) {
	r.errors++
	r.errorCounts = tally(r.errorCounts, row.err.Num)
	if row.err.Undecided() {
		r.undecidedRows++
		r.undecidedErr = cmp.Or(r.undecidedErr, row.err)
	}
	if r.withDetails && len(r.details) < maxImportDetails {
		r.details = append(r.details, fmt.Sprintf("%s %d: %s", unit, number, row.err.Message))
	}
	if !r.withDetails || row.size > maxBadRowBytes {
		row.document = value.Null()
	}
	r.badRows = append(r.badRows, row)
}

func (r *importReport) addPreview(documents []value.Value) {
	r.preview = append(r.preview, documents[:min(len(documents), maxPreviewRows-len(r.preview))]...)
}

// firstError is the error of the first bad row, with its line.
func (r *importReport) firstError() *api.Error {
	return atLine(r.badRows[0].err, r.badRows[0].line, -1)
}

// members returns the report as the JSON fields of the reply.
func (r *importReport) members(source sourceSummary, dryRun bool) []value.Member {
	count := func(name string, n int) value.Member { return member(name, value.Int(int64(n))) }
	members := []value.Member{count("created", r.created), count("updated", r.updated), count("ignored", r.ignored),
		count("errors", r.errors), count("empty", source.empty), count("rows", r.rows)}
	if r.undecidedRows > 0 {
		members = append(members, count("undecided", r.undecidedRows))
	}
	if r.withDetails {
		members = append(members, member("details", textArray(r.details)))
	}
	if len(r.badRows) > 0 {
		members = append(members, member("badRows", each(r.badRows, badRowValue)))
	}
	if r.fromFile || dryRun {
		text, _ := json.Marshal(source.detected) // it has only texts and numbers
		detected, _ := value.Parse(text, value.Limits{Bytes: len(text)})
		members = append(members, member("detected", detected))
	}
	if r.fromFile || dryRun || len(source.warnings) > 0 {
		members = append(members, member("warnings", textArray(source.warnings)))
	}
	if dryRun {
		members = append(members, member("preview", value.Array(r.preview...)))
	}
	return members
}

func badRowValue(row *importRow) value.Value {
	members := []value.Member{member("line", value.Int(int64(row.line))), member("errorNum", value.Int(int64(row.err.Num))), str("errorMessage", row.err.Message)}
	if !row.document.IsNull() {
		members = append(members, member("document", row.document))
	}
	return value.Object(members...)
}
