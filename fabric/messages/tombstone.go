package messages

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/store/kv"
)

// Tombstone represents a batch that this location has deleted while others may still have it. Digests, the checksums by which
// locations compare their data, count it in place of the batch.
type Tombstone struct {
	Stamp clock.Stamp
	Hash  uint64 // the result of HashOf for the batch's data
}

// HashOf returns the hash of a batch's data that digests use. It equals the hash in codec.Payload.
func HashOf(data []byte) uint64 { return xxhash.Sum64(data) }

// PutTombstone returns the record of a tombstone.
func (l Log) PutTombstone(g Tombstone) sequencer.Put {
	return sequencer.Put{Key: codec.AppendStamp(l.key(tombstoneSpace), g.Stamp), Value: layout.Long(nil, g.Hash)}
}

// EachTombstone visits the tombstones in stamp order until visit returns false.
func (l Log) EachTombstone(r kv.Reader, visit func(Tombstone) bool) error {
	space := l.key(tombstoneSpace)
	it, err := r.Scan(space, layout.End(space))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	for it.Next() {
		stamp, err := codec.DecodeStamp(it.Key()[len(space):])
		if err != nil || len(it.Value()) != 8 {
			return fmt.Errorf("tombstone of a batch %x: %w", it.Key(), kv.ErrCorrupt)
		}
		if !visit(Tombstone{stamp, binary.BigEndian.Uint64(it.Value())}) {
			break
		}
	}
	return it.Err()
}
