package http

import (
	"net/http"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

func (q *request) listKeyValueCollections() error {
	all, err := q.server.service.KVCollections(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, each(all, func(c *api.KVCollection) value.Value {
		return value.Object(str("name", c.Name), member("expiration", value.Bool(c.Expires)))
	}))
}

// named answers with the name of what was done.
func (q *request) named(name string, err error) error {
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("name", name))
}

func (q *request) dropKeyValueCollection() error {
	return q.named(q.path.at(1), q.server.service.KVDrop(q.ctx, &q.call, q.path.at(1)))
}

func (q *request) truncateKeyValues() error {
	group, err := q.groupToTruncate()
	if err != nil {
		return err
	}
	warnings, err := q.truncate(command.Truncate{Collection: q.path.at(1), KeyValue: true, Group: group})
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(warnings, str("name", q.path.at(1)))...)
}

func (q *request) countKeyValues() error { return q.countEntries("") }

func (q *request) countEntries(group string) error {
	n, err := run(q, command.Count{Collection: q.path.at(1), KeyValue: true, Group: group})
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("name", q.path.at(1)), member("count", value.Int(n.Count)))
}

func (q *request) createKeyValueCollection() error {
	expires, err := q.query.flag("expiration", false)
	if err != nil {
		return err
	}
	body, err := q.jsonOr(value.Object())
	if err != nil {
		return err
	}
	f := object(body)
	spec := api.CollectionRequest{Stream: f.flag("stream", false), WaitForSync: f.flag("waitForSync", false),
		AllowAsync: f.flag("allowAsync", false), Local: f.flag("isLocal", false), Placement: f.placement()}
	spec.Schema, _ = body.Get("schema")
	spec.Promises, _ = f.promises()
	spec.Files, _ = body.Get("files")
	spec.Blobs = f.flag("blobs", false)
	if f.err != nil {
		return f.err
	}
	warnings, err := q.reviewProperties(body, creationWarnings(body))
	if err != nil {
		return err
	}
	if err := q.server.service.KVCreate(q.ctx, &q.call, q.path.at(1), expires, spec); err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(warningsMember(warnings), str("name", q.path.at(1)))...)
}

func (q *request) getValue() error {
	doc, err := run(q, command.Get{Collection: q.path.at(1), Key: q.path.at(3), KeyValue: true})
	if err != nil {
		return err
	}
	return q.document(&doc)
}

func (q *request) removeValue() error {
	o := api.DefaultWriteOptions()
	var err error
	if o.Sync, err = q.sync(); err != nil {
		return err
	}
	o.IfRev = unquote(q.query.choice("rev"))
	if err := q.preconditions(api.OpRemove, &o); err != nil {
		return err
	}
	reply, err := run(q, command.Write{Op: command.Remove, Collection: q.path.at(1), Key: q.path.at(3), Options: o, KeyValue: true})
	if err != nil {
		return err
	}
	q.out = reply.AppendJSON(q.out[:0])
	return q.send(written(api.OpRemove, o.Sync), q.out)
}

// list reads a body that is an array, or one object that stands for an array
// of one, for a call that writes each of them.
func (q *request) list() ([]value.Value, error) {
	if err := q.unconditional(); err != nil {
		return nil, err
	}
	body, err := q.json()
	if err != nil {
		return nil, err
	}
	switch body.Kind() {
	case value.KindArray:
		return body.Items(), nil
	case value.KindObject:
		return []value.Value{body}, nil
	}
	return nil, api.Fail(api.BadParameter, "the body is %s, want an array", body.Kind())
}

func (q *request) setValues() error    { return q.writeValues(api.OpInsert) }
func (q *request) removeValues() error { return q.writeValues(api.OpRemove) }

func (q *request) writeValues(op api.Op) (err error) {
	cmd := command.WriteValues{Collection: q.path.at(1), Remove: op == api.OpRemove}
	if cmd.Sync, err = q.sync(); err != nil {
		return err
	}
	if cmd.Items, err = q.list(); err != nil {
		return err
	}
	if cmd.Remove {
		cmd.Items = keysToRemove(cmd.Items)
	}
	done, err := run(q, cmd)
	if err != nil {
		return err
	}
	if e := cmd.Refusal(done); e != nil {
		return q.refusedItems(e, done)
	}
	return q.items(written(op, cmd.Sync), done, false)
}

// refusedItems answers a call of which nothing was written with the error envelope, and beside it the items as a reply of
// success has them.
func (q *request) refusedItems(e *api.Error, done []api.Item) error {
	var nums []int
	out := e.AppendJSON(nil)
	out = append(out[:len(out)-1], `,"result":[`...)
	for i := range done {
		nums = append(nums, done[i].Err.Num)
		out = done[i].Err.AppendItem(comma(out))
	}
	q.errorCodes(nums)
	if e.RetryAfter > 0 {
		q.w.Header()["Retry-After"] = []string{strconv.Itoa(e.RetryAfter)}
	}
	return q.send(e.Status, append(out, "]}"...))
}

func keysToRemove(keys []value.Value) []value.Value {
	if len(keys) == 1 && keys[0].Kind() == value.KindObject { // {"keys": [...]}, as reading takes it
		if named, ok := keys[0].Get("keys"); ok && named.Kind() == value.KindArray {
			keys = named.Items()
		}
	}
	return keys
}

// page reads after, offset, limit and order.
func (q *request) page(limit int) (api.Page, error) {
	const most = 1 << 30
	offset, err := q.query.number("offset", 0, 0, most)
	if err != nil {
		return api.Page{}, err
	}
	if limit, err = q.query.number("limit", limit, 0, most); err != nil {
		return api.Page{}, err
	}
	p := api.Page{Offset: offset, Limit: limit, After: q.query.get("after")}
	switch order := q.query.get("order"); order {
	case "", "asc", "ASC":
	case "desc", "DESC":
		p.Descending = true
	default:
		return p, api.Fail(api.BadParameter, "order=%s: want asc or desc", quote(order))
	}
	return p, nil
}

const pageDefault = 20 // of the reference

func (q *request) listKeysOfValues() error {
	p, err := q.entryPage()
	if err != nil {
		return err
	}
	list := command.List{Collection: q.path.at(1), KeyValue: true, Detail: command.KeysOnly, Range: p}
	return q.listing(list, func(d *api.Document, dst []byte) []byte { return api.AppendText(dst, d.Key) })
}

// getValues answers the entries of the keys in the body, or a page when there
// is no body.
func (q *request) getValues() error {
	p, keys, err := q.valuesToRead()
	if err != nil {
		return err
	}
	if len(keys) == 0 && q.isCommand { // a listing streams, so it runs as an opaque request
		return nil
	}
	if len(keys) == 0 {
		return q.listing(command.List{Collection: q.path.at(1), KeyValue: true, Range: p}, (*api.Document).AppendServed)
	}
	found, err := run(q, command.GetMany{Collection: q.path.at(1), Keys: keys, KeyValue: true, Group: p.Group})
	if err != nil {
		return err
	}
	q.out = append(q.out[:0], `{"error":false,"code":200,"result":`...)
	q.out = append(appendLookups(q.out, found), '}')
	return q.send(http.StatusOK, q.out)
}

func (q *request) valuesToRead() (p api.Page, keys []string, err error) {
	if p, err = q.entryPage(); err != nil {
		return p, nil, err
	}
	body, err := q.jsonOr(value.Null())
	if err == nil {
		keys, err = keysOfValues(body)
	}
	return p, keys, err
}

// keysOfValues decodes the keys that getValues is asked for.
func keysOfValues(body value.Value) ([]string, error) {
	if body.Kind() == value.KindObject {
		body, _ = body.Get("keys")
	}
	if body.IsNull() {
		return nil, nil
	}
	return texts("keys", body)
}
