package spill

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"sort"
)

// Table is a hash table on disk: a file of records sorted by the hashes of their keys, with an index of its pages in memory.
// A lookup reads one page. Unlike a partitioned join, this keeps the order of the probing rows, and never reads ahead of them.
// Call Add, then Finish, then Find and Next.
type Table struct {
	sorter *Sorter
	file   *file
	pages  []page
	key    []byte // the hash and the key of the last Add or Find
	reader reader
}

// page ends behind all records of its last hash.
type page struct {
	lastHash uint64
	end      int64
}

const pageEntryBytes = 16

// NewTable returns an empty table.
func (s *Space) NewTable(budget Budget) *Table { return &Table{sorter: s.NewSorter(Join, budget)} }

func (t *Table) setKey(key []byte) {
	hash := fnv.New64a()
	_, _ = hash.Write(key) // a hash does not fail
	t.key = append(binary.BigEndian.AppendUint64(t.key[:0], hash.Sum64()), key...)
}

// Add copies a record.
func (t *Table) Add(key, payload []byte) error {
	t.setKey(key)
	return t.sorter.Add(t.key, payload)
}

// Finish writes the table. The pages of a large one are larger, so that its index stays within the operator's share.
func (t *Table) Finish() error {
	s := t.sorter
	if err := s.Finish(); err != nil {
		return err
	}
	w, err := s.space.newWriter(Join, bufferBytes(s.budget.Share()/4))
	if err != nil {
		return err
	}
	t.file = w.file
	pageBytes, start := max(minBufferBytes/2, 2*s.bytes*pageEntryBytes/s.budget.Share()), int64(0)
	var open page
	err = s.Each(func(key, payload []byte) error {
		if Head(key) != open.lastHash && open.end-start >= pageBytes {
			t.pages, start = append(t.pages, open), open.end
		}
		err := w.add(key, payload)
		open = page{Head(key), w.offset()}
		return err
	})
	if err != nil {
		return err
	}
	if _, err := w.endRun(); err != nil {
		return err
	}
	s.Close()
	t.pages, t.reader.buffer = append(t.pages, open), make([]byte, bufferBytes(4*pageBytes))
	return s.grow(int64(cap(t.pages)*pageEntryBytes + len(t.reader.buffer)))
}

// Find makes Next return the payloads of a key, in the order in which they were added.
func (t *Table) Find(key []byte) {
	t.setKey(key)
	hash, found := Head(t.key), run{file: t.file}
	if i := sort.Search(len(t.pages), func(i int) bool { return t.pages[i].lastHash >= hash }); i < len(t.pages) {
		if found.to = t.pages[i].end; i > 0 {
			found.from = t.pages[i-1].end
		}
	}
	t.reader.seek(found)
}

// Next returns a payload that is valid until the next call.
func (t *Table) Next() (payload []byte, ok bool, err error) {
	for {
		if ok, err := t.reader.next(); !ok {
			return nil, false, err
		}
		switch bytes.Compare(t.reader.key, t.key) {
		case 0:
			payload, err = t.reader.payload()
			return payload, err == nil, err
		case 1:
			return nil, false, nil
		}
	}
}

// Close releases the memory and the files.
func (t *Table) Close() {
	t.sorter.Close()
	if t.file != nil {
		t.file.remove()
	}
}
