package inverted

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Manifest lists the stored segments of an index. It is empty for a new one.
type Manifest []byte

// Open returns the set that a manifest lists.
func Open(store Store, manifest Manifest) (Set, error) {
	if len(manifest) == 0 {
		return Set{}, nil
	}
	r, m := &reader{Store: store}, codec.NewReader("manifest of an inverted index", manifest)
	set := Set{nextNumber: m.Uvarint(), fields: new(sync.Map)}
	for n := m.Count(1); n > 0 && m.Err() == nil && r.err == nil; n-- {
		from := m.Offset()
		s := &segment{number: m.Uvarint(), hash: m.Uint64(), blocks: m.Uvarint32(), bytes: int(m.Uvarint32()), documents: int(m.Uvarint32())}
		s.headerRef = new(blockcache.Ref)
		p := &part{segment: s, liveCount: int(m.Uvarint32()), bitmapHash: m.Uint64()}
		if p.liveCount == 0 || p.liveCount > s.documents || s.documents > maxSegmentDocuments {
			m.Fail("a segment of impossible size")
			break
		}
		// Most parts outlive a manifest, and keep their totals that way.
		key := blockcache.Key{Version: xxhash.Sum64(manifest[from:m.Offset()]), Kind: cachedPart}
		if cached, ok := store.Cache.Get(key).(*part); ok {
			p = cached
		} else if r.loadBitmap(p); r.err == nil {
			store.Cache.Put(key, p, 8*len(p.live)+int(s.blocks)*16)
		}
		set.parts = append(set.parts, p)
	}
	if r.err == nil && m.Done() != nil {
		r.err = fmt.Errorf("%w: %w", kv.ErrCorrupt, m.Err())
	}
	return set, r.err
}

func (r *reader) loadBitmap(p *part) {
	if p.live = fullBitmap(p.documents); p.liveCount == p.documents {
		return
	}
	stored, count := codec.NewReader("bitmap of a segment", r.get(p.segment, r.bitmapKey(p.number))), 0
	for i := range p.live {
		p.live[i] &= stored.Uint64()
		count += bits.OnesCount64(p.live[i])
	}
	if r.corrupt(p.segment, stored.Done()); count != p.liveCount {
		r.corrupt(p.segment, errors.New("the bitmap differs from the manifest"))
	}
}

// Writer takes the changes of one batch, and may keep its arguments.
type Writer interface {
	Set(key, value []byte)
	Delete(key []byte)
}

// Save writes what differs from the stored set that s was derived from.
func (s Set) Save(store Store, stored Set, w Writer) Manifest {
	var entries []byte
	kept := map[*segment]bool{}
	for _, p := range s.parts {
		number, bitmapHash := p.number, p.bitmapHash
		if kept[p.segment] = true; p.unstored != nil {
			number = s.nextNumber
			s.nextNumber++
		}
		for block, data := range p.unstored {
			w.Set(store.blockKey(number, uint32(block)), data)
		}
		if p.liveCount < p.documents && bitmapHash == 0 {
			data := make([]byte, 0, 8*len(p.live))
			for _, word := range p.live {
				data = codec.AppendUint64(data, word)
			}
			w.Set(store.bitmapKey(number), data)
			bitmapHash = xxhash.Sum64(data) | 1
		}
		entries = codec.AppendUint64(codec.AppendUvarint(entries, number), p.hash)
		for _, n := range []int{int(p.blocks), p.bytes, p.documents, p.liveCount} {
			entries = codec.AppendUvarint(entries, uint64(n))
		}
		entries = codec.AppendUint64(entries, bitmapHash)
	}
	for _, p := range stored.parts {
		if kept[p.segment] {
			continue
		}
		// Range deletions would slow down every reader of the memtable.
		w.Delete(store.bitmapKey(p.number))
		for block := range p.blocks {
			w.Delete(store.blockKey(p.number, block))
		}
	}
	return append(codec.AppendUvarint(codec.AppendUvarint(nil, s.nextNumber), uint64(len(s.parts))), entries...)
}
