package pebble

import (
	"iter"

	"github.com/cockroachdb/pebble/v2"

	"github.com/selvedge-db/selvedge/store/kv"
)

// operations iterates over the sets and deletions in a batch. It stops at a malformed one, which is fatal for the commit.
func operations(b *pebble.Batch) iter.Seq[kv.Operation] {
	return func(yield func(kv.Operation) bool) {
		reader := b.Reader()
		for {
			kind, key, value, ok, err := reader.Next()
			if !ok || err != nil {
				return
			}
			op := kv.Operation{Kind: kv.OpDelete, Key: key, Value: value}
			switch kind {
			case pebble.InternalKeyKindSet:
				op.Kind = kv.OpSet
			case pebble.InternalKeyKindRangeDelete:
				op.Kind = kv.OpDeleteRange
			case pebble.InternalKeyKindLogData, pebble.InternalKeyKindRangeKeyUnset:
				continue
			}
			if !yield(op) {
				return
			}
		}
	}
}
