package functions

import (
	"cmp"
	"context"
	"encoding/base64"
	"io"
	"time"

	"github.com/selvedge-db/selvedge/api"
	apifiles "github.com/selvedge-db/selvedge/api/files"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Host calls carry the bytes of files as base64, which must fit the limits of their arguments and results.
const (
	maxFileWriteBytes = 2 << 20
	maxFileReadBytes  = 4 << 20
)

// fileRange is a part of one version of a file.
type fileRange struct {
	Ref            apifiles.Ref // with the stored key
	File           files.Descriptor
	Offset, Length int64
}

const readFileCall api.RegionCall[fileRange, []byte] = "function-file/1"

// handleFileReads serves the functions that run in another scope than a file's.
func handleFileReads(s *api.Service) {
	readFileCall.Handle(s, func(ctx context.Context, c *api.Call, r fileRange) ([]byte, error) {
		info, err := apifiles.Of(s, c).Stat(ctx, r.Ref)
		switch {
		case err == nil && info.Descriptor == r.File:
			return r.read(ctx, c.Fabric)
		case err == nil, hasCode(err, errcode.FileNotFound), hasCode(err, api.DocumentNotFound):
			return nil, api.Fail(api.WriteConflict, "the file %s has changed while the function read it", errcode.Quote(r.Ref.Name))
		}
		return nil, err
	})
}

func ownerOf(r apifiles.Ref) files.Owner { return files.Owner{Collection: r.Collection, Key: r.Key} }

// read reads committed bytes.
func (r fileRange) read(ctx context.Context, f *fabric.Fabric) ([]byte, error) {
	reader, err := files.Open(ctx, f, ownerOf(r.Ref), r.File)
	if err != nil {
		return nil, err
	}
	defer func() { _ = reader.Close() }() // it was only read
	data := make([]byte, r.Length)
	if _, err = reader.Seek(r.Offset, io.SeekStart); err == nil {
		_, err = io.ReadFull(reader, data)
	}
	return data, err
}

// choose applies the options of files.get.
func (r *fileRange) choose(options value.Value) error {
	r.Length = r.File.Size
	for _, o := range options.Members() {
		switch n, isInteger := o.Value.Int64(); {
		case o.Name == "offset" && isInteger && n >= 0:
			r.Offset = min(n, r.File.Size)
		case o.Name == "length" && isInteger && n >= 0:
			r.Length = n
		default:
			return api.Fail(api.BadParameter, "files.get: the option %s: want offset or length (integers from 0)", errcode.Quote(o.Name))
		}
	}
	if r.Length = min(r.Length, r.File.Size-r.Offset); r.Length > maxFileReadBytes {
		return api.Fail(api.ResourceLimit, "files.get reads at most %d bytes at once, not %d: read parts with offset and length", maxFileReadBytes, r.Length)
	}
	return nil
}

// fileOwner reads a file's document as db.get does, with its rights and routing. A missing one is null.
func (h *functionHost) fileOwner(args []value.Value) (apifiles.Ref, value.Value, error) {
	text, err := h.dispatch("get", []value.Value{args[0], args[1]})
	if err != nil {
		return apifiles.Ref{}, value.Null(), err
	}
	doc, err := value.Parse(text, value.Limits{Bytes: len(text)})
	key, _ := doc.Get(region.KeyField)
	return apifiles.Ref{Collection: args[0].Str(), Key: key.Str(), Name: args[2].Str()}, doc, err
}

func (h *functionHost) getFile(args []value.Value) ([]byte, error) {
	ref, doc, err := h.fileOwner(args)
	if err != nil {
		return nil, err
	}
	file, found := files.Find(doc, ref.Name)
	r := fileRange{Ref: ref, File: file}
	if err := r.choose(args[3]); err != nil || !found {
		return []byte("null"), err
	}
	data, err := h.readFile(r)
	return append(base64.StdEncoding.AppendEncode([]byte{'"'}, data), '"'), err
}

func (h *functionHost) readFile(r fileRange) ([]byte, error) {
	f, parent := h.call.Fabric, h.service.Scopes.Parent(h.call).Fabric
	if p := scope.Placement(parent, r.Ref.Collection); p != nil {
		if name, _ := p.RegionOfKey(r.Ref.Key); name != f.Scope.Region { // a stored key has a region
			return readFileCall.Call(h.ctx, h.service.Scopes.Caller(h.call), name, r)
		}
	} else if inParent, _ := scope.IsInParent(f, r.Ref.Collection); inParent { // only placed collections cause errors
		return r.read(h.ctx, parent)
	}
	if r.File.Size > maxFileWriteBytes { // so this transaction has not written it
		return r.read(h.ctx, f)
	}
	data, err := files.ReadAll(h.call.Tx().View(), ownerOf(r.Ref), r.File)
	if err != nil {
		return nil, err
	}
	return data[r.Offset:][:r.Length], nil
}

// changeFile implements files.put and files.remove.
func (h *functionHost) changeFile(method string, args []value.Value) ([]byte, error) {
	ref, doc, err := h.fileOwner(args)
	switch {
	case err != nil:
		return nil, err
	case doc.IsNull():
		return nil, api.Fail(api.DocumentNotFound, "%s", errcode.Quote(ref.Collection+"/"+args[1].Str()))
	case method == "files.put":
		return h.putFile(ref, doc, args[3], args[4])
	}
	_, found := files.Find(doc, ref.Name)
	if found { // unlike h.write, this also works when the tenant's storage is full
		update := api.Operation{Kind: "update", Collection: ref.Collection, Key: ref.Key, Document: files.Detach(ref.Name), Options: api.DefaultWriteOptions()}
		_, err = h.service.Batch(h.ctx, h.call, []api.Operation{update}, api.SyncDefault)
	}
	return value.AppendJSON(nil, value.Bool(found)), err
}

// putFile stores the bytes in the function's transaction, so that a rollback leaves none.
func (h *functionHost) putFile(ref apifiles.Ref, doc, encoded, options value.Value) ([]byte, error) {
	data, err := base64.StdEncoding.DecodeString(encoded.Str())
	switch {
	case err != nil:
		return nil, api.Fail(api.BadParameter, "files.put: the data is not base64")
	case len(data) > maxFileWriteBytes:
		return nil, api.Fail(api.ResourceLimit, "files.put writes at most %d bytes, not %d: let a client upload the file", maxFileWriteBytes, len(data))
	}
	mediaType := ""
	for _, o := range options.Members() {
		if mediaType = o.Value.Str(); o.Name != "type" || o.Value.Kind() != value.KindString {
			return nil, api.Fail(api.BadParameter, "files.put: the option %s: want type, a string", errcode.Quote(o.Name))
		}
	}
	if mediaType, err = apifiles.Of(h.service, h.call).Check(ref, int64(len(data)), mediaType); err != nil {
		return nil, err
	}
	if err := files.CheckDocument(doc); err != nil {
		return nil, err
	}
	if err := api.CheckMeasuredRoom(h.service, h.call, int64(len(data))); err != nil {
		return nil, err
	}
	file, err := files.Store(h.ctx, h.call.Fabric, h.call.Tx(), ownerOf(ref), mediaType, data)
	if err == nil {
		_, err = h.write(api.Operation{Kind: "update", Collection: ref.Collection, Key: ref.Key, Document: files.Attach(ref.Name, file)})
	}
	if err == nil { // only now, because nothing gives back the room of a refused write
		err = api.TakeRoom(h.ctx, h.service, h.call, file.Size, 0)
		h.conflict = cmp.Or(h.conflict, err) // the transaction has the file, so it must not commit even if the function catches the error
	}
	return value.AppendJSON(nil, file.Value()), err
}

func (h *functionHost) linkFile(args []value.Value) ([]byte, error) {
	if h.function.RunAsCaller { // the link could outlive the caller's token
		return nil, api.Fail(api.Forbidden, "files.link needs a function with its own roles, and this one runs as its caller: let the caller request the link")
	}
	seconds := int64(apifiles.DefaultLinkSeconds)
	for _, o := range args[3].Members() {
		var isInteger bool
		if seconds, isInteger = o.Value.Int64(); o.Name != "seconds" || !isInteger || seconds < 1 || seconds > apifiles.MaxLinkSeconds {
			return nil, api.Fail(api.BadParameter, "files.link: the option %s: want seconds, from 1 to %d", errcode.Quote(o.Name), apifiles.MaxLinkSeconds)
		}
	}
	ref, doc, err := h.fileOwner(args)
	file, found := files.Find(doc, ref.Name)
	if !found {
		return []byte("null"), err
	}
	link, expires, err := apifiles.Of(h.service, h.call).FunctionLink(h.ctx, ref, file.ID, time.Duration(seconds)*time.Second)
	return value.AppendJSON(nil, value.Object().With("url", value.String(link.URL())).With("expiresAt", value.Int(expires.Unix()))), err
}
