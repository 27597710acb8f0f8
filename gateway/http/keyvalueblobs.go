package http

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

// An entry of a collection of blobs travels as a form with two parts: meta, which is JSON, and value.

const (
	formType = "multipart/form-data"
	// maxBlobBytes is the reference's limit. A form is held in memory, and is stored within the deadline of its request.
	maxBlobBytes = 2 << 20
)

// withBlobs chooses the handler for blobs if a header names a form and the collection holds blobs.
func withBlobs(header string, blobs func(fileRequest) error, plain func(*request) error) func(*request) error {
	return func(q *request) error {
		switch {
		case !strings.Contains(strings.ToLower(q.header(header)), formType):
		case q.isCommand: // no command carries a form, so it runs again as an opaque request
			return nil
		case api.HoldsBlobs(&q.call, q.path.at(1)):
			return blobs(fileOf(q))
		}
		return plain(q)
	}
}

type blobForm struct {
	meta      value.Value
	mediaType string
	content   []byte
}

func parseBlobForm(contentType string, body []byte) (form blobForm, _ error) {
	_, parameters, _ := mime.ParseMediaType(contentType) // the reader refuses a missing boundary
	parts, missing := multipart.NewReader(bytes.NewReader(body), parameters["boundary"]), map[string]bool{"meta": true, "value": true}
	for {
		part, err := parts.NextPart()
		if errors.Is(err, io.EOF) && len(missing) == 0 {
			return form, nil
		}
		if err != nil || !missing[part.FormName()] {
			return form, api.Fail(api.BadParameter, "want a form with one part meta and one part value")
		}
		delete(missing, part.FormName())
		data, err := io.ReadAll(io.LimitReader(part, maxBlobBytes+1))
		switch {
		case err != nil:
			return form, api.Fail(api.BadParameter, "the form ended early: %v", err)
		case len(data) > maxBlobBytes:
			return form, api.Fail(api.BodyTooLarge, "a blob has at most %d bytes", maxBlobBytes).WithHelp("Send a larger one to PUT /files/COLLECTION/KEY/value.")
		case part.FormName() == "value":
			form.mediaType, form.content = part.Header.Get("Content-Type"), data
		default:
			if form.meta, err = value.Parse(data, value.DefaultLimits); err != nil {
				return form, api.AsError(err)
			}
		}
	}
}

func (q fileRequest) setBlob() error {
	if q.api.Transaction != "" {
		return api.Fail(api.TransactionOperation, "setting a blob; send it without the header %s", transactionHeader)
	}
	_, readErr := q.read()
	sync, err := q.sync()
	if err = cmp.Or(readErr, err, q.unconditional()); err != nil {
		return err
	}
	form, err := parseBlobForm(q.header("Content-Type"), q.body)
	if err == nil {
		err = api.CheckExpiry(&q.call, q.ref.Collection, form.meta)
	}
	if err != nil {
		return err
	}
	info, err := q.verbs.SetValue(q.ctx, q.ref.Collection, form.meta, form.mediaType, form.content)
	if err != nil {
		return err
	}
	done := []api.Item{{Reply: api.WriteReply{Collection: q.ref.Collection, Key: info.Key, Rev: info.Rev}}}
	api.WarnOfExpiry(&q.call, q.ref.Collection, []value.Value{form.meta}, done)
	return q.items(written(api.OpInsert, sync), done, false)
}

func (q fileRequest) getBlob() error {
	doc, err := run(q.request, command.Get{Collection: q.ref.Collection, Key: q.path.at(3), KeyValue: true})
	if err != nil {
		return err
	}
	if answered, err := q.preconditioned(&doc); answered || err != nil {
		return err
	}
	return q.sendBlobs(func(_ context.Context, visit func(*api.Document) error) error { return visit(&doc) })
}

func (q fileRequest) getBlobs() error {
	page, keys, err := q.valuesToRead()
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		list, err := dispatch.OpenListing(q.ctx, q.server.backend, &q.api, command.List{Collection: q.ref.Collection, KeyValue: true, Range: page})
		if err != nil {
			return err
		}
		defer list.Close()
		return q.sendBlobs(list.Each)
	}
	found, err := run(q.request, command.GetMany{Collection: q.ref.Collection, Keys: keys, KeyValue: true, Group: page.Group})
	if err != nil {
		return err
	}
	return q.sendBlobs(func(_ context.Context, visit func(*api.Document) error) (err error) {
		for i := 0; i < len(found) && err == nil; i++ {
			err = visit(&found[i].Document)
		}
		return err
	})
}

func (q fileRequest) sendBlobs(each func(context.Context, func(*api.Document) error) error) error {
	if err := q.confirm(); err != nil {
		return err
	}
	ctx, end := q.transfer(files.Unknown)
	defer end()
	body := replyBody{q.request, ctx, http.NewResponseController(q.w)}
	defer abortWhenDone(ctx, body.control)()
	form, h := multipart.NewWriter(body), q.headers()
	h.Set("Content-Type", form.FormDataContentType())
	markUntrusted(h)
	h.Set("Cache-Control", "no-store") // the JSON of the entry has the same ETag
	q.status = http.StatusOK
	q.w.WriteHeader(q.status)
	err := each(ctx, func(doc *api.Document) error { return q.writeBlob(ctx, form, doc) })
	if err == nil {
		err = form.Close()
	}
	body.abortIf(err)
	return nil
}

// writeBlob leaves out the part value if the file was removed, or is hidden from the caller.
func (q fileRequest) writeBlob(ctx context.Context, form *multipart.Writer, doc *api.Document) error {
	write := func(parameters, mediaType string, content io.Reader) error {
		part, err := form.CreatePart(textproto.MIMEHeader{"Content-Disposition": {"form-data; " + parameters}, "Content-Type": {mediaType}})
		if err == nil {
			_, err = io.Copy(part, content)
		}
		return err
	}
	info, absent := files.Find(doc, files.ValueName)
	if err := write(`name="meta"`, "application/json", bytes.NewReader(value.AppendJSON(nil, files.Meta(doc)))); err != nil || absent != nil {
		return err
	}
	content, err := q.verbs.Open(ctx, doc.Collection, info)
	if err != nil {
		return err
	}
	defer content.Close()
	return write(`name="value"; filename="`+doc.Key+`"`, info.Type, content) // a key has no quote or backslash
}
