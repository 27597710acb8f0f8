package http

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env/spool"
	"github.com/selvedge-db/selvedge/rowfile"
)

const (
	warningHeader     = "Selvedge-Warning"
	lacksFilesWarning = "the export describes files in _files, but lacks their bytes: use selvedge export to get them"
)

// fileExport is a request to GET /export whose reply is a file.
type fileExport struct {
	q           *request
	contentType string
	write       func(ctx context.Context, out io.Writer) error
	csv         rowfile.CSVOptions
	rows        dispatch.Listing
	flow        *flow
	warned      bool
}

// newFileExport reads the query parameters. It returns nil if the request asks for the ordinary JSON reply.
func (q *request) newFileExport() (*fileExport, error) {
	e := &fileExport{q: q}
	format := q.query.choice("format")
	for _, name := range []string{"columns", "delimiter", "null", "escapeFormulas"} {
		if format != rowfile.CSV && q.query.get(name) != "" {
			return nil, api.Fail(api.BadParameter, "%s is for CSV; add format=csv, or leave it out", name)
		}
	}
	switch format {
	case "", rowfile.JSON:
		return nil, nil
	case rowfile.JSONL:
		e.contentType, e.write = "application/x-ndjson", e.writeLines
	case "parquet":
		e.contentType, e.write = "application/vnd.apache.parquet", e.writeParquet
	case rowfile.CSV:
		e.contentType, e.write = "text/csv; charset=utf-8", e.writeCSV
		return e, e.parseCSVOptions()
	default:
		return nil, api.Fail(api.BadParameter, "format=%s: want json, jsonl, csv or parquet", quote(format))
	}
	return e, nil
}

func (e *fileExport) parseCSVOptions() error {
	query := e.q.query
	o, err := rowfile.ParseOptions(func(name string) (string, bool) { return query.get(name), name == "columns" || name == "delimiter" })
	if err == nil {
		e.csv = rowfile.CSVOptions{Columns: o.Columns, Delimiter: o.Delimiter, Null: query.get("null")}
		err = e.csv.Check()
	}
	if err != nil {
		return api.Fail(api.BadParameter, "%s", rowfile.Respell(err.Error(), queryParameterName))
	}
	return query.flags(flagPlace{"escapeFormulas", &e.csv.EscapeFormulas})
}

// send streams the file as the reply. CSV and Parquet may scan all documents before their first byte, so the default deadline does not apply.
// A deadline that the caller has set limits the time to the first byte.
func (e *fileExport) send(rows dispatch.Listing) error {
	q := e.q
	e.rows = rows
	ctx, cancel := context.WithCancel(q.hr.Context())
	defer cancel()
	defer context.AfterFunc(q.server.streams, cancel)() // server.streams ends at shutdown
	deadline := q.ctx
	if q.header("Selvedge-Deadline") == "" {
		deadline = context.Background()
	}
	// A flow is a reply that is sent while it is produced. It calls inTime before the first byte, which disarms the deadline.
	f := &flow{q: q, ctx: ctx, media: []string{e.contentType}, control: http.NewResponseController(q.w), inTime: context.AfterFunc(deadline, cancel)}
	defer f.end()
	e.flow, q.out = f, q.out[:0]
	out := flowWriter{f}
	err := e.write(ctx, out)
	if err == nil {
		err = out.flush()
	}
	switch {
	case err != nil && f.begun():
		f.breakOff() // aborts the reply, so that the client cannot take it for a complete one
		return nil
	case err != nil && deadline.Err() != nil:
		return q.timeoutError(deadline, err)
	}
	return err
}

// flowWriter buffers writes, and sends them to a flow in chunks.
type flowWriter struct{ *flow }

// Write implements io.Writer.
func (w flowWriter) Write(p []byte) (int, error) {
	if w.q.out = append(w.q.out, p...); len(w.q.out) < chunk {
		return len(p), nil
	}
	return len(p), w.flush()
}

func (w flowWriter) flush() error {
	if q := w.q; !w.begun() && q.header("Selvedge-Deadline") == "" { // the first chunk may have to wait for other locations
		q.cancel()
		if _, err := q.context(); err != nil { // restarts the default deadline
			return err
		}
	}
	return w.push()
}

// forEachDocument calls visit with the JSON of each document, and yields to other requests in between.
func (e *fileExport) forEachDocument(ctx context.Context, visit func(document []byte) error) error {
	var document []byte
	return e.rows.Each(ctx, func(d *api.Document) error {
		api.GiveWay(ctx, &e.q.call)
		document = appendExported(d, document[:0])
		if !e.warned && files.HasDescriptors(document) {
			e.warnOfFiles()
		}
		return visit(document)
	})
}

// warnOfFiles uses a header, or a trailer once the reply has begun, because the formats have no place for a warning.
func (e *fileExport) warnOfFiles() {
	name := warningHeader
	if e.flow.begun() {
		name = http.TrailerPrefix + name
	}
	e.q.w.Header().Add(name, lacksFilesWarning)
	e.warned = true
}

func (e *fileExport) writeLines(ctx context.Context, out io.Writer) error {
	return e.forEachDocument(ctx, func(document []byte) error {
		_, err := out.Write(append(document, '\n'))
		return err
	})
}

func (e *fileExport) writeCSV(ctx context.Context, out io.Writer) error {
	var survey rowfile.Survey
	mayGainColumns := len(e.csv.Columns) == 0 && e.rows.FirstWithoutSnapshot() != ""
	if len(e.csv.Columns) == 0 {
		err := e.forEachDocument(ctx, func(document []byte) error {
			if err := survey.Add(document); err != nil {
				return api.Fail(api.BadParameter, "format=csv: %s", rowfile.Respell(err.Error(), queryParameterName))
			}
			return nil
		})
		if err != nil {
			return err
		}
		if e.csv.Columns = survey.Names(); len(e.csv.Columns) == 0 {
			e.csv.Columns = []string{"_key"}
		}
	}
	w, err := rowfile.NewCSVWriter(out, e.csv)
	if err != nil {
		return api.Fail(api.BadParameter, "format=csv: %v", err)
	}
	err = e.forEachDocument(ctx, func(document []byte) error {
		if mayGainColumns && (survey.Add(document) != nil || !slices.Equal(survey.Names(), e.csv.Columns)) {
			return api.Fail(api.WriteConflict, "format=csv: a document got a new member during the export").WithHelp("Repeat the export, or add `columns`.")
		}
		return w.Write(document)
	})
	if err != nil {
		return err
	}
	return w.Close()
}

func (e *fileExport) writeParquet(ctx context.Context, out io.Writer) error {
	server := e.q.server
	if err := server.regions.checkDiskAllowed(e.q); err != nil {
		return err
	}
	lease, err := server.spools.Lease(e.q.call.Tenant, server.service.Limits().ImportBytes)
	if err != nil {
		return err
	}
	defer lease.Release()
	w, err := rowfile.NewParquetWriter(out, rowfile.ParquetOptions{TempDir: server.spools.Path})
	if err != nil {
		return err
	}
	defer func() { _ = w.Abort() }() // the next start removes any leftover files
	err = e.forEachDocument(ctx, func(document []byte) error {
		if err := lease.Grow(len(document)); err != nil {
			return err
		}
		return w.Write(document)
	})
	if errors.Is(err, spool.ErrQuota) || errors.Is(err, spool.ErrNoSpace) {
		return api.Fail(api.ResourceLimit, "Parquet is made from a temporary copy of the documents, and %v (limits.import); use format=jsonl, or selvedge export", err)
	}
	if err != nil {
		return err
	}
	return w.Close()
}
