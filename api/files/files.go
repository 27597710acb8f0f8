// Package files has the verbs of files. A file belongs to a document: reading it reads the document, and storing or removing it
// updates the member _files. So these verbs have no rules of access of their own. Package fabric/files stores the bytes.
package files

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	blobs "github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

const maxTypeBytes = 255

// Ref names a file.
type Ref struct{ Collection, Key, Name string }

// Info describes one version of a file.
type Info struct {
	Name string `json:"name"`
	blobs.Descriptor
	Key string `json:"_key"`
	Rev string `json:"_rev,omitempty"` // of the document; empty if the file is not attached
}

// Files has the verbs for one call.
type Files struct {
	service *api.Service
	call    *api.Call
}

// Of returns the verbs for a call.
func Of(s *api.Service, c *api.Call) Files { return Files{s, c} }

// Check refuses a name, size or media type that the collection does not take. It returns the normal form of the type.
func (f Files) Check(r Ref, size int64, mediaType string) (string, error) {
	if err := blobs.CheckName(r.Name); err != nil {
		return "", api.AsError(err)
	}
	if r.Name == "." || r.Name == ".." {
		return "", api.Fail(api.BadParameter, "a file cannot be named %q, because no URL can address it", r.Name)
	}
	bare, parameters, err := mime.ParseMediaType(cmp.Or(mediaType, "application/octet-stream"))
	normal := mime.FormatMediaType(bare, parameters)
	// Browsers take what follows a comma for another type.
	if err != nil || !strings.Contains(bare, "/") || strings.Contains(bare, "*") || normal == "" || strings.Contains(normal, ",") || len(normal) > maxTypeBytes {
		return "", api.Fail(api.BadParameter, "the type of the file is %.60q: want one media type of at most %d bytes, such as image/png", mediaType, maxTypeBytes)
	}
	return normal, api.CheckFileLimits(f.service, f.call, r.Collection, size, bare)
}

// Stat describes a file.
func (f Files) Stat(ctx context.Context, r Ref) (Info, error) {
	doc, err := f.service.Read(ctx, f.call, r.Collection, r.Key)
	if err != nil {
		return Info{}, err
	}
	return Find(&doc, r.Name)
}

// Find describes a file of a document that the caller has read.
func Find(doc *api.Document, name string) (Info, error) {
	d, ok := blobs.Find(value.Lazy(doc.Text), name)
	if entry, _ := value.Lazy(doc.Text).At(value.Path{blob.Member, name}); blob.IsNotCopied(entry) {
		return Info{}, api.Fail(errcode.FileNotFound, "%.255q was copied without its bytes: read it from the original document, or upload it to this one", name)
	}
	if !ok {
		return Info{}, notFound(Ref{doc.Collection, doc.Key, name})
	}
	return Info{name, d, doc.Key, doc.Rev()}, nil
}

// HasDescriptors reports whether the JSON of a row has descriptors. It parses only rows that mention their member.
func HasDescriptors(row []byte) bool {
	if !bytes.Contains(row, []byte(blob.Member+`":{"`)) {
		return false
	}
	doc, err := value.Parse(row, value.Limits{Bytes: len(row)})
	return err == nil && blob.HasFiles(doc)
}

func notFound(r Ref) error {
	return api.Fail(errcode.FileNotFound, "%.255q of %q", r.Name, r.Collection+"/"+r.Key)
}

// Open returns the bytes of a file that Stat or Find has described. The context must last as long as the reader.
func (f Files) Open(ctx context.Context, collection string, info Info) (io.ReadSeekCloser, error) {
	held := api.HoldResult(f.service, f.call)
	content, err := blobs.Open(ctx, f.call.Fabric, blobs.Owner{Collection: collection, Key: info.Key}, info.Descriptor)
	if fabric.CodeOf(err) == fabric.NotFound {
		return nil, notFound(Ref{collection, info.Key, info.Name})
	}
	if err != nil {
		return nil, api.AsError(err)
	}
	return heldContent{content, ctx, held, held.Guard(ctx)}, nil
}

// Condition has the preconditions of a request, as lists of SHA-256 hashes. "*" matches any file that exists.
type Condition struct{ Match, NoneMatch []string }

// Check fails unless the condition holds for the file with this hash, which is empty if there is no file.
func (c Condition) Check(hash string) error {
	matches := func(list []string) bool {
		return hash != "" && (slices.Contains(list, "*") || slices.Contains(list, hash))
	}
	switch {
	case (len(c.Match) == 0 || matches(c.Match)) && !matches(c.NoneMatch):
		return nil
	case hash == "":
		return api.Fail(errcode.FileChanged, "there is no such file")
	}
	return api.Fail(errcode.FileChanged, "the file has the ETag %q", hash)
}

// Remove takes a file from its document, and describes it.
func (f Files) Remove(ctx context.Context, r Ref, cond Condition) (Info, error) {
	ctx = fabric.WithReserve(ctx)
	return f.commit(ctx, r.Collection, fmt.Sprintf("remove %q %q", r, cond), func() (Info, error) {
		doc, err := f.readForUpdate(ctx, r)
		if err != nil {
			return Info{}, err
		}
		d, ok := blobs.Find(doc, r.Name)
		if !ok {
			return Info{}, notFound(r)
		}
		if err := cond.Check(d.SHA256); err != nil {
			return Info{}, err
		}
		reply, err := f.service.Write(ctx, f.call, api.OpUpdate, r.Collection, r.Key, blobs.Detach(r.Name), &api.WriteOptions{MergeObjects: true})
		return Info{r.Name, d, reply.Key, reply.Rev}, err
	})
}

// readForUpdate returns what the caller sees of a document. It is an empty update, so the rules and the consistency of writes apply.
func (f Files) readForUpdate(ctx context.Context, r Ref) (value.Value, error) {
	reply, err := f.service.Write(ctx, f.call, api.OpUpdate, r.Collection, r.Key, value.Object(), &api.WriteOptions{KeepNull: true, MergeObjects: true, ReturnOld: true})
	if err != nil {
		return value.Null(), err
	}
	return value.Lazy(reply.Old), nil
}

var errRolledBack = errors.New("the trial has ended")

// try runs writes in a transaction that never commits.
func (f Files) try(ctx context.Context, write func() error) error {
	_, err := f.service.RunTx(ctx, f.call, stream.Acks{}, func() error { return cmp.Or(write(), errRolledBack) })
	if errors.Is(err, errRolledBack) {
		return nil
	}
	return f.writeError(err)
}

// commit runs writes in a transaction, once for the call's idempotency key. request has all that a repeat must have in common with it.
func (f Files) commit(ctx context.Context, collection, request string, write func() (Info, error)) (info Info, err error) {
	c, key := f.call, f.replyKey(request)
	if c.Idempotency != "" {
		if key, err = key.ForCollection(ctx, c, collection); err != nil {
			return info, err
		}
	}
	revise, err := f.service.RunTx(ctx, c, stream.Acks{}, func() (err error) {
		if info, err = f.firstReply(ctx, request); err != nil || info.ID != "" {
			return err
		}
		if info, err = write(); err != nil || c.Idempotency == "" {
			return err
		}
		return api.StoreReply(key, c.Tx(), &info, f.service.Now())
	})
	if err != nil {
		return Info{}, f.writeError(err)
	}
	info.Rev = string(revise([]byte(info.Rev)))
	return info, nil
}

func (f Files) replyKey(request string) api.ReplyKey { return api.NewReplyKey(f.call, "file", request) }

// firstReply returns the result of an earlier request with the call's idempotency key, or the zero value.
func (f Files) firstReply(ctx context.Context, request string) (Info, error) {
	if f.call.Idempotency == "" {
		return Info{}, nil
	}
	first, err := api.FindReply[Info](ctx, f.service, f.call, f.replyKey(request))
	if first == nil {
		return Info{}, err
	}
	return *first, err
}

func (f Files) writeError(err error) error {
	e := api.AsError(f.call.RedactError(err))
	e.Index = -1 // one document has no index
	return e
}
