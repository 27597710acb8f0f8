package backup

import (
	"encoding/binary"
	"fmt"

	"github.com/selvedge-db/selvedge/store/kv"
)

// The kinds of operations in the chunks and log segments of a backup. The package comment describes the encoding.
const (
	opVoid byte = iota // overwrites a batch that the store refused, so that replay skips it
	opSet
	opDelete
	opDeleteRange
)

// machinePrefix begins the keys that describe one machine's copy of the store. They are not backed up.
const machinePrefix = 0xff

var errMalformed = fmt.Errorf("%w: an object has a malformed record", ErrDamaged)

// appendBytes appends data after its length. It grows the buffer by doubling, because the small steps of append would copy a segment five times.
func appendBytes(to, data []byte) []byte {
	if need := len(data) + binary.MaxVarintLen64; cap(to)-len(to) < need {
		to = append(make([]byte, 0, len(to)+need+min(len(to), 16*segmentBytes)), to...)
	}
	return append(binary.AppendUvarint(to, uint64(len(data))), data...)
}

func cutBytes(from []byte) (data, rest []byte, err error) {
	size, n := binary.Uvarint(from)
	if n <= 0 || size > uint64(len(from)-n) {
		return nil, nil, errMalformed
	}
	return from[n:][:size], from[n:][size:], nil
}

func appendOperation(to []byte, kind byte, key, operand []byte) []byte {
	return appendBytes(appendBytes(append(to, kind), key), operand)
}

// Filter reports whether any key from first to last, both included, is to be restored. A nil Filter includes all keys.
type Filter func(first, last []byte) bool

func (f Filter) includes(first, last []byte) bool { return f == nil || f(first, last) }

func replayOperations(to kv.Batch, operations []byte, filter Filter) error {
	for len(operations) > 0 && operations[0] != opVoid {
		key, rest, err := cutBytes(operations[1:])
		if err != nil {
			return err
		}
		operand, rest, err := cutBytes(rest)
		if err != nil {
			return err
		}
		switch kind := operations[0]; {
		case kind == opDeleteRange:
			to.DeleteRange(key, operand)
		case !filter.includes(key, key):
		case kind == opSet:
			to.Set(key, operand)
		case kind == opDelete:
			to.Delete(key)
		default:
			return errMalformed
		}
		operations = rest
	}
	return nil
}

func appendBatch(segment []byte, timeMs int64, operations []byte) []byte {
	return appendBytes(binary.BigEndian.AppendUint64(segment, uint64(timeMs)), operations)
}

// voidBatch erases the operations of a batch in its segment.
func voidBatch(record []byte) {
	operations, _, _ := cutBytes(record[8:])
	clear(operations)
}

// replaySegment replays the batches that were applied before a time.
func replaySegment(to kv.Batch, segment []byte, beforeMs int64, filter Filter) error {
	for len(segment) > 0 {
		if len(segment) < 8 {
			return errMalformed
		}
		if int64(binary.BigEndian.Uint64(segment)) >= beforeMs {
			return nil
		}
		operations, rest, err := cutBytes(segment[8:])
		if err == nil {
			err = replayOperations(to, operations, filter)
		}
		if err != nil {
			return err
		}
		segment = rest
	}
	return nil
}
