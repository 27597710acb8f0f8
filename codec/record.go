package codec

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/clock"
)

// What the head of a document's record tells without decoding.

// recordTextAt returns where the text begins, or -1.
func recordTextAt(record []byte) int {
	if len(record) < recordFixed || record[0]>>4 != documentVersion && !RecordOfKey(record) || record[0]&0xF&^recordFlags != 0 {
		return -1
	}
	if record[0]&recordExtended == 0 {
		return recordFixed
	}
	size, n := binary.Uvarint(record[recordFixed:])
	if n <= 0 || size > uint64(len(record)-recordFixed-n) {
		return -1
	}
	return recordFixed + n + int(size)
}

// RecordText returns what the document shows, or would show if it were not hidden: a part of the record. Nil if it is no record.
func RecordText(record []byte) []byte {
	at := recordTextAt(record)
	if at < 0 {
		return nil
	}
	return record[at:]
}

// RecordHidden reports whether the document is not shown: it is removed, and only remembered, or it is orphaned.
func RecordHidden(record []byte) bool { return len(record) > 0 && record[0]&recordHidden != 0 }

// RecordQuiet reports whether one stamp speaks for the whole document, which is not hidden.
func RecordQuiet(record []byte) bool {
	return len(record) > 0 && record[0]&(recordExtended|recordHidden) == 0
}

// RecordSettled reports whether nothing in the record is left to fold: the document is not hidden, or only there for its counters,
// and one stamp speaks for all of it or none of its stamps is kept. Such a record may still say what its text cannot, as that a
// set has no base. One that is retained or orphaned keeps its stamps until that ends.
func RecordSettled(record []byte) bool {
	if RecordQuiet(record) || record != nil && record[0]&recordOverruled != 0 {
		return true
	}
	if len(record) <= recordFixed || RecordOfKey(record) || RecordHidden(record) && !RecordCounts(record) {
		return false
	}
	r := NewReader("document", record[recordFixed:])
	r.Uvarint()
	return r.Uvarint() == 0 && r.Err() == nil
}

// RecordRev returns the two parts of the document's revision: the newest stamp that touched it and the hash of its text.
func RecordRev(record []byte) (touched clock.Stamp, hash uint32) {
	if len(record) < recordFixed {
		return clock.Stamp{}, 0
	}
	r := NewReader("document", record[hashAt:])
	hash = r.Uint32()
	return r.Stamp(), hash
}

// RecordMetaLen returns how many bytes of the record are not its text.
func RecordMetaLen(record []byte) int { return max(recordTextAt(record), 0) }
