package http

import (
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) sendEdges(docs []api.Document) error {
	out := append(q.out[:0], `{"error":false,"code":200,"edges":[`...)
	for i := range docs {
		if i > 0 {
			out = append(out, ',')
		}
		out = docs[i].AppendServed(out)
	}
	out = append(out, `],"stats":{"filtered":0,"scannedIndex":`...)
	q.out = append(strconv.AppendInt(out, int64(len(docs)), 10), "}}"...)
	return q.send(http.StatusOK, q.out)
}

// appendExported is a document without _id and _rev.
func appendExported(d *api.Document, dst []byte) []byte {
	if d.Key == "" { // a point
		return append(dst, d.Text...)
	}
	dst = append(append(append(dst, `{"_key":"`...), d.Key...), '"')
	if len(d.Text) > 2 {
		return append(append(dst, ','), d.Text[1:]...)
	}
	return append(dst, '}')
}

func (q *request) listEdges() error {
	direction := q.query.choice("direction")
	docs, err := q.server.service.Edges(q.ctx, &q.call, q.path.at(1), q.query.get("vertex"), direction)
	if err != nil {
		return err
	}
	return q.sendEdges(docs)
}

// exportCollection answers a page of a collection; a limit of 0 means all, as is the default for a file.
func (q *request) exportCollection() error {
	file, err := q.newFileExport()
	if err != nil {
		return err
	}
	p, err := exportPage(q.page, file != nil)
	if err != nil {
		return err
	}
	list := command.List{Collection: q.path.at(1), Detail: command.WithoutRevisions, Range: p}
	if file == nil {
		return q.listing(list, appendExported)
	}
	rows, err := dispatch.OpenListing(q.ctx, q.server.backend, &q.api, list)
	if err != nil {
		return err
	}
	defer rows.Close()
	return file.send(rows)
}

// exportPage reads the page of an export, given the function that applies a default limit.
func exportPage(read func(limit int) (api.Page, error), isFile bool) (api.Page, error) {
	limit := pageDefault
	if isFile {
		limit = 0
	}
	p, err := read(limit)
	if p.Limit == 0 {
		p.Limit = -1
	}
	return p, err
}

// undecided counts the rows whose fate a repeat of the request decides, where there are any.
func undecided(done *api.ImportReply) []value.Member {
	if done.Undecided == 0 {
		return nil
	}
	return []value.Member{member("undecided", value.Int(int64(done.Undecided)))}
}

// plainOK answers members with error false, without a member code: an import
// reply has a member errors, and with code it reads better as its own shape.
func (q *request) plainOK(status int, members []value.Member) error {
	return q.plain(status, value.Object(append(members, member("error", value.Bool(false)))...))
}

// decodeImport reads the body of POST /import/C.
func decodeImport(body value.Value) (r api.ImportRequest, details bool, err error) {
	f := object(body)
	data, ok := f.find("data", value.KindArray)
	if f.err == nil && !ok {
		f.err = api.Fail(api.BadParameter, "data is missing: want an array of documents")
	}
	r.Rows, r.PrimaryKey = data.Items(), f.text("primaryKey")
	if f.flag("replace", false) {
		r.OnDuplicate = "replace"
	}
	return r, f.flag("details", false), f.err
}

// importRows answers POST /import/C.
func (q *request) importRows() error {
	if err := q.unconditional(); err != nil {
		return err
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	r, details, err := decodeImport(body)
	if err != nil {
		return err
	}
	r.Collection, r.Writer = q.path.at(1), q.importWriter()
	done, err := q.server.service.Import(q.ctx, &q.call, r)
	if err != nil {
		return err
	}
	q.errorCodes(done.Nums)
	members := append(undecided(&done), member("created", value.Int(int64(done.Created+done.Updated))), member("errors", value.Int(int64(done.Errors))),
		member("unprocessed", value.Int(0))) // each row is tried
	if details {
		members = append(members, member("details", failedRows(r.Rows, &done)))
	}
	return q.result(http.StatusOK, value.Object(members...))
}

// failedRows tells which rows failed and why, in the form of the reference system.
func failedRows(rows []value.Value, done *api.ImportReply) value.Value {
	out := make([]value.Value, len(done.Details))
	for i, text := range done.Details {
		out[i] = value.Object(member("document", rows[done.Failed[i]]), member("errorNumber", value.Int(int64(done.Nums[i]))), str("errorMessage", text))
	}
	return value.Object(member("errors", value.Array(out...)), member("unprocessed", value.Array()))
}
