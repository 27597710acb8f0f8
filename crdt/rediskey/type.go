// Package rediskey merges the documents of Redis keys. A key is one document, which has its string and its expiry, and each member of
// a hash, set, sorted set, list or stream is another.
//
// A document holds at most one value, one sum of increments and one expiry for each origin. Every change first removes those that its
// transaction had seen, so a removal takes only what it saw. The latest value shows, or the best score of ZADD GT or LT. The sums
// are added to it, and the longest expiry holds. As in package crdt, changes must arrive once and in causal order.
package rediskey

// Type is what a key holds. If locations give one key several types, the lowest shows. The numbers are stored and sent.
type Type uint8

// The types.
const (
	None Type = iota
	String
	Hash
	Set
	SortedSet
	List
	Stream // needs feature.Repairs
)

// LastType is the highest type.
const LastType = Stream

var typeNames = [...]string{"none", "string", "hash", "set", "zset", "list", "stream"}

// String returns the name that the command TYPE gives.
func (t Type) String() string { return typeNames[t] }
