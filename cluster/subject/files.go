package subject

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/files"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/value"
)

// A move copies the files of a subject before its documents, because the target accepts only the descriptors of whole blobs.
// Unattached uploads stay behind. A removal deletes the files after the documents.

const (
	filesSection        = "/" // sorts before the positions of all other rows
	maxFileRemovalBytes = 4 << 20
)

// FileChunk is one chunk of a file in an offer. An empty file has one without data.
type FileChunk struct {
	Owner blob.Owner      `json:"owner"`
	File  blob.Descriptor `json:"file"`
	Index int64           `json:"index"`
	Data  []byte          `json:"data"`
}

// addFiles adds the chunks of the files of the subject's documents in one collection.
func (e *export) addFiles(c *fabric.Collection) error {
	if _, ok := e.view.Collection(blob.Records); !ok || e.onlyDocuments || c.Placement == nil || !c.HoldsDocuments() {
		return nil
	}
	prefix, start := filesSection+section(c), ""
	if rest, resumes := strings.CutPrefix(e.after, prefix); resumes {
		start, _, _ = strings.Cut(rest, "\n")
	} else if prefix < e.after {
		return nil
	}
	return eachDocumentKeyFrom(e.view, c, e.from, e.from+start, func(key string) error {
		stored, found, err := e.view.Get(c.Name, key)
		if err != nil || !found {
			return err
		}
		byID := map[string]blob.Descriptor{} // a blob can have several names
		for _, file := range blob.All(value.Lazy(stored.Text)) {
			byID[file.ID] = file
		}
		for _, id := range slices.Sorted(maps.Keys(byID)) {
			for i := int64(0); i < max(1, byID[id].Chunks()) && err == nil; i++ {
				position := fmt.Sprintf("%s%s\n%s", filesSection, e.position(c, key), blob.ChunkKey(id, i))
				err = e.visit(position, func() error { return e.addChunk(c, key, byID[id], i) })
			}
		}
		return err
	})
}

func (e *export) addChunk(c *fabric.Collection, key string, file blob.Descriptor, index int64) error {
	data, err := files.ReadChunk(e.view, files.Owner{Collection: c.Name, Key: key}, file, index)
	if fabric.CodeOf(err) == fabric.NotFound {
		return obstaclef("a document of %s lists a file that is not stored", c.Name)
	}
	file.Type = e.rename(file.Type) // as in the document
	e.bytes += 2 * len(data)        // it travels and is stored in base64
	records, _ := e.view.Collection(blob.Records)
	return cmp.Or(err, e.checkPlacement(c), e.append(records, Document{Kind: kindFile, Chunk: &FileChunk{c.FileOwner(e.rename(key)), file, index, data}}))
}

// addChunk imports a chunk. The record counts it in the same commit, so it is reclaimed if its document never arrives.
func (p *pageImport) addChunk(c *FileChunk) {
	key, record := c.Owner.RecordKey(p.region, c.File.ID), blob.Record{Owner: c.Owner}
	if len(c.Data) > 0 {
		record.Chunks = c.Index + 1
		p.writes = append(p.writes, fabric.NewWrite(fabric.Upsert, blob.Chunks, blob.ChunkKey(key, c.Index), blob.ChunkValue(c.Data)))
	}
	if record.Chunks == c.File.Chunks() {
		record.File = c.File
	}
	p.writes = append(p.writes, fabric.NewWrite(fabric.Upsert, blob.Records, key, record.Value()))
}

// planFileRemovals returns the next batch of writes that delete the blobs of the subject whose name has the given hash.
func planFileRemovals(v *fabric.View, hash string) (writes []fabric.Write, err error) {
	size := 0
	for _, name := range []string{blob.Records, blob.Chunks} {
		c, ok := v.Collection(name)
		if !ok || err != nil {
			continue
		}
		keys := v.Ground().Keys
		start, lower := len(keys.DocumentSpace(c.Number)), keys.Document(nil, c.Number, blob.SubjectPrefix(hash))
		err = scan(v, lower, layout.End(lower), func(key, record []byte) error {
			if !codec.RecordHidden(record) {
				writes, size = append(writes, fabric.Write{Op: fabric.Expel, Collection: name, Key: string(key[start:])}), size+len(record)
			}
			if len(writes) >= maxRemovalWrites || size >= maxFileRemovalBytes {
				return errStopScan
			}
			return nil
		})
	}
	if errors.Is(err, errStopScan) {
		err = nil
	}
	return writes, err
}
