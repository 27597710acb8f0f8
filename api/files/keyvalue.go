package files

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	blobs "github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/value"
)

// ValueName is the name of the file that is the value of an entry in a collection of blobs.
const ValueName = "value"

// SetValue sets an entry of a collection of blobs. meta has its other members, such as _key and expireAt.
func (f Files) SetValue(ctx context.Context, collection string, meta value.Value, mediaType string, content []byte) (_ Info, err error) {
	key, given := meta.Get("_key")
	if _, hasValue := meta.Get("value"); meta.Kind() != value.KindObject || hasValue || given && key.Str() == "" {
		return Info{}, api.Fail(api.BadParameter, `meta: want an object without value, as in {"_key": "logo"}`)
	}
	entry, err := api.PairDocument(meta.With("value", value.Null()))
	if err != nil {
		return Info{}, err
	}
	size, identity := int64(len(content)), fmt.Sprintf("set %q %q %s", collection, mediaType, value.AppendJSON(nil, meta))
	u := &Upload{files: f, identity: identity, request: Request{Ref: Ref{collection, cmp.Or(key.Str(), api.RandomID(f.service)), ValueName}, Piece: Piece{0, size, size}}}
	set := func(d blobs.Descriptor) (Info, error) {
		doc := entry.With(blobs.Member, value.Object().With(ValueName, d.Value()))
		reply, err := f.service.Write(ctx, f.call, api.OpInsert, collection, u.request.Key, doc, &api.WriteOptions{KeepNull: true, IgnoreRevs: true, Overwrite: api.OverwriteReplace})
		return Info{ValueName, d, reply.Key, reply.Rev}, err
	}
	if u.first, err = f.firstReply(ctx, identity); err == nil && u.first.ID == "" {
		err = f.try(ctx, func() (err error) {
			if u.request.Type, err = f.Check(u.request.Ref, size, mediaType); err == nil {
				_, err = set(placeholder(size, u.request.Type))
			}
			return cmp.Or(exceptMissingBlob(err), api.CheckMeasuredRoom(f.service, f.call, size))
		})
	}
	if err == nil {
		err = u.Receive(ctx, bytes.NewReader(content))
	}
	if err != nil {
		return Info{}, err
	}
	return u.commit(ctx, func() (Info, error) { return set(u.stored) })
}

// Meta returns an entry of a collection of blobs without its value.
func Meta(doc *api.Document) value.Value {
	return value.Lazy(doc.AppendServed(nil)).Without("value").Without(blobs.Member)
}
