package remote

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// An object can appear with any key and, after a slow upload, with any modification time. So neither says what a source of S3 has read.
// It keeps an entry for each object that it has begun to read, until the listing no longer has that object. The caller stores the entries
// in a key-value table:
//
//	the first 16 bytes of a hash of the object's key and ETag -> phase | rows that have been read, as a varint

// maxObjects limits the entries of a source, which it holds in memory. A listing of more objects would hardly end within transferTimeout.
const maxObjects = 1_000_000

// ObjectID identifies an object. It stays when the object is uploaded again with the same content.
type ObjectID [16]byte

func objectID(key, etag string) ObjectID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %s%s", len(key), key, etag))
	return ObjectID(sum[:])
}

// phase says how far an object has been read. The letters are stored.
type phase byte

const (
	noEntry  phase = 0
	begun    phase = 'b'
	finished phase = 'f'
	setAside phase = 's' // its download has failed, and that has been reported
)

type entry struct {
	rows   int
	listed uint32 // the last listing that had the object
	tried  uint32 // the last listing after which its download has failed
	phase  phase
}

// Objects holds the stored entries of a source of S3.
type Objects map[ObjectID]entry

// Add adds a stored entry.
func (o Objects) Add(key, stored []byte) error {
	if len(key) == len(ObjectID{}) && len(stored) > 0 {
		p := phase(stored[0])
		if rows, n := binary.Uvarint(stored[1:]); n > 0 && int(rows) >= 0 && (p == begun || p == finished || p == setAside) {
			o[ObjectID(key)] = entry{phase: p, rows: int(rows)}
			return nil
		}
	}
	return errors.New("the stored entry of an object is damaged")
}

// ObjectChange sets or deletes the entry of an object.
type ObjectChange struct {
	ID    ObjectID
	phase phase
	rows  int
}

// Stored returns the value to store under the ID, or nil to delete it.
func (c *ObjectChange) Stored() []byte {
	if c.phase == noEntry {
		return nil
	}
	return binary.AppendUvarint([]byte{byte(c.phase)}, uint64(c.rows))
}
