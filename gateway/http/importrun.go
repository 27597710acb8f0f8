package http

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/rowfile"
	"github.com/selvedge-db/selvedge/value"
)

const (
	importBatchRows  = 5000
	importBatchBytes = 4 << 20
	// importBatchTimeout is the default deadline of each batch of a file. It is long, so that a brief overload does not fail a long upload.
	importBatchTimeout = time.Minute
)

// importRow is one row of an import: its document, or the error that prevented parsing it.
type importRow struct {
	line, size int
	text       []byte // for plain JSON, the input from the start of the row; valid until the next row is read
	document   value.Value
	err        *api.Error
}

// rowSource returns the rows of a body, and io.EOF after the last.
type rowSource interface {
	next() (importRow, error)
	summary() sourceSummary
}

// sourceSummary describes the input that a rowSource has read so far.
type sourceSummary struct {
	detected rowfile.Detected
	warnings []string
	empty    int // blank lines
}

// importRun is one request to POST /import. It reads rows from the body and writes them in batches, so a failure can leave earlier
// batches written. The body is either plain JSON, whose documents are taken as written, or a file (report.fromFile), such as CSV or
// Parquet, which package rowfile converts.
type importRun struct {
	q           *request
	request     api.ImportRequest // the request for the next batch
	dryRun      bool
	stopOnError bool // stop at the first batch with a bad row
	source      rowSource
	pending     []importRow // read and not written yet
	exhausted   bool        // the source has no more rows
	report      importReport
}

// importLines answers POST /import?collection=, whose body is JSON or a file of any format that package rowfile reads.
func (q *request) importLines() error {
	run, err := q.newImportRun()
	if err != nil {
		return err
	}
	kind := q.query.get("type")
	options, err := q.query.fileOptions()
	switch {
	case err != nil:
		return err
	case kind != "" && kind != "auto" && kind != "documents" && kind != "list" && kind != "array":
		return api.Fail(api.BadParameter, "type=%s: want auto, documents or list", quote(kind))
	case kind != "" && kind != "auto" && options.anyParameter != "":
		return api.Fail(api.BadParameter, "type=%s takes JSON as it is written, and %s is for files; leave one of them out", kind, options.anyParameter)
	}
	if err := cmp.Or(api.CheckImport(q.server.service, &q.call, &run.request, run.dryRun), q.call.Refuse(edition.ImportParameters, run.ignoredParameterWarnings()...)); err != nil {
		return err
	}
	if kind == "" && run.request.PrimaryKey == "_id" { // the caller chooses the keys, so a MongoDB export is not converted
		kind = "auto"
	}
	if options.anyParameter == "" { // the request sets no option of file formats
		if run.source, err = openJSON(q.bodyStream(), kind, q.server.service.Limits().BodyBytes, q.documentLimit()); err != nil {
			return err
		}
		if run.source != nil && q.query.get("type") == "" {
			run.source = newReviewedRows(run.source, run.request.KnownFields(&q.call)) // adds the warnings that a file import would give
		}
	}
	if run.source != nil {
		err = run.writeAll()
	} else {
		var file *fileRows
		options.Fields = run.request.KnownFields(&q.call)
		if file, err = q.openFile(options); err != nil {
			return err
		}
		err = run.writeFile(file)
	}
	if err == nil {
		err = run.failIfNoRowAccepted()
	}
	return run.sendReport(err)
}

// writeFile closes the file before the reply, so that a slow client holds neither memory nor disk space.
func (r *importRun) writeFile(file *fileRows) error {
	defer file.close()
	r.source, r.report.fromFile = file, true
	return r.writeAll()
}

func (q *request) importWriter() api.ImportWriter {
	return dispatch.ImportWriter(q.server.backend, &q.api, importBatchTimeout)
}

func (q *request) newImportRun() (*importRun, error) {
	if err := q.unconditional(); err != nil { // refuses conditional headers
		return nil, err
	}
	run := &importRun{q: q, request: api.ImportRequest{Collection: q.query.get("collection"), OnDuplicate: q.query.get("onDuplicate"),
		PrimaryKey: q.query.get("primaryKey"), FromPrefix: q.query.get("fromPrefix"), ToPrefix: q.query.get("toPrefix"), Writer: q.importWriter()}}
	onError := q.query.choice("onError")
	if run.stopOnError = onError == "stop"; !run.stopOnError && onError != "" && onError != "skip" {
		return nil, api.Fail(api.BadParameter, "onError=%s: want skip or stop", quote(onError))
	}
	return run, q.query.flags(flagPlace{"overwrite", &run.request.Overwrite}, flagPlace{"complete", &run.request.Complete},
		flagPlace{"details", &run.report.withDetails}, flagPlace{"dryRun", &run.dryRun})
}

// writeAll writes the rows in batches. Their boundaries depend only on the body, so a retry has the same batches.
// An all-or-nothing import (Complete) must fit into one batch. Except in a dry run, a body within the limits of an ordinary
// request is also one batch if:
//   - it is plain JSON and stopOnError is off, or
//   - the request has an idempotency key and is outside a transaction.
func (r *importRun) writeAll() error {
	limits := r.q.server.service.Limits()
	repeatable := r.q.call.Idempotency != "" && r.q.transaction() == "" && !r.dryRun
	if r.request.Complete || repeatable || !r.report.fromFile && !r.stopOnError && !r.dryRun {
		if err := r.read(limits.Items, limits.BodyBytes); err != nil {
			return err
		}
		if r.exhausted {
			return cmp.Or(r.write(r.pending, r.report.fromFile), r.stopError())
		}
		if r.request.Complete {
			return tooLargeForComplete(len(r.pending), limits)
		}
	}
	rows := min(importBatchRows, limits.Items)
	for {
		if err := r.read(rows, importBatchBytes); err != nil {
			if r.dryRun { // the preview shows the rows before the read error
				return errors.Join(err, r.write(r.pending, true))
			}
			return err
		}
		if repeatable {
			if err := r.refuseKeyless(); err != nil {
				return err
			}
		}
		n := batchLength(r.pending, rows)
		if err := cmp.Or(r.write(r.pending[:n], true), r.stopError()); err != nil {
			return err
		}
		clear(r.pending[:n])
		r.pending = r.pending[n:]
		switch {
		case r.exhausted && len(r.pending) == 0:
			return nil
		// A row has failed, but a retry may still write it. Stop, so that later rows with the same key do not overtake it.
		case r.report.undecidedErr != nil:
			return r.report.undecidedErr
		}
	}
}

// stopError is the error with which onError=stop ends the import, if there is one.
func (r *importRun) stopError() error {
	if r.stopOnError && r.report.errors > 0 && !r.dryRun {
		return r.report.firstError()
	}
	return nil
}

// refuseKeyless refuses rows without a key in a request with an idempotency
// key. An import of many batches can outlast the idempotency records of its
// first ones, and a retry then recognizes a row only by its key.
func (r *importRun) refuseKeyless() error {
	if name := r.request.PrimaryKey; name != "" && name != "_key" {
		return nil
	}
	for i := range r.pending {
		row := &r.pending[i]
		if row.err != nil || row.document.Kind() != value.KindObject {
			continue
		}
		if key, ok := row.document.Get("_key"); !ok || key.Kind() == value.KindString && key.Str() == "" {
			return api.Fail(api.BadParameter, "line %d has no _key: an import beyond limits.batch or limits.body can last longer than its Idempotency-Key is "+
				"remembered, and a repeat would write the row twice; name a key with primaryKey, leave the header out, or use selvedge import", row.line)
		}
	}
	return nil
}

func tooLargeForComplete(rows int, limits api.Limits) error {
	const advice = "in one transaction; leave complete out, or split the file"
	if rows > limits.Items {
		return api.Fail(api.BadParameter, "complete=true: at most %d rows are written %s", limits.Items, advice)
	}
	return api.Fail(api.BodyTooLarge, "at most %d bytes are written %s", limits.BodyBytes, advice)
}

// read adds to the pending rows until they exceed one of the bounds, or the source ends.
func (r *importRun) read(maxRows int, bytes int64) error {
	if r.report.fromFile {
		if err := r.q.renewDeadline(true); err != nil {
			return err
		}
	}
	for i := range r.pending {
		bytes -= int64(r.pending[i].size)
	}
	for !r.exhausted && len(r.pending) <= maxRows && bytes >= 0 {
		row, err := r.source.next()
		if r.exhausted = err == io.EOF; r.exhausted {
			break
		}
		if err != nil {
			return err
		}
		r.pending, bytes = append(r.pending, row), bytes-int64(row.size)
		r.exhausted = row.err != nil && r.stopOnError && !r.dryRun
	}
	return nil
}

// batchLength returns the number of pending rows that go into the next batch.
func batchLength(pending []importRow, maxRows int) (n int) {
	for bytes := 0; n < min(maxRows, len(pending)) && bytes < importBatchBytes; n++ {
		bytes += pending[n].size
	}
	return n
}

// write writes one batch, or checks it in a dry run. Each batch has a deadline
// of its own, and fails if the caller has lost the right to write.
func (r *importRun) write(batch []importRow, longDeadline bool) error {
	q := r.q
	if err := q.renewDeadline(longDeadline); err != nil {
		return err
	}
	parsed := make([]*importRow, 0, len(batch))
	r.request.Rows = make([]value.Value, 0, len(batch))
	for i := range batch {
		row := &batch[i]
		if row.err == nil {
			parsed, r.request.Rows = append(parsed, row), append(r.request.Rows, row.document)
		} else if r.request.Complete && !r.dryRun {
			return atLine(row.err, row.line, row.line-1)
		}
	}
	var reply api.ImportReply
	var err error
	switch {
	case r.dryRun:
		var documents []value.Value
		documents, reply = api.PreviewImport(&r.request)
		r.report.addPreview(documents)
	// With Overwrite, the first write empties the collection. The next two cases skip the write, so that neither unreadable input
	// nor a misspelt primaryKey does that.
	case len(parsed) == 0 && (r.report.fromFile || r.report.rows+len(batch) > 1 && r.isNotJSON()):
	case r.request.Overwrite && r.report.rows+len(batch) > 0 && r.hasNoDocuments():
		_, reply = api.PreviewImport(&r.request)
	default:
		reply, err = q.server.service.Import(q.ctx, &q.call, r.request)
		if r.report.warn(reply.Warnings); err != nil {
			if e := api.AsError(err); r.request.Complete && e.Index >= 0 && e.Index < len(parsed) {
				return atLine(e, parsed[e.Index].line, e.Index)
			}
			return err
		}
		r.request.Overwrite = false
	}
	r.request.Batch++
	r.report.add(batch, parsed, &reply)
	return nil
}

// hasNoDocuments reports whether all rows of the batch are refused before they reach the collection.
func (r *importRun) hasNoDocuments() bool {
	documents, _ := api.PreviewImport(&r.request)
	return len(documents) == 0
}

// renewDeadline starts a new deadline for the next step of an import, and rechecks the caller's access. With longDeadline, the
// default is importBatchTimeout.
func (q *request) renewDeadline(longDeadline bool) error {
	if err := q.hr.Context().Err(); err != nil {
		return err
	}
	api.GiveWay(q.hr.Context(), &q.call) // yields the processor to other requests
	q.cancel()
	if longDeadline && q.header("Selvedge-Deadline") == "" {
		q.ctx, q.cancel = q.server.service.WithDefaultDeadline(q.hr.Context(), q.api.Operation, importBatchTimeout)
	} else if _, err := q.context(); err != nil {
		return err
	}
	return q.api.Recheck()
}

// isNotJSON reports whether a body that was declared as JSON Lines has no line that begins an object.
func (r *importRun) isNotJSON() bool {
	source := r.source
	if reviewed, ok := source.(*reviewedRows); ok {
		source = reviewed.rowSource
	}
	lines, ok := source.(*jsonLines)
	return ok && !lines.withHeaderRow && !lines.sawObject
}

// failIfNoRowAccepted fails a file import in which no row was accepted, because a
// success would hide that.
func (r *importRun) failIfNoRowAccepted() error {
	report := &r.report
	switch {
	case r.dryRun || report.written()+report.ignored > 0 || report.undecidedErr != nil:
		return nil
	case report.rows > 1 && report.parsed == 0 && r.isNotJSON():
		return api.Fail(api.BadJSON, "no line is a JSON object; leave type out to have the format detected")
	case !report.fromFile:
		return nil
	case report.rows == 0:
		return api.Fail(api.BadFile, "it has no rows when read as %s", r.source.summary().detected)
	}
	first := report.firstError()
	first.Message = fmt.Sprintf("no row of %d was imported; %s", report.rows, first.Message)
	return first
}

// sendReport replies with the report. An error includes the report too, unless that
// is still empty.
func (r *importRun) sendReport(err error) error {
	q := r.q
	source := r.source.summary()
	source.warnings = slices.Concat(source.warnings, r.ignoredParameterWarnings(), r.report.warnings)
	if err == nil && r.request.Overwrite && !r.dryRun { // the first write clears Overwrite
		source.warnings = append(source.warnings, "the collection was not emptied, because no row is valid; details=true lists the errors")
	}
	members := r.report.members(source, r.dryRun)
	q.errorCounts(r.report.errorCounts)
	if err == nil && r.dryRun {
		return q.plainOK(http.StatusOK, members)
	}
	if err == nil {
		return q.plainOK(http.StatusCreated, members)
	}
	e := *api.AsError(err)
	if r.report.fromFile || r.report.rows+len(r.report.warnings) > 0 {
		q.errorMembers = members
	}
	if r.report.written() > 0 || r.report.undecidedErr != nil {
		e.Message += fmt.Sprintf("; the import stopped after line %d, and the %d rows that it wrote stay", r.report.lastLine, r.report.written())
		if q.call.Idempotency == "" { // a client that retries automatically would write those rows twice
			e.RetryAfter = 0
		}
	}
	return &e
}

// atLine returns a copy of a row's error that names its line.
func atLine(err *api.Error, line, index int) *api.Error {
	e := *err
	e.Message, e.Index = fmt.Sprintf("line %d: %s", line, e.Message), index
	return &e
}
