// Package files stores the bytes of the files of documents, reads them, and reclaims those that nothing refers to. It checks no
// rights and no limits. The fabric that its functions take is the one that has the document: a region or shard, if that is placed.
//
// A Writer makes a blob and returns its descriptor. An ordinary write then attaches that to the document. See docs/internals/files.md.
package files

import (
	"context"
	"fmt"
	"iter"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/value"
)

// See package blob.
const (
	Member       = blob.Member
	ChunkBytes   = blob.ChunkBytes
	MaxNameBytes = blob.MaxNameBytes
)

// Descriptor stands for a file in its document.
type Descriptor = blob.Descriptor

// Owner is the document of a file, which need not exist yet. Key includes the region or shard.
type Owner struct{ Collection, Key string }

// Parse reads a descriptor.
func Parse(v value.Value) (Descriptor, bool) { return blob.Parse(v) }

// All yields the files of a document in the order of their names.
func All(doc value.Value) iter.Seq2[string, Descriptor] { return blob.All(doc) }

// Find returns one file of a document.
func Find(doc value.Value, name string) (Descriptor, bool) {
	list, _ := doc.Get(Member)
	entry, _ := list.Get(name)
	return Parse(entry)
}

// Attach returns the patch that adds a file to its document, or replaces the file of that name.
func Attach(name string, d Descriptor) value.Value {
	return value.Object().With(Member, value.Object().With(name, d.Value()))
}

// Detach returns the patch that removes a file.
func Detach(name string) value.Value {
	return value.Object().With(Member, value.Object().With(name, value.Null()))
}

// CheckName refuses a name that a file cannot have.
func CheckName(name string) error {
	if err := blob.CheckName(name); err != nil {
		return failure(fabric.BadArgument, "%v", err)
	}
	return nil
}

// CheckDocument refuses a document that has plain data in Member.
func CheckDocument(doc value.Value) error {
	if err := fabric.CheckAcceptsFiles(doc); err != nil {
		return err
	}
	return nil
}

// Ensure checks that the documents of a collection can get files, and creates the system collections for them.
func Ensure(ctx context.Context, f *fabric.Fabric, collection string) error {
	c, ok := f.Collection(collection)
	switch {
	case !ok:
		return collectionNotFound(collection)
	case c.Derived:
		return failure(fabric.DerivedRows, "%s is a materialized query: upload the file to a document that it reads", collection)
	case c.ReadOnly:
		return failure(fabric.CollectionReadOnly, "%s has the option readOnly: write to the collection that replaces it, or turn the option off", collection)
	case !c.HoldsDocuments() || c.Extra[fabric.RetainsOption] != "":
		return failure(fabric.BadArgument, "%s has messages or points, and only documents can have files", collection)
	case c.Placement != nil && f.Scope.Region == "":
		return failure(fabric.WrongScope, "the rows of %s are stored in regions, and this upload runs outside them", collection)
	}
	records, chunks := blob.Collections(c.Local)
	if err := reserved.Ensure(ctx, f, chunks); err != nil { // first, so that it exists wherever the other one does
		return err
	}
	return reserved.Ensure(ctx, f, records)
}

func failure(code fabric.Code, format string, args ...any) *fabric.Error {
	return &fabric.Error{Code: code, Message: fmt.Sprintf(format, args...), Index: -1}
}

func collectionNotFound(name string) error {
	return failure(fabric.CollectionNotFound, "collection %q does not exist", name)
}

// storedBlob is a blob record and its place.
type storedBlob struct {
	blob.Record
	records, chunks string // the collections
	key             string
	rev             string // empty until it is stored
}

// newBlob returns the empty record of one of a document's blobs.
func newBlob(v *fabric.View, o Owner, id string) (b storedBlob, err error) {
	c, ok := v.Collection(o.Collection)
	if !ok {
		return b, collectionNotFound(o.Collection)
	}
	here := v.Ground().Region
	if c.Placement != nil && !c.Derived {
		if home, _ := c.Placement.RegionOfKey(o.Key); home == "" || home != here {
			wrong := failure(fabric.WrongScope, "the key of the file's document does not begin with the region or shard in which this request runs")
			wrong.Collection, wrong.Region = c.Name, home
			return b, wrong
		}
	}
	return blobOf(c, here, o.Key, id), nil
}

func blobOf(c *fabric.Collection, region, key, id string) (b storedBlob) {
	b.Owner = c.FileOwner(key)
	b.key = b.Owner.RecordKey(region, id)
	b.records, b.chunks = blob.Collections(c.Local)
	return b
}

// loadWhole returns the blob of a descriptor, or NotFound.
func loadWhole(v *fabric.View, o Owner, d Descriptor) (storedBlob, error) {
	b, err := newBlob(v, o, d.ID)
	if c, ok := v.Collection(o.Collection); ok && c.DefinitionOnly() && c.Definition.WasCreatedPlain() { // the document may be unplaced
		b, err = blobOf(c, "", o.Key, d.ID), nil
	}
	if err != nil {
		return b, err
	}
	doc, found, err := v.Get(b.records, b.key)
	if found {
		err = b.decode(doc)
	}
	if fabric.CodeOf(err) == fabric.CollectionNotFound || err == nil && (!b.IsWhole() || b.File != d || b.Deleting) {
		err = failure(fabric.NotFound, "the file was removed, or belongs to another document")
	}
	return b, err
}

func (b *storedBlob) decode(doc fabric.Document) (err error) {
	b.key, b.rev = doc.Key, doc.Rev()
	b.Record, err = blob.ParseRecord(doc.Text)
	return err
}

// write stores the record, unless it has changed since it was read.
func (b *storedBlob) write() fabric.Write {
	return fabric.Write{Op: fabric.Upsert, Collection: b.records, Key: b.key, Document: b.Value(), IfRev: b.rev}
}

// addChunk counts the next chunk, and returns its write. An insert never changes a chunk that exists.
func (b *storedBlob) addChunk(data []byte) fabric.Write {
	b.Chunks++
	return fabric.NewWrite(fabric.Insert, b.chunks, blob.ChunkKey(b.key, b.Chunks-1), blob.ChunkValue(data))
}

// sampledRecords is the number of blobs up to which StoredBytes is exact.
const sampledRecords = 8192

// StoredBytes estimates the size of the files that documents list, and of the uploads that may still be attached. A removed file
// does not count, although its blob stays until it is reclaimed. It reads no chunk, and what cannot be read is not counted.
func StoredBytes(v *fabric.View) int64 { return storedBytes(v, false) + storedBytes(v, true) }

func storedBytes(v *fabric.View, local bool) int64 {
	records, chunks := blob.Collections(local)
	blobCount, _ := v.Count(records)
	chunkCount, _ := v.Count(chunks)
	var sampled, sampledChunks, size, charged int64
	var owner ownerState
	nowMs := v.Ground().WallMs
	_ = v.Each(records, "", false, func(doc fabric.Document) bool {
		r, _ := blob.ParseRecord(doc.Text)
		if owner.Owner != r.Owner {
			owner, _ = readOwner(v, r.Owner, local)
		}
		bytes := r.Chunks * ChunkBytes
		if r.IsWhole() {
			bytes = r.File.Size
		}
		isListed := owner.ids[r.File.ID] && owner.untilMs > nowMs
		if isListed || owner.hasCollection && r.IsPending() && r.IsLive() && r.LeasedUntil > nowMs {
			charged += bytes
		}
		sampled, sampledChunks, size = sampled+1, sampledChunks+r.Chunks, size+bytes
		return sampled < sampledRecords
	})
	if sampled < sampledRecords {
		return charged
	}
	// The other blobs are taken to waste as much of their last chunks as the sample, and to have its share of removed files.
	rest := max(0, (chunkCount-sampledChunks)*ChunkBytes-(sampledChunks*ChunkBytes-size)/sampled*(blobCount-sampled))
	return charged + int64(float64(rest)*float64(charged+1)/float64(size+1))
}
