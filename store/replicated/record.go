package replicated

import (
	"encoding/binary"
	"fmt"

	"github.com/selvedge-db/selvedge/store/kv"
)

// The machines of a location keep their stores equal by sending each write batch through a raft log. A new leader first commits a claim.
// That begins its epoch, in which it is the only machine that appends batches. Its later commits renew a lease, during which it may
// read without asking the others.

// formatVersion is the first byte of records, positions and log entries.
const formatVersion = 1

type recordKind byte

const (
	claimRecord   recordKind = iota + 1 // begins an epoch, whose number is this record's index in the log
	releaseRecord                       // ends the epoch and its lease
	// leaseRecord without data only renews the lease. With data it is also a fence: it revokes a Grant, the permission of a follower
	// to send batches through the leader.
	leaseRecord
	partRecord  // a part of a batch that later records complete
	batchRecord // a batch, or its last part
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
