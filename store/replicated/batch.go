package replicated

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A batch has Pebble's format: 8 unused bytes, the number of operations (4 bytes), and the operations. Each is a kind and one or two
// strings, which begin with their length.
const (
	batchHeaderBytes = 12
	deleteKind       = 0
	setKind          = 1
	deleteRangeKind  = 15
	// maxBatchBytes is the store's batch limit, less room for the Position that is added to each batch.
	maxBatchBytes = 3<<30 - 1<<10
)

var (
	errMalformedBatch = errors.New("malformed batch")
	errReservedKey    = errors.New("keys that begin with 0xff are reserved in a replicated store")
)

// checkBatch rejects a batch that a store could not apply or copy. Once in the raft log, such a batch would stop every machine.
func checkBatch(data []byte) error {
	if int64(len(data)) > maxBatchBytes {
		return fmt.Errorf("%d bytes: %w", len(data), kv.ErrBatchTooLarge)
	}
	if len(data) < batchHeaderBytes {
		return errMalformedBatch
	}
	count, rest := binary.LittleEndian.Uint32(data[8:]), data[batchHeaderBytes:]
	for ; count > 0 && len(rest) > 0; count-- {
		kind := rest[0]
		var key, value []byte
		if key, rest = cutString(rest[1:]); kind != deleteKind {
			value, rest = cutString(rest)
		}
		isPoint := (kind == setKind || kind == deleteKind) && len(key) > 0
		isRange := kind == deleteRangeKind && string(key) < string(value)
		if rest == nil || !isPoint && !isRange {
			return errMalformedBatch
		}
		if kind == setKind && string(key) >= positionKey {
			return errReservedKey
		}
	}
	if count > 0 || len(rest) > 0 {
		return errMalformedBatch
	}
	return nil
}

// cutString returns a nil rest if the data does not begin with a whole string.
func cutString(data []byte) (s, rest []byte) {
	length, n := binary.Uvarint(data)
	if n <= 0 || n > binary.MaxVarintLen32 || length > uint64(len(data)-n) {
		return nil, nil
	}
	return data[n:][:length], data[n:][length:]
}

// operationsOf visits a batch that has passed checkBatch.
func operationsOf(data []byte) iter.Seq[kv.Operation] {
	return func(yield func(kv.Operation) bool) {
		for rest := data[batchHeaderBytes:]; len(rest) > 0; {
			kind, op := rest[0], kv.Operation{Kind: kv.OpDelete}
			op.Key, rest = cutString(rest[1:])
			switch kind {
			case setKind:
				op.Kind = kv.OpSet
				op.Value, rest = cutString(rest)
			case deleteRangeKind:
				op.Kind = kv.OpDeleteRange
				op.Value, rest = cutString(rest)
			}
			if !yield(op) {
				return
			}
		}
	}
}

// encodeBatch releases a batch, and returns its bytes if the log can take them.
func encodeBatch(b kv.Batch) ([]byte, error) {
	data, err := pebble.TakeBatch(b)
	if err != nil {
		return nil, err
	}
	return data, checkBatch(data)
}

// decodeBatch checks the data first, because Pebble panics on a malformed batch.
func decodeBatch(store *pebble.DB, data []byte) (kv.Batch, error) {
	if err := checkBatch(data); err != nil {
		return nil, fmt.Errorf("%w: %w", kv.ErrCorrupt, err)
	}
	return store.BatchOf(data)
}
