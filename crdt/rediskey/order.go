package rediskey

import (
	"encoding/binary"
	"errors"
	"math"
	"strconv"
	"strings"
)

// scoreBytes is the length of a score in a sort key.
const scoreBytes = 8

// SortKey returns the bytes that give a member its place in its container.
func (c *Content) SortKey(id ID) string {
	switch c.Type {
	case SortedSet:
		score, _ := strconv.ParseFloat(c.Value, 64) // a sum beyond the range counts as infinite
		return ScoreKey(score, c.Member)
	case List, Stream:
		return c.Member
	}
	return string(id.Member[:])
}

// ScoreKey returns the sort key of a sorted set's member.
func ScoreKey(score float64, member string) string {
	if score == 0 {
		score = 0 // -0 sorts as 0
	}
	bits := math.Float64bits(score) ^ 1<<63
	if score < 0 {
		bits = ^math.Float64bits(score)
	}
	var head [scoreBytes]byte
	binary.BigEndian.PutUint64(head[:], bits)
	return string(head[:]) + member
}

// SplitScoreKey is the inverse of ScoreKey.
func SplitScoreKey(key string) (score float64, member string) {
	bits := word(key, 0)
	if bits>>63 == 0 {
		return math.Float64frombits(^bits), key[scoreBytes:]
	}
	return math.Float64frombits(bits ^ 1<<63), key[scoreBytes:]
}

// MemberOf returns the digest of the member that has a sort key.
func MemberOf(t Type, sortKey string) Digest {
	switch t {
	case SortedSet:
		return DigestOf(sortKey[scoreBytes:])
	case List, Stream:
		return DigestOf(sortKey)
	}
	return Digest([]byte(sortKey))
}

// FormatScore returns the value of a sorted set's member.
func FormatScore(score float64) string { return strconv.FormatFloat(score, 'g', -1, 64) }

func isScore(text string) bool {
	score, err := strconv.ParseFloat(text, 64)
	return (err == nil || errors.Is(err, strconv.ErrRange)) && !math.IsNaN(score)
}

// The position of a list's element is a sequence of 64-bit words. The first grows by one at either end of the list, further ones are a
// fraction for insertions, and the last two are a Tag.

// Tag makes a position unique. Its first word is a time, so that the newer of two elements can be told. Neither word is zero.
type Tag [2]uint64

const (
	wordBytes = 8
	tagBytes  = len(Tag{}) * wordBytes
	// insertStep is how far an insertion lies from its newer neighbour. Halving the gap would make positions grow in a run of insertions.
	insertStep = 1 << 32
)

func word(position string, i int) uint64 {
	return binary.BigEndian.Uint64([]byte(position[i*wordBytes : (i+1)*wordBytes]))
}

// IsPosition reports whether there is room on both sides of a position.
func IsPosition(p string) bool {
	const margin = 1 << 62
	return len(p) > tagBytes && len(p)%wordBytes == 0 && word(p, 0) >= margin && word(p, 0) <= math.MaxUint64-margin &&
		word(p, len(p)/wordBytes-1) != 0
}

// Between returns a position after one and before another. An empty position stands for that end of the list.
func Between(before, after string, tag Tag) string {
	var words []uint64
	switch {
	case before == "" && after == "":
		words = []uint64{1 << 63}
	case before == "":
		words = []uint64{word(after, 0) - 1}
	case after == "":
		words = []uint64{word(before, 0) + 1}
	default:
		words = fractionBetween(before, after)
	}
	position := make([]byte, 0, len(words)*wordBytes+tagBytes)
	for _, w := range append(words, tag[:]...) {
		position = binary.BigEndian.AppendUint64(position, w)
	}
	return string(position)
}

// fractionBetween returns words that lie between two positions, whatever follows them.
func fractionBetween(before, after string) (words []uint64) {
	beforeIsNewer := strings.Compare(before[len(before)-tagBytes:], after[len(after)-tagBytes:]) > 0
	for i, bounded := 0, true; ; i++ {
		low, high := uint64(0), uint64(math.MaxUint64)
		if i*wordBytes < len(before) {
			low = word(before, i)
		}
		if bounded && i*wordBytes < len(after) {
			high = word(after, i)
		}
		if gap := high - low; gap > 1 {
			step := min(gap/2, insertStep)
			if beforeIsNewer {
				return append(words, low+step)
			}
			return append(words, high-step)
		}
		words, bounded = append(words, low), bounded && low == high
	}
}
