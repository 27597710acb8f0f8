package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/rowfile"
)

// maxLinesPerKind is how many bad rows with the same kind of error are printed individually. The rest share one line per batch.
const maxLinesPerKind = 5

// maxErrorKinds bounds rowReport.counts. Error messages can quote values, so they may all differ.
const maxErrorKinds = 1000

// rowReport prints the progress, the warnings and the bad rows of one input.
type rowReport struct {
	file            string
	out             io.Writer
	progress        *progress.Progress
	counts          map[string]int // how often each kind of error and each hint was printed
	warningsPrinted int
}

// printWarnings prints the reader's new warnings.
func (r *rowReport) printWarnings(source *rowfile.Reader) {
	warnings := source.Warnings()
	for _, warning := range warnings[r.warningsPrinted:] {
		fmt.Fprintf(r.out, "%s: %s\n", r.file, warning)
	}
	r.warningsPrinted = len(warnings)
}

func (r *rowReport) end(source *rowfile.Reader) {
	r.progress.Close()
	r.printWarnings(source)
}

// printBadRows prints bad rows, which must be sorted by line. advice, which may be nil, says what to do about a row.
func (r *rowReport) printBadRows(bad []indexedRow, advice func(*indexedRow) string) {
	var kinds []string
	unlisted := map[string][]int{}
	for _, row := range bad {
		kind := rowErrorKind(row.Err)
		if r.counts[kind] >= maxLinesPerKind {
			if unlisted[kind] == nil {
				kinds = append(kinds, kind)
			}
			unlisted[kind] = append(unlisted[kind], row.Line)
			continue
		}
		if r.counts[kind] > 0 || len(r.counts) < maxErrorKinds {
			r.counts[kind]++
		}
		r.progress.Message(fmt.Sprintf("%s:%d: %v", r.file, row.Line, row.Err))
		if advice == nil {
			continue
		}
		if hint := advice(&row); hint != "" && r.counts[hint] == 0 {
			r.counts[hint]++
			r.progress.Message(hint)
		}
	}
	for _, kind := range kinds {
		lines := unlisted[kind]
		r.progress.Message(fmt.Sprintf("%s: and %d more, %s: %s", r.file, len(lines), formatLineRanges(lines), kind))
	}
}

// rowErrorKind returns the text by which bad rows are grouped. For a server error it keeps the error number and the text before
// the colon, which excludes the row's own values.
func rowErrorKind(err error) string {
	var serverErr *client.Error
	if !errors.As(err, &serverErr) || serverErr.ErrorNum == 0 {
		return err.Error()
	}
	kind := *serverErr
	kind.Message, _, _ = strings.Cut(serverErr.Message, ": ")
	return kind.Error()
}

// duplicateAdvice returns advice for a row with a duplicate _key or unique value, or "".
func (r *importRun) duplicateAdvice(ctx context.Context, row *indexedRow) string {
	var serverErr *client.Error
	if !errors.As(row.Err, &serverErr) || serverErr.ErrorNum != client.NumUniqueViolated {
		return ""
	}
	if serverErr.Code == codeDuplicateKey {
		if r.flags.overwrite {
			return ""
		}
		return "where a document with that _key is there already, --overwrite replaces it"
	}
	if r.state.DetectedFormat.Format != rowfile.CSV {
		return ""
	}
	if r.uniqueFields == nil {
		coll, _ := r.client.Properties(ctx, r.flags.to) // without them there is only no advice
		r.uniqueFields = new(slices.Concat(coll.Invariants.Unique...))
	}
	for _, field := range *r.uniqueFields {
		if bytes.Contains(row.Document, append(rowfile.AppendString(nil, field), `:""`...)) {
			return "the field " + field + " is empty, and empty texts are equal; --null '' makes empty fields null, which a unique key allows more than once"
		}
	}
	return ""
}

// formatLineRanges formats ascending line numbers as ranges.
func formatLineRanges(lines []int) string {
	var b strings.Builder
	b.WriteString("line")
	if len(lines) > 1 {
		b.WriteByte('s')
	}
	for i := 0; i < len(lines); {
		last := i
		for last+1 < len(lines) && lines[last+1] == lines[last]+1 {
			last++
		}
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, " %d", lines[i])
		if last > i {
			fmt.Fprintf(&b, " to %d", lines[last])
		}
		i = last + 1
	}
	return b.String()
}
