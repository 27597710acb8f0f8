package flow

import (
	"bytes"
	"cmp"
	"container/heap"
	"slices"
)

// mergeScanBytes is how far a mergeScan reads ahead, in all its ranges together.
const mergeScanBytes = 64 << 10

// mergeScan does a k-way merge of the key ranges with the given prefixes. Keys are compared without their prefixes, beginning
// at start. visit gets each key with the cursors of the ranges that contain it, in the order of prefixes. If visit returns
// false, mergeScan stops and returns false.
func (o *operatorBase) mergeScan(prefixes [][]byte, start []byte, visit func(key []byte, found []*rangeCursor) bool) bool {
	var waiting cursorHeap
	found := make([]*rangeCursor, len(prefixes))
	for i, prefix := range prefixes {
		found[i] = &rangeCursor{index: i, prefix: prefix, resume: start, more: true}
	}
	for {
		for _, c := range found {
			if c.next(o, mergeScanBytes/len(prefixes)) {
				heap.Push(&waiting, c)
			}
		}
		if len(waiting) == 0 {
			return true
		}
		key := waiting[0].key
		for found = found[:0]; len(waiting) > 0 && bytes.Equal(waiting[0].key, key); {
			found = append(found, heap.Pop(&waiting).(*rangeCursor))
		}
		if !visit(key, found) {
			return false
		}
	}
}

// rangeCursor iterates over the keys with a prefix in the ordered key-value table that holds a stream operator's state. It reads them in
// chunks, because a table scan cannot be suspended.
type rangeCursor struct {
	index     int // among the ranges
	prefix    []byte
	key, cell []byte // the current key and its value
	chunk     []byte // the following keys and values
	resume    []byte // where the next chunk begins
	more      bool   // there may be a next chunk
}

func (c *rangeCursor) next(o *operatorBase, chunkBytes int) (found bool) {
	if len(c.chunk) == 0 && c.more {
		c.more = false
		o.scan(c.prefix, c.resume, func(key, cell []byte) bool {
			if c.more = len(c.chunk) > chunkBytes; c.more {
				c.resume = slices.Clone(key)
			} else {
				c.chunk = appendText(appendText(c.chunk, key), cell)
			}
			return !c.more
		})
	}
	if len(c.chunk) == 0 {
		return false
	}
	dec := o.decode(c.chunk)
	c.key, c.cell = dec.text(), dec.text()
	c.chunk = dec.remaining
	return true
}

// cursorHeap implements heap.Interface.
type cursorHeap []*rangeCursor

func (h cursorHeap) Len() int      { return len(h) }
func (h cursorHeap) Swap(i, k int) { h[i], h[k] = h[k], h[i] }
func (h *cursorHeap) Push(c any)   { *h = append(*h, c.(*rangeCursor)) }

func (h cursorHeap) Less(i, k int) bool {
	return cmp.Or(bytes.Compare(h[i].key, h[k].key), h[i].index-h[k].index) < 0
}

func (h *cursorHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
