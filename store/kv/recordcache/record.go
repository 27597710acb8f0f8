package recordcache

import "encoding/binary"

// hashedKey is a key of one store.
type hashedKey struct {
	hash, store uint64
	key         []byte
}

// record is one encoded cache entry: a header, the key, the value and padding. The slice runs on to the end of its segment, the
// buffer that holds many entries back to back.
type record []byte

// The offsets of the header's fields.
const (
	sizeAt       = 0
	absentAt     = 2 // 1 if the store does not have the key
	keyLenAt     = 4
	valueLenAt   = 6
	hashAt       = 8
	storeAt      = 16 // 0 in a removed record
	minVersionAt = 24 // the lowest version of a reader that may use the value
	headerBytes  = 32
)

// recordSize rounds up, so that a slightly longer value often fits into the place of the old one.
func recordSize(key, value []byte) int {
	const unit = 32
	return (headerBytes + len(key) + len(value) + unit - 1) / unit * unit
}

func (r record) size() int           { return int(binary.LittleEndian.Uint16(r[sizeAt:])) }
func (r record) absent() bool        { return r[absentAt] != 0 }
func (r record) hash() uint64        { return binary.LittleEndian.Uint64(r[hashAt:]) }
func (r record) store() uint64       { return binary.LittleEndian.Uint64(r[storeAt:]) }
func (r record) minVersion() Version { return Version(binary.LittleEndian.Uint64(r[minVersionAt:])) }
func (r record) key() []byte         { return r[headerBytes:][:binary.LittleEndian.Uint16(r[keyLenAt:])] }

func (r record) value() []byte {
	return r[headerBytes+len(r.key()):][:binary.LittleEndian.Uint16(r[valueLenAt:])]
}

// set encodes a record into the first size bytes of r.
func (r record) set(size int, k hashedKey, value []byte, minVersion Version) {
	binary.LittleEndian.PutUint16(r[sizeAt:], uint16(size))
	r[absentAt] = 0
	binary.LittleEndian.PutUint16(r[keyLenAt:], uint16(len(k.key)))
	binary.LittleEndian.PutUint16(r[valueLenAt:], uint16(len(value)))
	binary.LittleEndian.PutUint64(r[hashAt:], k.hash)
	binary.LittleEndian.PutUint64(r[storeAt:], k.store)
	binary.LittleEndian.PutUint64(r[minVersionAt:], uint64(minVersion))
	end := headerBytes + copy(r[headerBytes:], k.key)
	end += copy(r[end:], value)
	clear(r[end:size])
}

// erase zeroes a record except for its size, which is needed to find the next one.
func (r record) erase() { clear(r[absentAt:r.size()]) }
