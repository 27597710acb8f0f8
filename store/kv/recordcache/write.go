package recordcache

import (
	"bytes"
	"iter"

	"github.com/selvedge-db/selvedge/store/kv"
)

// BeginWrite applies a batch to the cache. The store calls it before the batch becomes visible, and EndWrite afterwards. If it
// fails to apply a batch that sets keys, it must refuse all further reads.
func (s Store) BeginWrite(batch iter.Seq[kv.Operation]) (write Version) {
	// Removing a range walks the whole cache, so the deleted ranges are merged into one.
	var lower, upper []byte
	for op := range batch {
		if !s.affectedBy(op) {
			continue
		}
		if write == 0 {
			write = s.cache.beginWrite()
		}
		if op.Kind != kv.OpDeleteRange {
			sh, k := s.locate(op.Key)
			sh.apply(k, op, write, s.Version())
			continue
		}
		if upper == nil || bytes.Compare(op.Key, lower) < 0 {
			lower = bytes.Clone(op.Key)
		}
		if bytes.Compare(op.Value, upper) > 0 {
			upper = bytes.Clone(op.Value)
		}
	}
	if upper != nil {
		s.removeRange(lower, upper, write)
	}
	return write
}

// EndWrite marks the write whose version BeginWrite returned as finished.
func (s Store) EndWrite(write Version) {
	if write != 0 {
		s.cache.endWrite(write)
	}
}

func (s Store) affectedBy(op kv.Operation) bool {
	if op.Kind == kv.OpDeleteRange {
		return s.cache != nil && s.cache.keys.Overlaps(op.Key, op.Value)
	}
	return s.caches(op.Key)
}
