// Package layout names the keys of a fabric in the store.
//
// Every key starts with 'f' and the fabric's number (32 bits, big endian), then one letter:
//
//	+-----+--------+---+----------------------------------------------+---------------------------+
//	| 'f' | number | d | collection u32 | key                         | document record           |
//	|     |        | i | index u32 | values... | key                  | index entry, adjacency    |
//	|     |        | l | origin u32 | time u64                        | log record                |
//	|     |        | o | order u64                                    | what one group changed    |
//	|     |        | x | collection u32 | time u64 | key              | will expire at            |
//	|     |        | X | collection u32 | time u64 | key              | has expired, not yet gone |
//	|     |        | q | time u64 | collection u32 | key              | metadata to fold          |
//	|     |        | c | time u64 | origin u32 | number u32           | conflict                  |
//	|     |        | p | collection u32 | layout u64 | letter ...        | points (package points)   |
//	|     |        | m | collection u32 | letter ...                  | messages of a stream      |
//	|     |        | w | index u32 | value... | key                   | reference of an orphan    |
//	|     |        | h | collection u32 | key                         | what was here when hidden |
//	|     |        | k | collection u32 | letter ...                  | Redis keys (keyindex)     |
//	|     |        | y | hash 16 bytes                                | idempotency record        |
//	|     |        | z | time u64 | hash 16 bytes                     | when it may be forgotten  |
//	|     |        | t | scope | owner | name                         | size of a state table     |
//	|     |        | v | scope | hash of the table 12 bytes | key     | cell of a state table     |
//	|     |        | Q | time u64 | origin u32                        | log record that has cells |
//	|     |        | P | offset u64                                   | redo log for other sets   |
//	|     |        | s | letter ...                                   | state                     |
//	+-----+--------+---+----------------------------------------------+---------------------------+
//
// Times are hybrid times or Unix milliseconds as said. Numbers are local to the store; names are the identity
// that travels. The package is pure.
package layout

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/clock"
)

// Letters of the key spaces.
const (
	Documents   = 'd'
	Indexes     = 'i'
	Log         = 'l'
	Order       = 'o'
	Expiring    = 'x'
	Expired     = 'X'
	Folding     = 'q'
	Conflicts   = 'c'
	Idempotency = 'y'
	Forgetting  = 'z'
	State       = 's'
	Points      = 'p'
	Messages    = 'm'
	Orphans     = 'w' // as Indexes, for documents that are hidden because of what they refer to
	Hidden      = 'h' // vector of this location after a document that others may refer to was hidden
	Tables      = 't'
	Cells       = 'v'
	Stripping   = 'Q'
	Redo        = 'P'
	RedisKeys   = 'k'
)

// Scopes divide the spaces Tables and Cells.
const (
	ReplicatedScope = 'r'
	LocalScope      = 'l'
)

// Names of the state records.
const (
	StateHead       = 'h' // vector, clock mark, ceiling, order
	StateBase       = 'a' // the rows that a partial head leaves out
	StateMembers    = 'm' // membership table
	StateCount      = 'n' // + collection u32: documents
	StateCollection = 'k' // + identity: local number of a collection
	StateIndex      = 'j' // + identity and index name: local number of an index
	StateLastKey    = 'g' // + collection u32 and number u64: a numbered key; the highest one is always there
	StateTruncate   = 't' // + collection u32: stamp of the last truncation, and what is left to do (package truncation)
	StateStable     = 'b' // stable vector, last known
	StateTrim       = 'r' // where logs were cut
	StatePartial    = 'p' // an interrupted snapshot: how far it was taken in
	StateIdentity   = 'i' // who this location is in the fabric
	StateWatermark  = 'w' // hybrid time up to which expired documents may be gone
	StateTaken      = 'v' // ends of the logs that came with a snapshot and were not cut since
	StateLine       = 'f' // which run of order records: a snapshot begins another
	StateHistory    = 'H' // the transactions before the oldest order record, if order records came with a snapshot
	StatePositions  = 'u' // + identity of a stream, 0 and a name: how far the one with that name has come
	StateSkipped    = 'U' // likewise: how many messages went before the reader had passed them
	StateRecords    = 'R' // + a key of the caller: a record of this location, see fabric.RecordWrite
	StateStrippable = 'e' // an empty marker of releases up to 0.4.0, which is ignored
	StateCells      = 'c' // likewise
	StateUpgraded   = 'l' // the origins, u32 each, of the members when all were last heard; then a 0 for each of the feature levels 31, 35, 36 and 37 that all had

	StateConflictNotes = 'N' // + a letter and the rest of a conflict's key: whether and when that conflict was shown
)

// PrefixLen is the length of a fabric's prefix.
const PrefixLen = 5

// Prefix is the beginning of all keys of a fabric.
func Prefix(fabric uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{'f'}, fabric)
}

// FabricOf returns the number of the fabric that a key belongs to, if any.
func FabricOf(key []byte) (fabric uint32, ok bool) {
	if len(key) < PrefixLen || key[0] != 'f' {
		return 0, false
	}
	return binary.BigEndian.Uint32(key[1:]), true
}

// Keys builds keys under one fabric's prefix.
type Keys struct{ prefix [PrefixLen]byte }

// NewKeys returns the key builder of a fabric.
func NewKeys(fabric uint32) Keys {
	var k Keys
	copy(k.prefix[:], Prefix(fabric))
	return k
}

// Space starts a key in one space.
func (k Keys) Space(dst []byte, letter byte) []byte {
	return append(append(dst, k.prefix[:]...), letter)
}

// Scope starts a key in one scope of Tables or Cells.
func (k Keys) Scope(letter, scope byte) []byte { return append(k.Space(nil, letter), scope) }

// Number appends a 32-bit number.
func Number(dst []byte, n uint32) []byte { return binary.BigEndian.AppendUint32(dst, n) }

// Long appends a 64-bit number.
func Long(dst []byte, n uint64) []byte { return binary.BigEndian.AppendUint64(dst, n) }

// Document is the key of a document record.
func (k Keys) Document(dst []byte, collection uint32, key string) []byte {
	return append(Number(k.Space(dst, Documents), collection), key...)
}

// DocumentSpace is the beginning of a collection's documents.
func (k Keys) DocumentSpace(collection uint32) []byte {
	return Number(k.Space(nil, Documents), collection)
}

// PointSpace is the beginning of a collection's points.
func (k Keys) PointSpace(collection uint32) []byte { return Number(k.Space(nil, Points), collection) }

// MessageSpace is the beginning of a stream's messages.
func (k Keys) MessageSpace(collection uint32) []byte {
	return Number(k.Space(nil, Messages), collection)
}

// RedisSpace is the beginning of the index of a collection's Redis keys.
func (k Keys) RedisSpace(collection uint32) []byte {
	return Number(k.Space(nil, RedisKeys), collection)
}

// IndexSpace is the beginning of an index's entries.
func (k Keys) IndexSpace(dst []byte, index uint32) []byte {
	return Number(k.Space(dst, Indexes), index)
}

// OrphanSpace is the beginning of the references that orphans make, as IndexSpace is of those of other documents.
func (k Keys) OrphanSpace(index uint32) []byte { return Number(k.Space(nil, Orphans), index) }

// Hidden is the key of what this location had applied when a document was hidden.
func (k Keys) Hidden(collection uint32, key string) []byte {
	return append(Number(k.Space(nil, Hidden), collection), key...)
}

// LogRecord is the key of a log record.
func (k Keys) LogRecord(dst []byte, origin clock.Origin, t clock.Time) []byte {
	return Long(Number(k.Space(dst, Log), uint32(origin)), uint64(t))
}

// LogSpace is the beginning of an origin's log.
func (k Keys) LogSpace(origin clock.Origin) []byte {
	return Number(k.Space(nil, Log), uint32(origin))
}

// OrderRecord is the key of a group's order record.
func (k Keys) OrderRecord(order uint64) []byte { return Long(k.Space(nil, Order), order) }

// Expiry is the key of an expiry entry in space Expiring or Expired; at in Unix milliseconds.
func (k Keys) Expiry(space byte, collection uint32, at int64, key string) []byte {
	return append(Long(Number(k.Space(nil, space), collection), uint64(at)), key...)
}

// Fold is the key of a folding entry.
func (k Keys) Fold(t clock.Time, collection uint32, key string) []byte {
	return append(Number(Long(k.Space(nil, Folding), uint64(t)), collection), key...)
}

// Conflict is the key of a conflict record.
func (k Keys) Conflict(lost clock.Stamp, place uint32) []byte {
	return Number(Number(Long(k.Space(nil, Conflicts), uint64(lost.Time)), uint32(lost.Origin)), place)
}

// Idempotency is the key of an idempotency record.
func (k Keys) Idempotency(hash []byte) []byte { return append(k.Space(nil, Idempotency), hash...) }

// Forget is the key that says when an idempotency record may go; at in Unix milliseconds.
func (k Keys) Forget(at int64, hash []byte) []byte {
	return append(Long(k.Space(nil, Forgetting), uint64(at)), hash...)
}

// State is the key of a state record.
func (k Keys) State(name byte, rest ...byte) []byte {
	return append(append(k.Space(nil, State), name), rest...)
}

// Count is the key of a collection's document count.
func (k Keys) Count(collection uint32) []byte {
	return Number(k.State(StateCount), collection)
}

// LastKeys is the beginning of the marks of a collection's numbered keys.
func (k Keys) LastKeys(collection uint32) []byte { return Number(k.State(StateLastKey), collection) }

// End is the first key after all keys that begin with prefix.
func End(prefix []byte) []byte {
	end := append([]byte(nil), prefix...)
	for i := len(end) - 1; i >= 0; i-- {
		end[i]++
		if end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}

// Tail splits a key after its fixed part of n bytes behind prefix and letter.
func Tail(key []byte, n int) (fixed, rest []byte, ok bool) {
	if len(key) < PrefixLen+1+n {
		return nil, nil, false
	}
	body := key[PrefixLen+1:]
	return body[:n], body[n:], true
}
