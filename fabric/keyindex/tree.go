package keyindex

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// maxDepth stops the descent in a damaged tree. An inner page splits into two of at least two children, so no sound one comes near it.
const maxDepth = 64

// Tree is the ordered set of one container's sort keys. It keeps the pages that it has read, and changes them in memory.
type Tree struct {
	index    *Index
	prefix   []byte // of its pages' keys
	root     *page
	lastPage uint64
	freed    []uint64
}

// Tree opens the container of one type of a key.
func (x *Index) Tree(d rediskey.Digest, typ rediskey.Type, h *Head) (*Tree, error) {
	t := &Tree{index: x, prefix: append(append(x.key(pageLetter, len(d)+1+binary.MaxVarintLen64), d[:]...), byte(typ)), root: &page{}}
	if h.Sizes[typ] == 0 {
		return t, nil
	}
	t.lastPage = h.lastPage[typ]
	return t, t.read(t.root)
}

// pageKey returns a key that is valid until the next call.
func (t *Tree) pageKey(number uint64) []byte { return binary.AppendUvarint(t.prefix, number) }

func (t *Tree) read(p *page) error {
	found, err := t.index.view(t.pageKey(p.number), p.decode)
	if err == nil && !found {
		return corrupt(t.pageKey(p.number), errors.New("the page is missing"))
	}
	return err
}

func (t *Tree) child(p *page, i, depth int) (*page, error) {
	c := &p.children[i]
	if depth > maxDepth {
		return nil, corrupt(t.pageKey(c.number), errors.New("the pages form a cycle"))
	}
	if c.page == nil {
		loaded := &page{number: c.number}
		if err := t.read(loaded); err != nil {
			return nil, err
		}
		c.page = loaded
	}
	return c.page, nil
}

// Size returns the number of entries.
func (t *Tree) Size() int64 { return t.root.size() }

// Rank counts the entries before a key.
func (t *Tree) Rank(key string) (rank int64, err error) {
	p := t.root
	for depth := 0; !p.isLeaf(); depth++ {
		i := p.childFor(key)
		for _, before := range p.children[:i] {
			rank += before.size
		}
		if p, err = t.child(p, i, depth); err != nil {
			return 0, err
		}
	}
	i, _ := slices.BinarySearch(p.keys, key)
	return rank + int64(i), nil
}

// Range visits the entries from an index on, or from it down, until visit returns false.
func (t *Tree) Range(from int64, reverse bool, visit func(key string) bool) error {
	step := 1
	if reverse {
		step = -1
	}
	for size := t.Size(); from >= 0 && from < size; {
		leaf, i, err := t.leafAt(from)
		if err != nil {
			return err
		}
		for ; i >= 0 && i < len(leaf.keys); i, from = i+step, from+int64(step) {
			if !visit(leaf.keys[i]) {
				return nil
			}
		}
	}
	return nil
}

// leafAt finds the entry with an index.
func (t *Tree) leafAt(index int64) (p *page, at int, err error) {
	p = t.root
	for depth := 0; !p.isLeaf(); depth++ {
		i := 0
		for ; i < len(p.children)-1 && index >= p.children[i].size; i++ {
			index -= p.children[i].size
		}
		if p, err = t.child(p, i, depth); err != nil {
			return nil, 0, err
		}
	}
	if index >= int64(len(p.keys)) {
		return nil, 0, corrupt(t.pageKey(p.number), errors.New("the page has fewer entries than its parent counts"))
	}
	return p, int(index), nil
}

// Move replaces one entry by another. Either may be empty.
func (t *Tree) Move(from, to string) error {
	if from != "" {
		if err := t.remove(t.root, from, 0); err != nil {
			return err
		}
		if err := t.shrinkRoot(); err != nil {
			return err
		}
	}
	if to == "" {
		return nil
	}
	if err := t.add(t.root, to, 0); err != nil || !t.root.isOverfull() {
		return err
	}
	left := t.root
	t.lastPage++
	left.number, t.root = t.lastPage, &page{keys: []string{""}, children: []child{{number: t.lastPage, page: left}}, dirty: true}
	t.splitChild(t.root, 0)
	return nil
}

func (t *Tree) add(p *page, key string, depth int) error {
	if p.dirty = true; p.isLeaf() {
		if i, found := slices.BinarySearch(p.keys, key); !found {
			p.keys = slices.Insert(p.keys, i, key)
		}
		return nil
	}
	i := p.childFor(key)
	c, err := t.child(p, i, depth)
	if err != nil {
		return err
	}
	if err := t.add(c, key, depth+1); err != nil {
		return err
	}
	if p.children[i].size = c.size(); c.isOverfull() {
		t.splitChild(p, i)
	}
	return nil
}

func (t *Tree) splitChild(p *page, i int) {
	left := p.children[i].page
	right, separator := left.split()
	t.lastPage++
	right.number, p.children[i].size = t.lastPage, left.size()
	p.keys = slices.Insert(p.keys, i+1, separator)
	p.children = slices.Insert(p.children, i+1, child{right.number, right.size(), right})
}

func (t *Tree) remove(p *page, key string, depth int) error {
	if p.dirty = true; p.isLeaf() {
		if i, found := slices.BinarySearch(p.keys, key); found {
			p.keys = slices.Delete(p.keys, i, i+1)
		}
		return nil
	}
	i := p.childFor(key)
	c, err := t.child(p, i, depth)
	if err != nil {
		return err
	}
	if err := t.remove(c, key, depth+1); err != nil {
		return err
	}
	switch p.children[i].size = c.size(); {
	case len(c.keys) == 0:
		t.dropChild(p, i)
	case len(c.keys) < minPageEntries && len(p.children) > 1:
		return t.mergeChildren(p, min(i, len(p.children)-2), depth)
	}
	return nil
}

// removeAll frees the pages level by level. It reads only one of the leaves, since they all have the same depth.
func (t *Tree) removeAll() error {
	for level, depth := []*page{t.root}, 0; !level[0].isLeaf(); depth++ {
		var below []*page
		for _, p := range level {
			for i := range p.children {
				if t.freed = append(t.freed, p.children[i].number); len(below) > 0 && below[0].isLeaf() {
					continue
				}
				c, err := t.child(p, i, depth)
				if err != nil {
					return err
				}
				below = append(below, c)
			}
		}
		level = below
	}
	t.root = &page{dirty: true}
	return nil
}

func (t *Tree) dropChild(p *page, i int) {
	t.freed = append(t.freed, p.children[i].number)
	p.keys, p.children = slices.Delete(p.keys, i, i+1), slices.Delete(p.children, i, i+1)
	if len(p.keys) > 0 {
		p.keys[0] = ""
	}
}

// mergeChildren joins a child with the next one, if the result leaves room for additions.
func (t *Tree) mergeChildren(p *page, i, depth int) error {
	left, err := t.child(p, i, depth)
	if err != nil {
		return err
	}
	right, err := t.child(p, i+1, depth)
	if err != nil || len(left.keys)+len(right.keys) > maxPageEntries-minPageEntries || left.keyBytes()+right.keyBytes() > maxPageBytes {
		return err
	}
	if !right.isLeaf() {
		right.keys[0], left.children = p.keys[i+1], append(left.children, right.children...)
	}
	left.keys, left.dirty = append(left.keys, right.keys...), true
	p.children[i].size = left.size()
	t.dropChild(p, i+1)
	return nil
}

func (t *Tree) shrinkRoot() error {
	for len(t.root.children) == 1 {
		only, err := t.child(t.root, 0, 0)
		if err != nil {
			return err
		}
		t.freed = append(t.freed, only.number)
		only.number, only.dirty, t.root = 0, true, only
	}
	if len(t.root.keys) == 0 {
		t.root.children = nil
	}
	return nil
}

// flush writes what has changed. buffer is room for a page.
func (t *Tree) flush(w Writer, buffer *[]byte) {
	for _, number := range t.freed {
		w.Delete(t.pageKey(number))
	}
	if len(t.root.keys) == 0 {
		w.Delete(t.pageKey(0))
		t.lastPage = 0
		return
	}
	t.flushPage(w, t.root, buffer)
}

func (t *Tree) flushPage(w Writer, p *page, buffer *[]byte) {
	if p == nil || !p.dirty { // a change marks all pages above it
		return
	}
	*buffer = p.appendTo((*buffer)[:0])
	w.Set(t.pageKey(p.number), *buffer)
	for i := range p.children {
		t.flushPage(w, p.children[i].page, buffer)
	}
}
