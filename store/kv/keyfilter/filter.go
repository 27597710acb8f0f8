package keyfilter

import (
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

const (
	firstLayerWords = 4 << 10
	layerGrowth     = 4
	keysPerWord     = 4
	// minFilterBytes is charged for a filter without keys, which bounds the number of filters.
	minFilterBytes = 4 << 10
)

// filter is a scalable Bloom filter: a full layer is followed by a larger one. The bits of a key lie in one word of a layer.
type filter struct {
	completed atomic.Uint64 // the Epoch from which the filter has all stored keys of its prefix; 0 before

	mu        sync.Mutex
	layers    [][]uint64
	remaining int // how many more keys fit in the last layer
}

func hashOf(key []byte) uint64 { return xxhash.Sum64(key) }

// bitsOf uses the high bits of a hash; the low ones choose the word.
func bitsOf(hash uint64) uint64 {
	return 1<<(hash>>58) | 1<<(hash>>52&63) | 1<<(hash>>46&63) | 1<<(hash>>40&63) | 1<<(hash>>34&63)
}

func wordOf(layer []uint64, hash uint64) *uint64 { return &layer[hash&uint64(len(layer)-1)] }

func (f *filter) mayContain(key []byte) bool {
	hash := hashOf(key)
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.has(hash)
}

func (f *filter) has(hash uint64) bool {
	bits := bitsOf(hash)
	for _, layer := range f.layers {
		if *wordOf(layer, hash)&bits == bits {
			return true
		}
	}
	return false
}

// add returns false if the key needs a new layer and reserve refuses its memory.
func (f *filter) add(key []byte, reserve func(bytes int64) bool) bool {
	hash := hashOf(key)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.has(hash) {
		return true
	}
	if f.remaining == 0 {
		words := firstLayerWords
		if n := len(f.layers); n > 0 {
			words = layerGrowth * len(f.layers[n-1])
		}
		if !reserve(8 * int64(words)) {
			return false
		}
		f.layers, f.remaining = append(f.layers, make([]uint64, words)), words*keysPerWord
	}
	*wordOf(f.layers[len(f.layers)-1], hash) |= bitsOf(hash)
	f.remaining--
	return true
}
