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

// Commands about a group have no form here, because an older member would apply them to all entries. The results lack the properties
// of the collection, which the whole command takes from the parent.

func collectionPath(name string, keyValue bool) string {
	if keyValue {
		return "/kv/" + url.PathEscape(name)
	}
	return "/collection/" + url.PathEscape(name)
}

func sendTruncate(ctx context.Context, p *part, t command.Truncate) (command.Properties, error) {
	if t.Group != "" {
		return nil, dispatch.ErrOlderPeer
	}
	return nil, p.call(ctx, http.MethodPut, collectionPath(t.Collection, t.KeyValue)+"/truncate", nil, nil, nil)
}

func sendCount(ctx context.Context, p *part, n command.Count) (result command.CountResult, _ error) {
	if n.Group != "" {
		return result, dispatch.ErrOlderPeer
	}
	var reply struct {
		Count   int64
		Figures struct {
			Series                                                         *int
			Chunks, ArrivedBatches                                         int
			ChunkPoints, ChunkBytes, RollupBytes, ArrivedBytes, OtherBytes int64
		}
	}
	route := "/count"
	if n.Figures && !n.KeyValue {
		route = "/figures"
	}
	err := p.call(ctx, http.MethodGet, collectionPath(n.Collection, n.KeyValue)+route, nil, nil, &reply)
	result.Count = reply.Count
	if f := reply.Figures; f.Series != nil {
		result.Points = &api.PointFigures{Series: *f.Series, Chunks: f.Chunks, Batches: f.ArrivedBatches, Points: f.ChunkPoints,
			ChunkBytes: f.ChunkBytes, RollupBytes: f.RollupBytes, ArrivedBytes: f.ArrivedBytes, OtherBytes: f.OtherBytes}
	}
	return result, err
}

// sendList fetches a page. A part has a positive limit and no offset.
func sendList(ctx context.Context, p *part, l command.List) (page command.Page, _ error) {
	method, path, decode := http.MethodGet, "/export/"+url.PathEscape(l.Collection), decodeExportedRow
	switch {
	case l.Group != "", !l.KeyValue && l.Detail == command.WholeRows: // an export has no revisions
		return page, dispatch.ErrOlderPeer
	case l.KeyValue && l.Detail == command.KeysOnly:
		path, decode = collectionPath(l.Collection, true)+"/keys", decodeListedKey
	case l.KeyValue:
		method, path, decode = http.MethodPost, collectionPath(l.Collection, true)+"/values", api.ParseServed
	}
	query := url.Values{"limit": {strconv.Itoa(l.Limit)}, "after": {l.After}}
	if l.Descending {
		query.Set("order", "desc")
	}
	var reply struct{ Result []json.RawMessage }
	if err := p.call(ctx, method, path, query, nil, &reply); err != nil {
		return page, err
	}
	if reply.Result == nil {
		return page, p.malformed()
	}
	for _, text := range reply.Result {
		row, ok := decode(l.Collection, text)
		if !ok {
			return page, p.malformed()
		}
		page.Rows = append(page.Rows, row)
	}
	return page, nil
}

func decodeListedKey(_ string, text []byte) (api.Document, bool) {
	key := value.Lazy(text).Str()
	return api.Document{Key: key}, key != ""
}

// decodeExportedRow reads a row whose key, if it has one, comes first and needs no escapes.
func decodeExportedRow(collection string, text []byte) (api.Document, bool) {
	rest, hasKey := bytes.CutPrefix(text, []byte(`{"_key":"`))
	if !hasKey {
		return api.Document{Collection: collection, Text: text}, true
	}
	key, rest, ok := bytes.Cut(rest, []byte(`"`))
	return api.Document{Collection: collection, Key: string(key), Text: append([]byte("{"), bytes.TrimPrefix(rest, []byte(","))...)}, ok
}
