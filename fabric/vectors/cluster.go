package vectors

import (
	"encoding/binary"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/blockcache"
)

// block is a run of a cluster's members that are stored together.
type block struct {
	start, end int
	checksum   uint64 // of its vectors
}

// readMembers returns the members of a cluster by position, without their vectors.
func (s *snapshot) readMembers(number int, e entry) ([]member, []block, error) {
	contents, err := s.scan(s.key(kindCodes, number, 0), s.key(kindCodes, number, int(e.Blocks)), int(e.Blocks))
	if err != nil {
		return nil, nil, err
	}
	members, blocks := make([]member, 0, min(e.Members, 2*maxMembers)), make([]block, len(contents))
	for i, content := range contents {
		blocks[i].start = len(members)
		if members, blocks[i].checksum, err = decodeCodes(members, content, s.width()); err != nil {
			return nil, nil, err
		}
		blocks[i].end = len(members)
	}
	if len(members) != int(e.Members) {
		return nil, nil, corrupt(kindCodes)
	}
	if e.Deleted > 0 {
		positions, err := s.read(kindDeleted, 0, number)
		if err != nil {
			return nil, nil, err
		}
		return members, blocks, markDeleted(members, positions)
	}
	return members, blocks, nil
}

func markDeleted(members []member, positions []byte) error {
	for position := range slices.Chunk(positions, 4) {
		if len(position) < 4 || binary.LittleEndian.Uint32(position) >= uint32(len(members)) {
			return corrupt(kindDeleted)
		}
		members[binary.LittleEndian.Uint32(position)].deleted = true
	}
	return nil
}

// readLiveMembers returns the members of a cluster with their vectors, except deleted ones and those at the given positions.
func (s *snapshot) readLiveMembers(number int, e entry, except []byte) (live []*member, err error) {
	if e.Members == 0 {
		return nil, nil
	}
	members, blocks, err := s.readMembers(number, e)
	if err != nil {
		return nil, err
	}
	if err := markDeleted(members, except); err != nil {
		return nil, err
	}
	contents, err := s.scan(s.key(kindVectors, number, 0), s.key(kindVectors, number, len(blocks)), len(blocks))
	if err != nil {
		return nil, err
	}
	for i, b := range blocks {
		if err := attachVectors(members[b.start:b.end], contents[i], s.width()); err != nil {
			return nil, err
		}
	}
	for i := range members {
		if m := &members[i]; !m.deleted {
			m.located = number
			live = append(live, m)
		}
	}
	return live, nil
}

// cluster is what searches need of a cluster's live members. It is immutable.
type cluster struct {
	codes     codeSet
	addresses []address
	keys      []byte
	blocks    []block
}

// address says where the key and the vector of a member are.
type address struct {
	keyEnd, block, offset uint32
	scale                 float32
}

func (c *cluster) key(i int) []byte {
	start, end := uint32(0), c.addresses[i].keyEnd
	if i > 0 {
		start = c.addresses[i-1].keyEnd
	}
	return c.keys[start:end:end]
}

func (s *snapshot) loadCluster(number int) (*cluster, error) {
	e := s.entry(number)
	return cached(s.Cache, kindCodes, e.Version, func() (*cluster, int, error) {
		members, blocks, err := s.readMembers(number, e)
		if err != nil {
			return nil, 0, err
		}
		c := &cluster{codes: newCodeSet(len(members), s.width()), addresses: make([]address, 0, len(members)), blocks: blocks}
		for i, b := range blocks {
			offset := 0
			for _, m := range members[b.start:b.end] {
				if !m.deleted {
					c.codes.add(m.code)
					c.keys = append(c.keys, m.key...)
					c.addresses = append(c.addresses, address{uint32(len(c.keys)), uint32(i), uint32(offset), m.scale})
				}
				offset += vectorBytes(s.width(), m.scale)
			}
		}
		return c, c.codes.bytes() + 16*len(members) + cap(c.keys) + 24*len(blocks), nil
	})
}

// vectorBlock is zero until a search needs it.
type vectorBlock struct {
	checksum uint64
	content  []byte
}

// loadVectors returns the blocks of a cluster, of which at least those of some members are loaded. They share an entry of the cache,
// because a lookup costs more than comparing a vector. It is named by the centroid, so it outlasts additions to the cluster.
func (s *snapshot) loadVectors(number int, c *cluster, members []int32) ([]vectorBlock, error) {
	key := blockcache.Key{Kind: kindVectors, Number: uint32(number), Version: s.entry(number).Centroid}
	blocks, _ := s.Cache.Get(key).([]vectorBlock)
	shared := true
	for _, i := range members {
		b := int(c.addresses[i].block)
		checksum := c.blocks[b].checksum
		if b < len(blocks) && blocks[b].checksum == checksum {
			continue
		}
		if shared {
			blocks, shared = slices.Concat(blocks, make([]vectorBlock, max(0, len(c.blocks)-len(blocks)))), false
		}
		content, err := s.read(kindVectors, checksum, number, b)
		if err != nil {
			return nil, err
		}
		blocks[b] = vectorBlock{checksum, content}
	}
	if !shared {
		bytes := 0
		for _, b := range blocks {
			bytes += 32 + cap(b.content)
		}
		s.Cache.Put(key, blocks, bytes)
	}
	return blocks, nil
}
