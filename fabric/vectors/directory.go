package vectors

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	pageSlots  = 256
	entryBytes = 36
	noCluster  = -1
)

// entry describes a cluster in the directory. It is zero for a free slot. Its fields are in the stored order.
type entry struct {
	Members  uint32 // including deleted ones
	Deleted  uint32
	Blocks   uint32
	Tail     uint32  // members of the last block
	Radius   float32 // the greatest distance of a member from the centroid
	Centroid uint64  // its checksum
	Version  uint64  // a hash of all that was written to the cluster since it got this centroid
}

// page is an immutable part of the directory.
type page struct {
	checksum  uint64
	entries   []entry
	live      int    // members that are not deleted
	centroids uint64 // a hash of the centroids, which change far less often than the entries
}

// centroidSet holds the centroids of a page, and their codes. It is immutable.
type centroidSet struct {
	vectors [][]float32 // by slot; nil for a free one
	slots   []int       // by code
	centre  []float32
	codes   codeSet
}

func newCentroidSet(vectors [][]float32, width int) *centroidSet {
	set := &centroidSet{vectors: vectors, centre: make([]float32, width), codes: newCodeSet(len(vectors), width)}
	for slot, v := range vectors {
		if v != nil {
			set.slots = append(set.slots, slot)
		}
	}
	for _, slot := range set.slots {
		kernel.AddScaled(set.centre, set.centre, vectors[slot], 1/float32(len(set.slots)))
	}
	var c code
	residual := make([]float32, width)
	for _, slot := range set.slots {
		kernel.AddScaled(residual, vectors[slot], set.centre, -1)
		c.encode(residual)
		set.codes.add(c)
	}
	return set
}

// snapshot reads one state of an index.
type snapshot struct {
	Index
	reader    kv.Reader
	pages     []*page
	centroids []*centroidSet // by page
}

func (x Index) open(r kv.Reader) (*snapshot, error) {
	s := &snapshot{Index: x, reader: r}
	stored, found, err := r.Get(x.key(kindRoot))
	if err != nil || !found {
		return s, err
	}
	root, _, err := unframe(kindRoot, stored)
	if err != nil {
		return nil, err
	}
	for number := 0; len(root) >= checksumBytes; number, root = number+1, root[checksumBytes:] {
		p, err := s.loadPage(number, binary.LittleEndian.Uint64(root))
		if err != nil {
			return nil, err
		}
		if s.slots() != number*pageSlots {
			return nil, corrupt(kindPage)
		}
		set, err := s.loadCentroids(number, p)
		if err != nil {
			return nil, err
		}
		s.pages, s.centroids = append(s.pages, p), append(s.centroids, set)
	}
	return s, nil
}

func (s *snapshot) slots() int {
	if last := len(s.pages) - 1; last >= 0 {
		return last*pageSlots + len(s.pages[last].entries)
	}
	return 0
}

func (s *snapshot) entry(cluster int) entry {
	return s.pages[cluster/pageSlots].entries[cluster%pageSlots]
}

func (s *snapshot) centroid(cluster int) []float32 {
	return s.centroids[cluster/pageSlots].vectors[cluster%pageSlots]
}

// read returns the content of a record that must exist. The checksum is 0 if the caller does not know it.
func (s *snapshot) read(kind byte, checksum uint64, numbers ...int) ([]byte, error) {
	stored, _, err := s.reader.Get(s.key(kind, numbers...))
	if err != nil {
		return nil, err
	}
	content, actual, err := unframe(kind, stored)
	if err == nil && checksum != 0 && checksum != actual {
		return nil, corrupt(kind)
	}
	return content, err
}

// scan returns the contents of the records in a range, which must be count many.
func (s *snapshot) scan(lower, upper []byte, count int) (contents [][]byte, err error) {
	it, err := s.reader.Scan(lower, upper)
	if err != nil {
		return nil, err
	}
	defer it.Close()
	kind := lower[len(s.Prefix)]
	for it.Next() {
		content, _, err := unframe(kind, it.Value())
		if err != nil {
			return nil, err
		}
		contents = append(contents, slices.Clone(content))
	}
	if it.Err() == nil && len(contents) != count {
		return nil, corrupt(kind)
	}
	return contents, it.Err()
}

func (s *snapshot) loadPage(number int, checksum uint64) (*page, error) {
	return cached(s.Cache, kindPage, checksum, func() (*page, int, error) {
		content, err := s.read(kindPage, checksum, number)
		if err != nil {
			return nil, 0, err
		}
		p := &page{checksum: checksum, entries: make([]entry, min(pageSlots, len(content)/entryBytes))}
		if n, err := binary.Decode(content, binary.LittleEndian, p.entries); err != nil || n != len(content) {
			return nil, 0, corrupt(kindPage)
		}
		for _, e := range p.entries {
			if e.Deleted > e.Members || e.Blocks > e.Members {
				return nil, 0, corrupt(kindPage)
			}
			p.live += int(e.Members - e.Deleted)
			p.centroids = chain(p.centroids, e.Centroid)
		}
		return p, len(content), nil
	})
}

func (s *snapshot) loadCentroids(number int, p *page) (*centroidSet, error) {
	return cached(s.Cache, kindCentroid, p.centroids, func() (*centroidSet, int, error) {
		var used []int
		for slot, e := range p.entries {
			if e.Members > 0 {
				used = append(used, slot)
			}
		}
		contents, err := s.scan(s.key(kindCentroid, number*pageSlots), s.key(kindCentroid, (number+1)*pageSlots), len(used))
		if err != nil {
			return nil, 0, err
		}
		width := s.width()
		vectors, all := make([][]float32, len(p.entries)), make([]float32, len(used)*width)
		for i, slot := range used {
			if len(contents[i]) != 4*width {
				return nil, 0, corrupt(kindCentroid)
			}
			vectors[slot] = decodeVector(all[i*width:][:width], contents[i], 0)
		}
		set := newCentroidSet(vectors, width)
		return set, 4*(len(all)+width) + 32*len(vectors) + set.codes.bytes(), nil
	})
}

// locate returns the cluster of a key, or noCluster.
func (s *snapshot) locate(key []byte) (int, error) {
	stored, found, err := s.reader.Get(s.locatorKey(key))
	if err != nil || !found {
		return noCluster, err
	}
	number, n := binary.Uvarint(stored)
	if n <= 0 || number >= uint64(s.slots()) {
		return noCluster, corrupt(kindLocator)
	}
	return int(number), nil
}
