package physical

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	formatVersion     = 1
	recordHeaderBytes = 9

	// opHandover follows the kinds of kv.Operation. Its value is an Assignment.
	opHandover = kv.OpDeleteRange + 1
)

// Position is a point in a redo log. The hash covers all records before it, so it tells two histories of equal length apart.
// The zero Position stands for no log.
type Position struct{ Offset, Hash uint64 }

func (p Position) after(record []byte) Position {
	return Position{p.Offset + uint64(len(record)), xxhash.Sum64(record)}
}

// precedes reports whether a record was appended at this position.
func (p Position) precedes(record []byte) bool {
	return len(record) >= recordHeaderBytes && record[0] == formatVersion && binary.BigEndian.Uint64(record[1:]) == p.Hash
}

func (p Position) encode() []byte { return layout.Long(layout.Long(nil, p.Offset), p.Hash) }

func newRecord() []byte { return make([]byte, recordHeaderBytes, 1<<10) }

func appendOperation(to []byte, kind kv.OperationKind, key, value []byte) []byte {
	return codec.AppendBytes(codec.AppendBytes(append(to, byte(kind)), key), value)
}

// replay adds encoded operations to a batch, below a prefix. A handover among them replaces *a.
func replay(b kv.Batch, prefix, operations []byte, a *Assignment) error {
	key := bytes.Clone(prefix)
	r := codec.NewReader("redo record", operations)
	for r.Len() > 0 {
		kind, suffix, value := kv.OperationKind(r.Byte()), r.Bytes(), r.Bytes()
		if r.Err() != nil {
			break
		}
		switch key = append(key[:len(prefix)], suffix...); {
		case kind == kv.OpSet:
			b.Set(key, value)
		case kind == kv.OpDelete:
			b.Delete(key)
		case kind == kv.OpDeleteRange && len(value) == 0:
			b.DeleteRange(key, layout.End(prefix))
		case kind == kv.OpDeleteRange:
			b.DeleteRange(key, append(bytes.Clone(prefix), value...))
		case kind == opHandover:
			*a = Assignment{} // Unmarshal would write into slices that an earlier Status shares
			if err := json.Unmarshal(value, a); err != nil {
				return fmt.Errorf("handover record: %w: %w", kv.ErrCorrupt, err)
			}
		default:
			return fmt.Errorf("redo record with an operation of kind %d: %w", kind, kv.ErrCorrupt)
		}
	}
	return r.Done()
}
