package http

import (
	"cmp"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

// decodeBatch reads the operations of an atomic batch.
func decodeBatch(body value.Value) ([]api.Operation, error) {
	f := object(body)
	list, ok := f.find("operations", value.KindArray)
	if f.err == nil && !ok {
		f.err = api.Fail(api.BadBatch, "operations is missing: want an array")
	}
	if f.err != nil {
		return nil, f.err
	}
	out := make([]api.Operation, len(list.Items()))
	for i, item := range list.Items() {
		op, err := decodeOperation(item)
		if err != nil {
			e := *api.AsError(err)
			e.Index = i
			return nil, &e
		}
		out[i] = op
	}
	return out, nil
}

func decodeOperation(item value.Value) (api.Operation, error) {
	f := object(item)
	switch f.text("op") {
	case "publish":
		op := api.Operation{Kind: "publish", Collection: f.want("stream")}
		if f.err == nil {
			op.Message, f.err = publication(item.Without("op").Without("stream"))
		}
		return op, f.err
	case "ack":
		return api.Operation{Kind: "ack", Handled: api.PulledAcks{Stream: f.want("stream"), Subscription: f.want("subscription"), Lease: f.want("lease"), IDs: f.texts("ids")}}, f.err
	}
	op := api.Operation{Kind: f.want("op"), Collection: f.want("collection"), Key: f.text("key"), Rev: f.text("rev"), Options: api.DefaultWriteOptions()}
	op.Document = f.sub("document")
	if v, ok := item.Get("value"); ok && op.Kind == "kvset" && op.Document.IsNull() {
		op.Document = value.Object(member("value", v))
		for _, name := range []string{"expireAt", groupParameter} {
			if v, ok := item.Get(name); ok {
				op.Document = op.Document.With(name, v)
			}
		}
	}
	if o := object(f.sub("options")); !o.of.IsNull() && f.err == nil {
		op.Options.ReturnOld, op.Options.ReturnNew = o.flag("returnOld", false), o.flag("returnNew", false)
		op.Options.KeepNull, op.Options.MergeObjects = o.flag("keepNull", true), o.flag("mergeObjects", true)
		op.Options.IgnoreRevs = o.flag("ignoreRevs", true)
		if o.flag("overwrite", false) {
			op.Options.Overwrite = api.OverwriteReplace
		}
		op.Options.Overwrite, f.err = overwriteMode(o.text("overwriteMode"), op.Options.Overwrite)
		if op.Options.Overwrite == api.OverwriteIgnore {
			f.fail("overwriteMode is ignore, which a batch cannot do: insert an array with transaction=all")
		}
		f.err = cmp.Or(o.err, f.err)
	}
	return op, f.err
}

// writeAtomically answers POST /batch/atomic.
func (q *request) writeAtomically() error {
	if err := q.unconditional(); err != nil {
		return err
	}
	sync, err := q.sync()
	if err != nil {
		return err
	}
	body, err := q.json()
	if err != nil {
		return err
	}
	operations, err := decodeBatch(body)
	if err != nil {
		return err
	}
	done, err := run(q, command.Atomic{Operations: operations, Sync: sync})
	if err != nil {
		return err
	}
	status := written(api.OpInsert, sync)
	out := append(q.out[:0], `{"error":false,"code":`...)
	out = append(append(out, statusDigits(status)...), `,"result":[`...)
	for i := range done {
		out = done[i].AppendJSON(comma(out))
	}
	q.out = append(out, "]}"...)
	return q.send(status, q.out)
}

// statusDigits is a status as text.
func statusDigits(status int) string { return strconv.Itoa(status) }
