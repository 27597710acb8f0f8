package inverted

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Store is one state of the place where the segments of an index are kept.
type Store struct {
	Reader    kv.Reader
	Prefix    []byte
	Cache     blockcache.Space // the package uses the kinds 0 to 2
	Interrupt func() error     // ends long work with its error; may be nil
}

// The kinds of cached blocks.
const (
	cachedBlock = iota
	cachedPart
	cachedTerm
)

func (s Store) bitmapKey(segment uint64) []byte {
	return binary.BigEndian.AppendUint64(slices.Grow(slices.Clip(s.Prefix), 12), segment)
}

func (s Store) blockKey(segment uint64, block uint32) []byte {
	return binary.BigEndian.AppendUint32(s.bitmapKey(segment), block)
}

// segment describes an immutable run of blocks.
type segment struct {
	number, hash     uint64
	blocks           uint32
	bytes, documents int
	headerRef        *blockcache.Ref

	// These are set while the segment is only in memory.
	unstored [][]byte
	header   *header
}

// header finds the pages of a segment.
type header struct {
	lastKey               string
	firstKeys, firstTerms []string
	termBlocks            []uint32
	refs                  []blockcache.Ref // by block
}

func (h *header) encode() []byte {
	data := codec.AppendBytes(nil, h.lastKey)
	for _, key := range h.firstKeys {
		data = codec.AppendBytes(data, key)
	}
	data = codec.AppendUvarint(data, uint64(len(h.firstTerms)))
	for i, term := range h.firstTerms {
		data = codec.AppendUvarint(codec.AppendBytes(data, term), uint64(h.termBlocks[i]))
	}
	return data
}

func decodeHeader(data []byte, s *segment) (*header, error) {
	r, whole := codec.NewReader("header of a segment", data), string(data)
	text := func() string { // searches miss the processor's caches less if the texts lie together
		size := len(r.Bytes())
		return whole[r.Offset()-size : r.Offset()]
	}
	h := &header{lastKey: text()}
	for range (s.documents + pageEntries - 1) / pageEntries {
		h.firstKeys = append(h.firstKeys, text())
	}
	for range r.Count(2) {
		h.firstTerms, h.termBlocks = append(h.firstTerms, text()), append(h.termBlocks, r.Uvarint32())
	}
	if r.Done() == nil {
		h.refs = make([]blockcache.Ref, s.blocks)
	}
	return h, r.Done()
}

// reader reads segments for one goroutine. It keeps its first error, and later reads give nothing, so callers check once at the end.
type reader struct {
	Store
	err       error
	uncached  bool // the blocks are read once, and would only evict others
	steps     int
	heldLists int // see maxCachedLists
}

func (r *reader) corrupt(s *segment, cause error) {
	if cause != nil && r.err == nil {
		r.err = fmt.Errorf("segment %d of an inverted index: %w: %w", s.number, kv.ErrCorrupt, cause)
	}
}

// step counts work, in about the cost of a posting, and reports whether it may go on.
func (r *reader) step(work int) bool {
	if r.steps += work; r.steps > 1<<17 && r.Interrupt != nil && r.err == nil {
		r.steps, r.err = 0, r.Interrupt()
	}
	return r.err == nil
}

func (r *reader) get(s *segment, key []byte) []byte {
	data, found, err := r.Reader.Get(key)
	if r.err = cmp.Or(r.err, err); !found {
		r.corrupt(s, errors.New("a block is missing"))
	}
	return data
}

// load returns a decoded block, from the cache if it is there.
func load[T any](r *reader, s *segment, block uint32, decode func(data []byte) (T, int, error)) T {
	if !r.uncached { // which would read the header for each block
		if refs := r.header(s).refs; int(block) < len(refs) {
			return loadVia(r, &refs[block], s, block, decode)
		}
	}
	return loadVia(r, nil, s, block, decode)
}

func loadVia[T any](r *reader, ref *blockcache.Ref, s *segment, block uint32, decode func(data []byte) (T, int, error)) T {
	key := blockcache.Key{Version: s.hash, Number: block, Kind: cachedBlock}
	if ref != nil {
		if cached, ok := r.Cache.GetVia(ref, key).(T); ok {
			return cached
		}
	}
	var data []byte
	if s.unstored != nil {
		data = s.unstored[block]
	} else if r.step(4096) {
		data = r.get(s, r.blockKey(s.number, block))
	}
	decoded, size, err := decode(data)
	if r.corrupt(s, err); r.err == nil && !r.uncached {
		r.Cache.Put(key, decoded, size)
	}
	return decoded
}

func (r *reader) header(s *segment) *header {
	if s.header != nil {
		return s.header
	}
	return loadVia(r, s.headerRef, s, s.blocks-1, func(data []byte) (*header, int, error) {
		h, err := decodeHeader(data, s)
		return h, len(data) + 32*(len(h.firstKeys)+len(h.firstTerms)) + 8*len(h.refs), err
	})
}

func (r *reader) page(s *segment, block uint32) *page {
	return load(r, s, block, func(data []byte) (*page, int, error) {
		p, err := decodePage(data)
		return p, p.size(), err
	})
}

func (r *reader) bytes(s *segment, block uint32) []byte {
	return load(r, s, block, func(data []byte) ([]byte, int, error) { return data, len(data), nil })
}

// keyTable translates between the keys and the numbers of a segment's documents. It is fastest in order.
type keyTable struct {
	reader  *reader
	segment *segment
	block   int
	page    *page
}

func (r *reader) keys(s *segment) *keyTable { return &keyTable{reader: r, segment: s} }

func (t *keyTable) turnTo(block int) bool {
	if t.page == nil || t.block != block {
		t.block, t.page = block, t.reader.page(t.segment, uint32(block))
		if t.page.count() != min(pageEntries, t.segment.documents-block*pageEntries) {
			t.reader.corrupt(t.segment, errors.New("a page has the wrong number of keys"))
		}
	}
	return t.reader.err == nil
}

// key returns the key of a document. It shares the memory of its page.
func (t *keyTable) key(doc uint32) string {
	if !t.turnTo(int(doc / pageEntries)) {
		return ""
	}
	return t.page.text(int(doc % pageEntries))
}

// firstAfter returns the first document whose key is above key.
func (t *keyTable) firstAfter(key string) uint32 {
	if !t.turnTo(pageOf(t.reader.header(t.segment).firstKeys, key)) {
		return 0
	}
	return uint32(t.block*pageEntries + t.page.lowerBound(key+"\x00"))
}

// find visits the documents that have one of the sorted keys.
func (t *keyTable) find(keys []string, visit func(doc uint32)) {
	h, at := t.reader.header(t.segment), 0
	for _, key := range keys[sort.SearchStrings(keys, h.firstKeys[0]):] {
		if key > h.lastKey {
			return
		}
		if t.page == nil || t.block+1 < len(h.firstKeys) && key >= h.firstKeys[t.block+1] {
			if !t.turnTo(pageOf(h.firstKeys, key)) {
				return
			}
			at = t.page.lowerBound(key)
		}
		for at < t.page.count() && t.page.text(at) < key {
			at++
		}
		if at < t.page.count() && t.page.text(at) == key {
			visit(uint32(t.block*pageEntries + at))
		}
	}
}
