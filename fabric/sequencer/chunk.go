package sequencer

// chunk is a part of the sequencer's list of recently written keys, against which reads are validated. It stores up to
// chunkKeys changes in two arrays without pointers. A busy fabric remembers tens of thousands of keys, and as separate objects
// they would lengthen every garbage collection. Both arrays are append-only, so a copy of a chunk is a snapshot.
type chunk struct {
	entries []chunkEntry
	keys    []byte
}

// chunkEntry is a change whose key is in chunk.keys.
type chunkEntry struct {
	number     uint64 // the number of the commit
	collection uint32
	keyOffset  uint32
	keyLength  uint16 // 0 if the change is to a collection's document count
	truncated  bool   // the stored key is a prefix of what was written
}

// successor returns an empty chunk with room for slightly longer keys than those of k.
func (k *chunk) successor() chunk {
	return chunk{make([]chunkEntry, 0, chunkKeys), make([]byte, 0, len(k.keys)+len(k.keys)/8)}
}

// add appends a change. It stores at most wholeKey bytes of the key, and marks a longer key as truncated.
func (k *chunk) add(c change) {
	length := min(len(c.key), wholeKey)
	k.entries = append(k.entries, chunkEntry{c.number, c.collection, uint32(len(k.keys)), uint16(length), c.cut || length < len(c.key)})
	k.keys = append(k.keys, c.key[:length]...)
}

func (k *chunk) at(i int) change {
	e := &k.entries[i]
	c := change{number: e.number, collection: e.collection, cut: e.truncated}
	if e.keyLength > 0 {
		c.key = k.keys[e.keyOffset:][:e.keyLength:e.keyLength]
	}
	return c
}

func (k *chunk) lastCommit() uint64 { return k.entries[len(k.entries)-1].number }
