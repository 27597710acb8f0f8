package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

// Keyspace is one database within one transaction, which sees its own writes. Names and values are any bytes.
//
// An expired key and a container without members are absent. The methods that take a type require that the key has it or is absent.
// A string has the one member "". The value of a set's member is "". That of a sorted set's member is its score, in a form that
// strconv.ParseFloat reads and that strconv.FormatFloat(score, 'g', -1, 64) writes. The members of a list are opaque positions.
// Those of a stream are its records, see stream.go.
//
// After a failure, such as an exceeded limit, Err is set, reads find nothing, and the transaction writes nothing.
type Keyspace interface {
	Err() error
	// NowMs is the time of the transaction in Unix milliseconds.
	NowMs() int64
	Random() uint64
	// MaxValueBytes bounds a value. A command checks it before it allocates one.
	MaxValueBytes() int

	Type(key string) rediskey.Type
	// Delete removes a key with its expiry, and reports whether it existed.
	Delete(key string) bool
	// ExpiresAt returns Unix milliseconds, or 0 for none.
	ExpiresAt(key string) int64
	// SetExpiry sets the expiry of an existing key to a time after NowMs. With 0 it removes it, and beats concurrent expiries.
	SetExpiry(key string, atMs int64)

	Get(key string, t rediskey.Type, member string) (value string, found bool)
	// Put sets a value and keeps the expiry. It is a write even if the value is unchanged.
	Put(key string, t rediskey.Type, member, value string)
	// PutScore is Put for a sorted set. The caller has checked the condition here, and it also applies to concurrent scores.
	PutScore(key, member, score string, condition rediskey.Condition)
	// Increment is like Put for a number, but concurrent increments add up. The caller has computed the result.
	Increment(key string, t rediskey.Type, member, result string)
	// Remove removes a member of a container, and reports whether it existed.
	Remove(key string, t rediskey.Type, member string) bool
	// Claim says that the command pops a member with this value, or sets a string because it was absent. If two locations do that
	// concurrently, they report it. With the type None it says that a script or a watching EXEC changes the key, and precedes a Delete.
	// Claim itself changes nothing.
	Claim(key string, t rediskey.Type, member, value string)
	// Insert adds an element to a list, where it gets the given index, from 0 to Size.
	Insert(key string, index int64, value string)

	// Size counts the members of a container.
	Size(key string) int64
	// Range visits the members of a container from an index on, or from it down, until visit returns false. Sorted sets are ordered by
	// score and name, lists by position, streams by name, others by a hash. visit must not write.
	Range(key string, from int64, reverse bool, visit func(member, value string) bool)
	// Rank counts the members of a sorted set that precede the given score and name, or those of a stream that precede the name.
	Rank(key string, score float64, member string) int64
	// ScanMembers is like ScanKeys for a hash, set or sorted set.
	ScanMembers(key string, cursor uint64, count int, visit func(member, value string)) (next uint64)

	// ScanKeys visits about count keys from a cursor on. Cursors are below 2^53; the first and the last are 0.
	ScanKeys(cursor uint64, count int, visit func(key string, t rediskey.Type)) (next uint64)
	KeyCount() int64
	// Flush deletes all keys.
	Flush()
}
