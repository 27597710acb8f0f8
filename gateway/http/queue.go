package http

import (
	"cmp"
	"net/http"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/queue"
	"github.com/selvedge-db/selvedge/value"
)

// runQueue answers POST /queue/DEVICE.
func (q *request) runQueue() error {
	if err := q.unconditional(); err != nil {
		return err
	}
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	in, err := decodeQueue(q.path.at(1), body)
	if err != nil {
		return err
	}
	reply, err := queue.Run(q.ctx, &q.api, in)
	if err != nil {
		return err
	}
	out := value.AppendQuoted(append(q.out[:0], `{"error":false,"code":200,"pin":`...), reply.Pin)
	out = append(value.AppendQuoted(append(out, `,"fabric":`...), reply.Fabric), `,"urls":[`...)
	for _, url := range reply.URLs {
		out = value.AppendQuoted(comma(out), url)
	}
	if out = append(out, ']'); reply.ReadOnly {
		out = append(out, `,"readOnly":true`...)
	}
	if reply.Subject != "" {
		out = value.AppendQuoted(append(out, `,"subject":`...), reply.Subject)
	}
	out = append(value.AppendQuoted(append(out, `,"caller":`...), reply.Caller), `,"results":[`...)
	for i := range reply.Outcomes {
		out = reply.Outcomes[i].AppendJSON(comma(out))
	}
	q.out = append(out, "]}"...)
	return q.send(http.StatusOK, q.out)
}

func decodeQueue(device string, body value.Value) (*queue.Request, error) {
	f := object(body)
	in := &queue.Request{Device: device, Pin: f.text("pin"), Acknowledged: f.integer("acknowledged", 0, 0, queue.MaxSeq)}
	list, _ := f.find("entries", value.KindArray)
	if list.Len() > queue.MaxEntries {
		return nil, api.Fail(api.BadParameter, "%d entries: at most %d", list.Len(), queue.MaxEntries)
	}
	for _, item := range list.Items() {
		e := object(item)
		entry := queue.Entry{Seq: e.integer("seq", 0, 1, queue.MaxSeq), Text: value.AppendJSON(nil, item)}
		if e.err != nil {
			return nil, e.err
		}
		entry.Malformed = decodeEntry(e, &entry) // it must not block the entries after it
		in.Entries = append(in.Entries, entry)
	}
	return in, f.err
}

func decodeEntry(f *fields, entry *queue.Entry) error {
	entry.Call, entry.Region, entry.Cancel = f.text("call"), f.text("region"), f.flag("cancel", false)
	entry.Upload = f.flag("upload", false)
	if event, given := f.of.Get("event"); given {
		entry.Event = value.AppendJSON(nil, event)
	} else {
		entry.Event = []byte("{}")
	}
	writes, _ := f.find("writes", value.KindArray)
	for i, item := range writes.Items() {
		op, err := decodeOperation(item)
		w := object(item)
		entry.Writes = append(entry.Writes, queue.Write{Operation: op, Base: w.sub("base"), Unconfirmed: w.sub("unconfirmed"), GeneratedKey: w.flag("generatedKey", false)})
		if err = cmp.Or(err, w.err); err != nil {
			e := *api.AsError(err)
			e.Index = i
			return &e
		}
	}
	return f.err
}
