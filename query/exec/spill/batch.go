package spill

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
)

// batch is records in memory. They hold no pointers, so the garbage collector does not scan them.
type batch struct {
	chunkBytes int
	chunks     [][]byte
	free       [][]byte // empty chunks of earlier batches
	records    int
	bytes      int64
	entries    []entry // in order, after sort
	scratch    []entry
}

// entry stands for a record while a batch is sorted.
type entry struct {
	head          uint64 // eight bytes of the key
	chunk, offset uint32
}

// entryBytes is a record's share of entries and scratch.
const entryBytes = 32

// newChunkBytes returns the size of the chunk that a record needs, or 0 if it fits into the last one.
func (b *batch) newChunkBytes(size int) int {
	if n := len(b.chunks); n > 0 && cap(b.chunks[n-1])-len(b.chunks[n-1]) >= size {
		return 0
	}
	if size > b.chunkBytes/4 {
		return size
	}
	return b.chunkBytes
}

// trim frees the unused end of the last chunk, which large records between small ones leave.
func (b *batch) trim() {
	if len(b.chunks) == 0 {
		return
	}
	last := &b.chunks[len(b.chunks)-1]
	if unused := cap(*last) - len(*last); unused > b.chunkBytes/32 {
		*last = append(make([]byte, 0, len(*last)), *last...)
		b.bytes -= int64(unused)
	}
}

// add appends a record. newChunk is the result of newChunkBytes.
func (b *batch) add(key, payload []byte, newChunk int) {
	if last := len(b.free) - 1; newChunk == b.chunkBytes && last >= 0 {
		b.chunks, b.free = append(b.chunks, b.free[last]), b.free[:last]
	} else if newChunk > 0 {
		b.chunks, b.free = append(b.chunks, make([]byte, 0, newChunk)), nil // the new chunk takes the budget of the free ones
	}
	chunk := &b.chunks[len(b.chunks)-1]
	*chunk = append(append(appendHeader(*chunk, key, payload), key...), payload...)
	b.records++
	b.bytes += int64(newChunk + entryBytes)
}

// reset empties the batch, and keeps its memory for the next one.
func (b *batch) reset() {
	for _, chunk := range b.chunks {
		if cap(chunk) == b.chunkBytes {
			b.free = append(b.free, chunk[:0])
		}
	}
	b.chunks, b.entries, b.records, b.bytes = nil, b.entries[:0], 0, 0
}

func (b *batch) record(e entry) (key, payload []byte) {
	record := b.chunks[e.chunk][e.offset:]
	k, p, end := header(record)
	return record[k:p], record[p:end]
}

// encoded returns a record with its header.
func (b *batch) encoded(e entry) []byte {
	record := b.chunks[e.chunk][e.offset:]
	_, _, end := header(record)
	return record[:end]
}

// Head returns the first eight bytes of a key as a number that sorts as they do.
func Head(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var head [8]byte
	copy(head[:], key)
	return binary.BigEndian.Uint64(head[:])
}

func (b *batch) sort() {
	b.entries, b.scratch = slices.Grow(b.entries, b.records), slices.Grow(b.scratch, b.records)
	for i, chunk := range b.chunks {
		for at := 0; at < len(chunk); {
			key, payload, end := header(chunk[at:])
			b.entries = append(b.entries, entry{Head(chunk[at+key : at+payload]), uint32(i), uint32(at)})
			at += end
		}
	}
	b.radixSort(b.entries, 0)
}

// Comparisons sort lists that are too short for a radix pass to pay, or whose keys share a prefix that would take many passes.
const (
	maxInsertionSort = 32
	maxRadixDepth    = 128
)

// radixSort is stable, and takes the most significant digit first. The keys are equal before depth, where their heads begin.
func (b *batch) radixSort(list []entry, depth int) {
	if len(list) <= maxInsertionSort {
		b.insertionSort(list)
		return
	}
	var differing uint64
	for _, e := range list {
		differing |= e.head ^ list[0].head
	}
	if differing == 0 {
		b.sortTies(list, depth+8)
		return
	}
	shift := max(0, bits.Len64(differing)-8)
	var next [256]int
	for _, e := range list {
		next[byte(e.head>>shift)]++
	}
	start := 0
	for digit := range next {
		next[digit], start = start, start+next[digit]
	}
	scratch := b.scratch[:len(list)]
	for _, e := range list {
		digit := byte(e.head >> shift)
		scratch[next[digit]] = e
		next[digit]++
	}
	copy(list, scratch)
	start = 0
	for _, end := range &next {
		if end-start > 1 {
			b.radixSort(list[start:end], depth)
		}
		start = end
	}
}

// sortTies sorts entries whose keys are equal before depth.
func (b *batch) sortTies(list []entry, depth int) {
	if key, _ := b.record(list[0]); len(key) <= depth {
		return // no key is a prefix of another, so all are equal
	}
	if depth >= maxRadixDepth {
		slices.SortStableFunc(list, b.compareKeys)
		return
	}
	for i, e := range list {
		key, _ := b.record(e)
		list[i].head = Head(key[depth:])
	}
	b.radixSort(list, depth)
}

func (b *batch) insertionSort(list []entry) {
	for i, e := range list {
		for ; i > 0 && (e.head < list[i-1].head || e.head == list[i-1].head && b.compareKeys(e, list[i-1]) < 0); i-- {
			list[i] = list[i-1]
		}
		list[i] = e
	}
}

func (b *batch) compareKeys(x, y entry) int {
	first, _ := b.record(x)
	second, _ := b.record(y)
	return bytes.Compare(first, second)
}
