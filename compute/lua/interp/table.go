package interp

import (
	"iter"
	"math"
	"math/bits"
	"reflect"
	"slices"
)

// maxArrayBits bounds the array part of a table to 2^26 elements.
const maxArrayBits = 26

// minChurnNodes is the size from which a table with removals may get more nodes than in Redis.
const minChurnNodes = 1024

// Table is a Lua table. The zero value is empty.
//
// It has the layout of the reference implementation: an array that is more than half full, and for all other keys a scatter table
// with chains, in Brent's variation. Sizes, hashes and the choice of free nodes are those of Redis, since they decide the results
// of Len and the order of Next, and so the bytes of an encoded table.
type Table struct {
	Metatable *Table
	ReadOnly  bool // a script cannot change the table

	array []Value
	nodes []node // none, or a power of two
	free  int    // all nodes from this index on have a key
}

// node is an entry of the scatter table. A removed entry keeps its key, so that a traversal can go on from it.
type node struct {
	key, value Value
	next       int // the index of the next node of the chain, plus 1; 0 at its end
}

// NewList returns the table that results from appending values to an empty one.
func NewList(values []Value) *Table {
	t := &Table{}
	if slices.Contains(values, nil) {
		for i, v := range values {
			t.SetInt(i+1, v)
		}
		return t
	}
	t.array = make([]Value, roundUp(len(values)))
	copy(t.array, values)
	return t
}

// roundUp returns the next power of two, and 0 for 0.
func roundUp(n int) int {
	if n == 0 {
		return 0
	}
	return 1 << bits.Len(uint(n-1))
}

func hashString(text string) uint32 {
	h := uint32(len(text))
	for i := len(text) - 1; i >= 0; i-- {
		h ^= h<<5 + h>>2 + uint32(text[i])
	}
	return h
}

// home returns the index at which a key's chain starts. The table must have nodes.
func (t *Table) home(key Value) int {
	mask, h := uint32(len(t.nodes)-1), uint32(0)
	switch key := key.(type) {
	case string:
		return int(hashString(key) & mask)
	case bool:
		if key {
			return int(1 & mask)
		}
	case float64:
		if key != 0 { // the two zeros are one key
			h = uint32(math.Float64bits(key)) + uint32(math.Float64bits(key)>>32)
		}
	case *Table, *Function, *Coroutine:
		h = uint32(reflect.ValueOf(key).Pointer())
	}
	return int(h % (mask | 1))
}

// element returns the place of a key in the array, or nil.
func (t *Table) element(key Value) *Value {
	if n, isNumber := key.(float64); isNumber && n >= 1 && n <= float64(len(t.array)) && n == float64(int(n)) {
		return &t.array[int(n)-1]
	}
	return nil
}

// search returns the index of a key's node, or -1.
func (t *Table) search(key Value) int {
	if len(t.nodes) == 0 || key == nil {
		return -1
	}
	i := t.home(key)
	for i >= 0 && t.nodes[i].key != key {
		i = t.nodes[i].next - 1
	}
	return i
}

// find returns the place of a key's value, or nil.
func (t *Table) find(key Value) *Value {
	if place := t.element(key); place != nil {
		return place
	}
	if i := t.search(key); i >= 0 {
		return &t.nodes[i].value
	}
	return nil
}

// Get returns the value of a key, without metamethods.
func (t *Table) Get(key Value) Value {
	if place := t.find(key); place != nil {
		return *place
	}
	return nil
}

// GetInt is Get for an integer key.
func (t *Table) GetInt(i int) Value {
	if i >= 1 && i <= len(t.array) {
		return t.array[i-1]
	}
	return t.Get(float64(i))
}

// Set stores a value, without metamethods and also in a read-only table. The key must be neither nil nor NaN.
func (t *Table) Set(key, v Value) { *t.place(key) = v }

// SetInt is Set for an integer key.
func (t *Table) SetInt(i int, v Value) {
	if i >= 1 && i <= len(t.array) {
		t.array[i-1] = v
		return
	}
	t.Set(float64(i), v)
}

// Elements returns the places of the keys first to last, if they are adjacent in memory. They are valid until a key is added.
func (t *Table) Elements(first, last int) []Value {
	if first < 1 || first > last || last > len(t.array) {
		return nil
	}
	return t.array[first-1 : last]
}

// place returns the place of a key's value, and adds the key if needed.
func (t *Table) place(key Value) *Value {
	if place := t.find(key); place != nil {
		return place
	}
	if n := t.claim(key); n != nil {
		n.key = key
		return &n.value
	}
	t.rehash(key)
	return t.place(key)
}

// claim returns a node without a value in the chain of a new key, or nil if the table is full.
func (t *Table) claim(key Value) *node {
	if len(t.nodes) == 0 {
		return nil
	}
	index := t.home(key)
	home := &t.nodes[index]
	if home.value == nil {
		return home
	}
	for t.free > 0 && t.nodes[t.free-1].key != nil {
		t.free--
	}
	if t.free == 0 {
		return nil
	}
	t.free--
	spare, previous := &t.nodes[t.free], t.home(home.key)
	if previous == index {
		spare.next, home.next = home.next, t.free+1
		return spare
	}
	// The occupant belongs to another chain, so it moves.
	for t.nodes[previous].next != index+1 {
		previous = t.nodes[previous].next - 1
	}
	t.nodes[previous].next, *spare, *home = t.free+1, *home, node{}
	return home
}

// rehash makes room for a new key. The array gets the largest power of two as its size that the keys fill more than half.
func (t *Table) rehash(newKey Value) {
	var counts [maxArrayBits + 1]int // of the integer keys above 2^(i-1), up to 2^i
	total := 0
	count := func(key Value) {
		if n, _ := key.(float64); n >= 1 && n <= 1<<maxArrayBits && n == float64(int(n)) {
			counts[bits.Len(uint(n)-1)]++
		}
		total++
	}
	count(newKey)
	for i := range t.nodes {
		if t.nodes[i].value != nil {
			count(t.nodes[i].key)
		}
	}
	for i, v := range t.array {
		if v != nil {
			counts[min(bits.Len(uint(i)), maxArrayBits)]++
			total++
		}
	}
	size, inArray := 0, 0
	for i, sum := 0, 0; i <= maxArrayBits && 1<<i/2 < total; i++ {
		if sum += counts[i]; sum > 1<<i/2 {
			size, inArray = 1<<i, sum
		}
	}
	entries := total - inArray
	if n := len(t.nodes); n >= minChurnNodes && entries <= n && entries > n-n/16 {
		entries = 2 * n // with so few free nodes, a sliding window would rehash at almost every insertion
	}
	t.resize(size, entries)
}

func (t *Table) resize(arraySize, entries int) {
	array, nodes := t.array, t.nodes
	if arraySize != len(array) {
		t.array = make([]Value, arraySize)
		copy(t.array, array)
	}
	t.free = roundUp(entries)
	t.nodes = make([]node, t.free)
	for i := arraySize; i < len(array); i++ {
		if array[i] != nil {
			t.SetInt(i+1, array[i])
		}
	}
	for i := len(nodes) - 1; i >= 0; i-- {
		if nodes[i].value != nil {
			t.Set(nodes[i].key, nodes[i].value)
		}
	}
}

// Len returns the result of the operator #: an index that has a value while the next has none, or 0.
func (t *Table) Len() int {
	present, absent := 0, len(t.array)
	if absent == 0 || t.array[absent-1] != nil {
		for present, absent = absent, absent+1; t.GetInt(absent) != nil; {
			if present, absent = absent, 2*absent; absent > math.MaxInt32-2 {
				return t.firstGap() - 1
			}
		}
	}
	for absent-present > 1 {
		if middle := (present + absent) / 2; t.GetInt(middle) == nil {
			absent = middle
		} else {
			present = middle
		}
	}
	return present
}

func (t *Table) firstGap() int {
	i := 1
	for t.GetInt(i) != nil {
		i++
	}
	return i
}

// Next returns the entry after a key, the first one for nil, and nil after the last. ok is false if the table lacks the key.
func (t *Table) Next(key Value) (nextKey, v Value, ok bool) {
	position := 0
	if t.element(key) != nil {
		position = int(key.(float64))
	} else if i := t.search(key); i >= 0 {
		position = len(t.array) + i + 1
	} else if key != nil {
		return nil, nil, false
	}
	nextKey, v, _ = t.entryFrom(position)
	return nextKey, v, true
}

// entryFrom returns the first entry at or after a position, which counts through the array and then the nodes.
func (t *Table) entryFrom(position int) (key, v Value, found int) {
	for ; position < len(t.array); position++ {
		if v := t.array[position]; v != nil {
			return float64(position + 1), v, position
		}
	}
	for ; position < len(t.array)+len(t.nodes); position++ {
		if n := &t.nodes[position-len(t.array)]; n.value != nil {
			return n.key, n.value, position
		}
	}
	return nil, nil, position
}

// All returns the entries in the order of Next.
func (t *Table) All() iter.Seq2[Value, Value] {
	return func(yield func(key, v Value) bool) {
		for key, v, position := t.entryFrom(0); key != nil && yield(key, v); {
			key, v, position = t.entryFrom(position + 1)
		}
	}
}
