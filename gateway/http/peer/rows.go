package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

func getMany(ctx context.Context, p *part, g command.GetMany) ([]command.Lookup, error) {
	method, path, query := http.MethodPut, "/document/"+url.PathEscape(g.Collection), url.Values{"onlyget": {"true"}}
	if g.KeyValue {
		method, path, query = http.MethodPost, "/kv/"+url.PathEscape(g.Collection)+"/values", nil
	}
	keys := make([]value.Value, len(g.Keys))
	for i, key := range g.Keys {
		keys[i] = value.String(key)
	}
	elements, err := p.callBulk(ctx, method, path, query, keys)
	if err != nil {
		return nil, err
	}
	found := make([]command.Lookup, len(elements))
	for i, text := range elements {
		if isFailedItem(text) {
			found[i].Err = p.decodeError(text)
			continue
		}
		var ok bool
		if found[i].Document, ok = api.ParseServed(g.Collection, text); !ok {
			return nil, p.malformed()
		}
	}
	return found, nil
}

var (
	writeMethods   = map[api.Op]string{api.OpInsert: http.MethodPost, api.OpUpdate: http.MethodPatch, api.OpReplace: http.MethodPut, api.OpRemove: http.MethodDelete}
	overwriteModes = map[api.Overwrite]string{api.OverwriteReplace: "replace", api.OverwriteUpdate: "update", api.OverwriteIgnore: "ignore", api.OverwriteIncrement: "increment"}
)

// writeMany leaves out the option silent, because merging needs a reply for each item.
func writeMany(ctx context.Context, p *part, w command.WriteMany) ([]api.Item, error) {
	o := &w.Options
	if o.IfRev != "" || o.MustBeNew {
		return nil, dispatch.ErrOlderPeer
	}
	path, query := "/document/"+url.PathEscape(w.Collection), syncQuery(o.Sync)
	if p.session.Operation.ID == "insertDocument" { // the route decides the operation in the audit log
		path = "/document"
		query.Set("collection", w.Collection)
	}
	query.Set("returnOld", strconv.FormatBool(o.ReturnOld))
	query.Set("returnNew", strconv.FormatBool(o.ReturnNew))
	query.Set("keepNull", strconv.FormatBool(o.KeepNull))
	query.Set("mergeObjects", strconv.FormatBool(o.MergeObjects))
	query.Set("ignoreRevs", strconv.FormatBool(o.IgnoreRevs))
	if mode := overwriteModes[o.Overwrite]; mode != "" {
		query.Set("overwriteMode", mode)
	}
	if w.Atomic {
		query.Set("transaction", "all")
	}
	elements, err := p.callBulk(ctx, writeMethods[w.Op], path, query, w.Items)
	if err != nil {
		return nil, err
	}
	return p.decodeItems(w.Collection, elements, w.Op == api.OpInsert)
}

func writeValues(ctx context.Context, p *part, w command.WriteValues) ([]api.Item, error) {
	method, route := http.MethodPut, "/value"
	if w.Remove {
		method, route = http.MethodDelete, "/values"
	}
	elements, err := p.callBulk(ctx, method, "/kv/"+url.PathEscape(w.Collection)+route, syncQuery(w.Sync), w.Items)
	if err != nil {
		return nil, err
	}
	return p.decodeItems(w.Collection, elements, !w.Remove)
}

func insertPoints(ctx context.Context, p *part, w command.InsertPoints) (api.PointsReply, error) {
	var reply struct {
		Points int
		Rev    string `json:"_rev"`
	}
	body := value.AppendJSON(nil, value.Array(w.Series...))
	err := p.call(ctx, http.MethodPost, "/timeseries/"+url.PathEscape(w.Collection), syncQuery(w.Sync), body, &reply)
	return api.PointsReply(reply), err
}

func syncQuery(sync api.Sync) url.Values {
	if sync == api.SyncDefault {
		return url.Values{}
	}
	return url.Values{"waitForSync": {strconv.FormatBool(sync == api.SyncTrue)}}
}

// callBulk sends an array, and returns the array that is the reply or its result. Key-values that have all failed come with an error status.
func (p *part) callBulk(ctx context.Context, method, path string, query url.Values, items []value.Value) ([]json.RawMessage, error) {
	reply, err := p.send(ctx, method, path, query, value.AppendJSON(nil, value.Array(items...)))
	if err != nil {
		return nil, err
	}
	var body struct{ Result []json.RawMessage }
	var into any = &body
	if bytes.HasPrefix(reply.Body, []byte("[")) {
		into = &body.Result
	}
	if json.Unmarshal(reply.Body, into) != nil || body.Result == nil {
		return nil, p.decodeError(reply.Body)
	}
	return body.Result, nil
}

// isFailedItem relies on the order of members: in a document, _id comes before a field named error.
func isFailedItem(text []byte) bool { return bytes.HasPrefix(text, []byte(`{"error":true,`)) }

// decodeItems reverses api.WriteReply.AppendJSON. That shows an ignored insert like a new document, unless the write was atomic.
func (p *part) decodeItems(collection string, elements []json.RawMessage, inserts bool) ([]api.Item, error) {
	items := make([]api.Item, len(elements))
	for i, text := range elements {
		if isFailedItem(text) {
			items[i].Err = p.decodeError(text)
			continue
		}
		var r struct {
			Key                  string `json:"_key"`
			Rev                  string `json:"_rev"`
			OldRev               string `json:"_oldRev"`
			Ignored, Provisional bool
			Old, New, Warnings   json.RawMessage
		}
		if json.Unmarshal(text, &r) != nil {
			return nil, p.malformed()
		}
		items[i].Reply = api.WriteReply{Collection: collection, Key: r.Key, Rev: r.Rev, OldRev: r.OldRev, Old: r.Old, New: r.New,
			Created: inserts && r.OldRev == "" && !r.Ignored, Ignored: r.Ignored, Provisional: r.Provisional, NeverExpires: r.Warnings != nil}
	}
	return items, nil
}
