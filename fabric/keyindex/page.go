package keyindex

import (
	"slices"

	"github.com/selvedge-db/selvedge/codec"
)

// Pages are small, because every change of a container rewrites one at each level.
const (
	maxPageEntries = 48
	maxPageBytes   = 8 << 10 // a page of four entries or fewer may be larger
	minPageEntries = maxPageEntries / 4
)

// page is a node of a tree. Its stored form is:
//
//	version (1) | inner (1) | count | for each entry: sort key, and in an inner page the child's number and size
type page struct {
	number uint64 // 0 for the root
	// keys are the entries of a leaf. In an inner page keys[i] separates child i from those before it, and keys[0] is empty.
	keys     []string
	children []child // nil in a leaf
	dirty    bool
}

type child struct {
	number uint64
	size   int64 // of the entries below it
	page   *page // nil until it is read
}

func (p *page) isLeaf() bool { return p.children == nil }

func (p *page) size() (n int64) {
	if p.isLeaf() {
		return int64(len(p.keys))
	}
	for i := range p.children {
		n += p.children[i].size
	}
	return n
}

func (p *page) keyBytes() (n int) {
	for _, key := range p.keys {
		n += len(key)
	}
	return n
}

func (p *page) isOverfull() bool {
	return len(p.keys) > maxPageEntries || len(p.keys) > 4 && p.keyBytes() > maxPageBytes
}

// childFor returns the index of the child in whose range a key lies.
func (p *page) childFor(key string) int {
	i, found := slices.BinarySearch(p.keys[1:], key)
	if found {
		return i + 1
	}
	return i
}

// split moves the upper half to a new page, and returns that with the shortest key that separates the two.
func (p *page) split() (right *page, separator string) {
	half := len(p.keys) / 2
	right = &page{keys: slices.Clone(p.keys[half:]), dirty: true}
	p.keys, separator = p.keys[:half], p.keys[half]
	if !p.isLeaf() {
		right.keys[0], right.children, p.children = "", slices.Clone(p.children[half:]), p.children[:half]
		return right, separator
	}
	last, common := p.keys[half-1], 0
	for common < len(last) && last[common] == separator[common] {
		common++
	}
	return right, separator[:common+1]
}

func (p *page) appendTo(dst []byte) []byte {
	inner := byte(1)
	if p.isLeaf() {
		inner = 0
	}
	dst = codec.AppendUvarint(append(dst, version, inner), uint64(len(p.keys)))
	for i, key := range p.keys {
		if dst = codec.AppendBytes(dst, key); !p.isLeaf() {
			dst = codec.AppendUvarint(codec.AppendUvarint(dst, p.children[i].number), uint64(p.children[i].size))
		}
	}
	return dst
}

func (p *page) decode(data []byte) error {
	r, text := codec.NewReader("page of a Redis key", data), string(data) // all keys share one copy
	if r.Byte() != version {
		r.FailNewer("the version is not known")
	}
	inner, n := r.Byte() != 0, r.Count(1)
	if n == 0 {
		r.Fail("it is empty")
	}
	if p.keys = make([]string, n, n+1); inner {
		p.children = make([]child, n, n+1)
	}
	for i := range n {
		length := len(r.Bytes())
		if p.keys[i] = text[r.Offset()-length : r.Offset()]; inner {
			p.children[i] = child{number: r.Uvarint(), size: int64(r.Uvarint())}
		}
	}
	return r.Done()
}
