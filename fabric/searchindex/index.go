// Package searchindex keeps an inverted or vector index in step with its documents.
//
// A commit writes only a pending entry, which names the changed document. A Round reads those documents and merges them into the stored
// index (packages inverted and vectors). A Reader does the same in memory for the entries that are still pending, so results have no lag,
// and a round changes none of a text search.
//
// # Format
//
// Behind the prefix of the index:
//
//	| s |                 version 1; merged u64; scanned byte; overlap u64; documents uvarint; length and next key; inverted.Manifest
//	| a | serial u64      a pending entry: its Change, then the document's key
//	| t | ...             segments
//	| v | ...             clusters
//
// Serials ascend in the order of commits, so a scan starts behind the deleted entries. An index without keys is empty and valid.
package searchindex

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/fabric/inverted"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/vectors"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
)

// The letters of the key spaces.
const (
	stateSpace   = 's'
	pendingSpace = 'a'
	ownSpace     = 'o' // like pendingSpace, but only in the memory of a transaction
	segmentSpace = 't'
	clusterSpace = 'v'
)

// The kinds of cached blocks, above those of inverted and vectors.
const (
	cachedVersions = 1<<31 + iota
	cachedRestriction
	cachedExtractors
)

// Index is one search index of a fabric.
type Index struct {
	*schema.Index
	Collection *schema.Collection
	Keys       layout.Keys
	Cache      blockcache.Space
}

func (x Index) space(letter byte) []byte {
	return append(x.Keys.IndexSpace(make([]byte, 0, layout.PrefixLen+14), x.Number), letter)
}

func (x Index) entryKey(letter byte, serial uint64) []byte {
	return binary.BigEndian.AppendUint64(x.space(letter), serial)
}

func (x Index) segments(r kv.Reader, interrupt func() error) inverted.Store {
	return inverted.Store{Reader: r, Prefix: x.space(segmentSpace), Cache: x.Cache, Interrupt: interrupt}
}

func (x Index) clusters() vectors.Index {
	prefix := x.space(clusterSpace)
	return vectors.Index{Definition: x.Vector, Prefix: prefix[:len(prefix):len(prefix)], Cache: x.Cache}
}

// extractorPool keeps the extractors of a definition, which cache stems.
type extractorPool struct {
	sync.Pool
	definition *search.Index
}

func (x Index) extractor() (e *search.Extractor, release func()) {
	key := blockcache.Key{Kind: cachedExtractors}
	pool, _ := x.Cache.Get(key).(*extractorPool)
	if pool == nil || pool.definition != x.Inverted {
		pool = &extractorPool{definition: x.Inverted}
		x.Cache.Put(key, pool, 0) // the garbage collector empties an idle pool
	}
	if e, _ = pool.Get().(*search.Extractor); e == nil {
		name := x.Collection.Name
		if x.Collection.Staged() {
			name = x.Collection.StoredName() // which _id will have
		}
		e = x.Inverted.NewExtractor(name)
	}
	return e, func() { pool.Put(e) }
}

// content returns the JSON of a document, or nil. An expired document stays in the index until it is deleted.
func (x Index) content(r kv.Reader, key string) ([]byte, error) {
	record, found, err := r.Get(x.Keys.Document(make([]byte, 0, layout.PrefixLen+5+len(key)), x.Collection.Number, key))
	if err != nil || !found || codec.RecordHidden(record) {
		return nil, err
	}
	return codec.RecordText(record), nil
}

// eachDocument visits the documents from a key on, until visit returns false. It must not keep the content.
func (x Index) eachDocument(r kv.Reader, from string, visit func(key string, content []byte) bool) error {
	space := x.Keys.DocumentSpace(x.Collection.Number)
	it, err := r.Scan(x.Keys.Document(nil, x.Collection.Number, from), layout.End(space))
	if err != nil {
		return err
	}
	for it.Next() {
		if record := it.Value(); !codec.RecordHidden(record) && !visit(string(it.Key()[len(space):]), codec.RecordText(record)) {
			break
		}
	}
	return it.Close()
}

const formatVersion = 1

// state says what the stored index covers.
type state struct {
	merged   uint64 // the serial of the last merged entry
	manifest inverted.Manifest

	// A build scans the documents, and then merges the entries that were written during the scan.
	scanned   bool
	overlap   uint64 // the last of those entries
	documents int64  // that the scan has read
	nextKey   string
}

func (s *state) encode() []byte {
	data := append(codec.AppendUint64([]byte{formatVersion}, s.merged), 0)
	if s.scanned {
		data[len(data)-1] = 1
	}
	data = codec.AppendUvarint(codec.AppendUint64(data, s.overlap), uint64(s.documents))
	return append(codec.AppendBytes(data, s.nextKey), s.manifest...)
}

func (x Index) readState(store kv.Reader) (state, error) {
	data, found, err := store.Get(x.space(stateSpace))
	if err != nil || !found {
		return state{}, err
	}
	r := codec.NewReader("state of a search index", data)
	if r.Byte() != formatVersion {
		r.FailNewer("unknown version")
	}
	s := state{merged: r.Uint64(), scanned: r.Byte() == 1, overlap: r.Uint64(), documents: int64(r.Uvarint()), nextKey: r.String(), manifest: r.Rest()}
	if r.Err() != nil {
		return s, fmt.Errorf("index %s of %s: %w: %w", x.Name, x.Collection.Name, kv.ErrCorrupt, r.Err())
	}
	return s, nil
}
