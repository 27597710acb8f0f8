package state

import (
	"bytes"
	"encoding/binary"
)

// TimeLen is the length of a time in a key.
const TimeLen = 8

// AppendTime appends a time, or any other signed number, so that keys sort by it.
func AppendTime(key []byte, at int64) []byte {
	return binary.BigEndian.AppendUint64(key, uint64(at)^1<<63)
}

// Time decodes the time at the beginning of key, which has at least TimeLen bytes.
func Time(key []byte) int64 { return int64(binary.BigEndian.Uint64(key) ^ 1<<63) }

// PrefixEnd returns the first key after all keys with a prefix, or nil if there is none.
func PrefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			return append(prefix[:i:i], prefix[i]+1)
		}
	}
	return nil
}

// below reports whether key lies below an upper bound, which is nil for none.
func below(key, bound []byte) bool { return bound == nil || bytes.Compare(key, bound) < 0 }
