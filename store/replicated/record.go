package replicated

import (
	"encoding/binary"
	"fmt"

	"github.com/selvedge-db/selvedge/store/kv"
)

// formatVersion is the first byte of records, positions and log entries.
const formatVersion = 1

type recordKind byte

const (
	claimRecord   recordKind = iota + 1 // makes the leader the only writer (owner) for an epoch, whose number is the record's index
	releaseRecord                       // ends the epoch and its lease
	leaseRecord                         // changes nothing; its commit renews the owner's lease. With data it is a fence, which revokes a follower's permission to write (Grant)
	partRecord                          // a part of a batch that later records complete
	batchRecord                         // a batch, or its last part
)

// record is a command in the raft log: version, kind, epoch (8 bytes), batchSeq (8 bytes), part (4 bytes), data.
type record struct {
	kind     recordKind
	epoch    uint64
	batchSeq uint64 // tells the parts of different batches apart
	part     uint32 // counts from 0
	data     []byte
}

const recordHeaderBytes = 22

func (r record) encode() []byte {
	out := append(make([]byte, 0, recordHeaderBytes+len(r.data)), formatVersion, byte(r.kind))
	out = binary.BigEndian.AppendUint64(out, r.epoch)
	out = binary.BigEndian.AppendUint64(out, r.batchSeq)
	out = binary.BigEndian.AppendUint32(out, r.part)
	return append(out, r.data...)
}

func decodeRecord(data []byte) (record, error) {
	if err := checkHeader("record", data, recordHeaderBytes); err != nil {
		return record{}, err
	}
	r := record{recordKind(data[1]), binary.BigEndian.Uint64(data[2:]), binary.BigEndian.Uint64(data[10:]), binary.BigEndian.Uint32(data[18:]), data[recordHeaderBytes:]}
	if r.kind < claimRecord || r.kind > batchRecord {
		return record{}, fmt.Errorf("%w: record of kind %d in the shared log; upgrade this machine", kv.ErrFormat, r.kind)
	}
	return r, nil
}

func checkHeader(what string, data []byte, size int) error {
	switch {
	case len(data) > 0 && data[0] > formatVersion:
		return fmt.Errorf("%w: %s of version %d in the shared log; upgrade this machine", kv.ErrFormat, what, data[0])
	case len(data) < size || data[0] == 0:
		return fmt.Errorf("%w: malformed %s of %d bytes", kv.ErrCorrupt, what, len(data))
	}
	return nil
}
