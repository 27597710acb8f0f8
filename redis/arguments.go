package redis

import (
	"math"
	"math/big"
	"strconv"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// The errors that several commands give, in Redis's words.
const (
	errSyntax     = "ERR syntax error"
	errWrongType  = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errNotInteger = "ERR value is not an integer or out of range"
	errNotFloat   = "ERR value is not a valid float"
	errNegative   = "ERR value is out of range, must be positive"
	errOverflow   = "ERR increment or decrement would overflow"
	errNoKey      = "ERR no such key"
)

// A request can ask for one value many times. These limits bound such a reply, which the stored data do not.
const (
	maxRepeats       = 1_000_000
	maxRepeatedBytes = 256 << 20
	errReplyTooLarge = "ERR the reply would have more than 256 MiB; ask for fewer values at once"
)

// maxTimeoutMs is a century, which a time.Duration can hold.
const maxTimeoutMs = 100 * 365 * 24 * 3600 * 1000

func wrongArity(name string) Reply {
	return Error("ERR wrong number of arguments for '" + name + "' command")
}

// check reads the arguments of a command and keeps the first error. Commands call it in the order in which Redis checks, and look at
// Failed before they write.
type check struct{ Reply }

func (v *check) fail(text string) {
	if !v.Failed() {
		v.Reply = Error(text)
	}
}

func (v *check) require(ok bool, otherwise string) {
	if !ok {
		v.fail(otherwise)
	}
}

// or returns the first error, or else the reply.
func (v *check) or(reply Reply) Reply {
	if v.Failed() {
		return v.Reply
	}
	return reply
}

// holds reports whether the key exists with the type. Another type is an error.
func (v *check) holds(ks Keyspace, key string, t rediskey.Type) bool {
	if v.Failed() {
		return false
	}
	actual := ks.Type(key)
	v.require(actual == t || actual == rediskey.None, errWrongType)
	return actual == t
}

// get reads a member of a key that must have the type or be absent.
func (v *check) get(ks Keyspace, key string, t rediskey.Type, member string) (string, bool) {
	if !v.holds(ks, key, t) {
		return "", false
	}
	return ks.Get(key, t, member)
}

func (v *check) integer(text string) int64 { return v.atLeast(text, math.MinInt64, errNotInteger) }

func (v *check) atLeast(text string, least int64, otherwise string) int64 {
	n, ok := parseInteger(text)
	v.require(ok && n >= least, otherwise)
	return n
}

// negatable reads an integer whose negative is one too.
func (v *check) negatable(text string) int64 {
	n := v.integer(text)
	v.require(n != math.MinInt64, "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
	return n
}

func (v *check) double(text, otherwise string) float64 {
	f, ok := parseDouble(text)
	v.require(ok, otherwise)
	return f
}

func (v *check) longDouble(text, otherwise string) *big.Float {
	f, ok := parseLongDouble(text)
	v.require(ok, otherwise)
	return f
}

// either reads one of two keywords, and reports whether it is the second.
func (v *check) either(word, first, second string) bool {
	v.require(is(word, first) || is(word, second), errSyntax)
	return is(word, second)
}

// timeoutMs reads the seconds that a blocking command waits.
func (v *check) timeoutMs(text string) int64 {
	seconds := v.longDouble(text, "ERR timeout is not a float or out of range")
	ms, _ := seconds.Mul(seconds, big.NewFloat(1000)).Float64()
	ms = math.Ceil(ms)
	v.require(ms < math.MaxInt64, "ERR timeout is out of range")
	v.require(ms >= 0, "ERR timeout is negative")
	return int64(max(0, min(ms, maxTimeoutMs)))
}

// fits checks the size of a string before it is built.
func (v *check) fits(ks Keyspace, offset int64, added int) {
	if limit := ks.MaxValueBytes(); offset > int64(limit-added) {
		v.fail("ERR string exceeds maximum allowed size (" + strconv.Itoa(limit) + " bytes, from limits.document)")
	}
}

// is compares a word with a keyword in lower case. Unlike strings.EqualFold it folds only ASCII.
func is(word, keyword string) bool {
	if len(word) != len(keyword) {
		return false
	}
	for i := range len(word) {
		if lowerByte(word[i]) != keyword[i] {
			return false
		}
	}
	return true
}

func lowerByte(b byte) byte {
	if 'A' <= b && b <= 'Z' {
		return b + 'a' - 'A'
	}
	return b
}

// span is the members of a container from one index up to, but not including, another.
type span struct{ from, to int64 }

func (s span) size() int64 { return max(0, s.to-s.from) }

// indexSpan resolves inclusive indexes, which count from the end if they are negative.
func indexSpan(start, stop, size int64) span {
	if start < 0 {
		start = max(0, start+size)
	}
	if stop < 0 {
		stop += size
	}
	if start > stop || start >= size {
		return span{}
	}
	return span{start, min(stop, size-1) + 1}
}

func oneIf(set bool) Reply {
	if set {
		return Integer(1)
	}
	return Integer(0)
}

func bulkOrNull(text string, found bool) Reply {
	if !found {
		return Reply{}
	}
	return Bulk(text)
}

func nullArray() Reply { return Reply{Kind: KindNullArray} }
