package vectors

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	formatVersion = 1
	checksumBytes = 8
)

// The kinds of keys, in the store and in the cache.
const (
	kindRoot     = 'r'
	kindPage     = 'p'
	kindCentroid = 'c'
	kindCodes    = 'b'
	kindVectors  = 'w'
	kindDeleted  = 'd'
	kindLocator  = 'k'
	kindProbes   = 'q' // only in the cache
)

// Index names a vector index in a store. Its methods must be given a reader of one unchanging state.
type Index struct {
	Definition *search.VectorIndex
	Prefix     []byte // the keys under it may be deleted, or copied under another prefix, all at once
	Cache      blockcache.Space
}

// Keys visits the key of every vector. It is meant for checks, so it verifies all that it passes.
func (x Index) Keys(r kv.Reader, visit func(key string)) error {
	s, err := x.open(r)
	if err != nil {
		return err
	}
	for number := range s.slots() {
		members, err := s.readLiveMembers(number, s.entry(number), nil)
		if err != nil {
			return err
		}
		for _, m := range members {
			located, err := s.locate(m.key)
			if err != nil {
				return err
			}
			if located != number {
				return corrupt(kindLocator)
			}
			visit(string(m.key))
		}
	}
	return nil
}

func (x Index) width() int { return (x.Definition.Dimension + 63) &^ 63 }

func (x Index) key(kind byte, numbers ...int) []byte {
	key := append(append(make([]byte, 0, len(x.Prefix)+16), x.Prefix...), kind)
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint32(key, uint32(n))
	}
	return key
}

func (x Index) locatorKey(key []byte) []byte { return append(x.key(kindLocator), key...) }

func corrupt(kind byte) error {
	return fmt.Errorf("%w: a record of kind %c of a vector index is missing or damaged; drop the index and create it again", kv.ErrCorrupt, kind)
}

// frame returns the stored value of some content.
func frame(content []byte) (stored []byte, checksum uint64) {
	stored = append(append(make([]byte, 0, 1+len(content)+checksumBytes), formatVersion), content...)
	checksum = xxhash.Sum64(stored)
	return binary.LittleEndian.AppendUint64(stored, checksum), checksum
}

// unframe is the inverse of frame.
func unframe(kind byte, stored []byte) (content []byte, checksum uint64, err error) {
	end := len(stored) - checksumBytes
	if end < 1 {
		return nil, 0, corrupt(kind)
	}
	if checksum = xxhash.Sum64(stored[:end]); checksum != binary.LittleEndian.Uint64(stored[end:]) {
		return nil, 0, corrupt(kind)
	}
	if stored[0] != formatVersion {
		return nil, 0, fmt.Errorf("%w: a vector index has version %d; upgrade this machine", kv.ErrFormat, stored[0])
	}
	return stored[1:end], checksum, nil
}

// chain extends a hash by a checksum.
func chain(hash, checksum uint64) uint64 {
	var both [16]byte
	binary.LittleEndian.PutUint64(both[:], hash)
	binary.LittleEndian.PutUint64(both[8:], checksum)
	return xxhash.Sum64(both[:])
}

// cached returns a block from the cache, where it is loaded first if necessary.
func cached[T any](cache blockcache.Space, kind uint32, hash uint64, load func() (block T, bytes int, err error)) (T, error) {
	key := blockcache.Key{Kind: kind, Version: hash}
	if block, ok := cache.Get(key).(T); ok {
		return block, nil
	}
	block, bytes, err := load()
	if err == nil {
		cache.Put(key, block, bytes)
	}
	return block, err
}
