package redis

import (
	"math"
	"sort"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// measure is what the bounds of a range of a sorted set mean.
type measure uint8

const (
	byRank measure = iota
	byScore
	byName
)

// bound is one end of a range by score or name.
type bound struct {
	score     float64
	name      string
	exclusive bool
	end       int // -1 and 1 for the names - and +
}

func (v *check) bound(by measure, text string) (b bound) {
	if by == byName {
		switch {
		case text == "-":
			return bound{end: -1}
		case text == "+":
			return bound{end: 1}
		case text != "" && (text[0] == '(' || text[0] == '['):
			return bound{name: text[1:], exclusive: text[0] == '('}
		}
		v.fail("ERR min or max not valid string range item")
		return b
	}
	// Unlike a score, a bound may be empty, begin with spaces, and be beyond the range of a double.
	if text, b.exclusive = strings.CutPrefix(text, "("); text != "" {
		var ok bool
		b.score, ok, _ = strtod(strings.TrimLeft(text, " \t\n\v\f\r"))
		v.require(ok, "ERR min or max is not a float")
	}
	return b
}

// rank counts the members before the bound, or up to and including it.
func (b bound) rank(ks Keyspace, key string, by measure, size int64, including bool) int64 {
	switch {
	case b.end < 0:
		return 0
	case b.end > 0, including && math.IsInf(b.score, 1):
		return size
	case by == byName:
		if including {
			b.name += "\x00"
		}
		if b.score = entryAt(ks, key, 0).score(); b.score != entryAt(ks, key, size-1).score() {
			// Redis defines no result for different scores. Like its search, this one is right if the names ascend anyway.
			return int64(sort.Search(int(size), func(i int) bool { return entryAt(ks, key, int64(i)).name >= b.name }))
		}
	case including:
		b.score = math.Nextafter(b.score, math.Inf(1))
	}
	if b.score == 0 {
		b.score = 0 // not -0
	}
	return ks.Rank(key, b.score, b.name)
}

// sortedSpan finds the members between two bounds. Indexes count from the given side; other bounds are the lower, then the upper.
func (v *check) sortedSpan(ks Keyspace, key string, by measure, first, second string, from side) span {
	if by == byRank {
		start, stop, size := v.integer(first), v.integer(second), v.size(ks, key, rediskey.SortedSet)
		s := indexSpan(start, stop, size)
		if from == back {
			return span{size - s.to, size - s.from}
		}
		return s
	}
	low, high, size := v.bound(by, first), v.bound(by, second), v.size(ks, key, rediskey.SortedSet)
	if size == 0 {
		return span{}
	}
	return span{low.rank(ks, key, by, size, low.exclusive), high.rank(ks, key, by, size, !high.exclusive)}
}

func countRange(by measure) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		s := v.sortedSpan(ks, args[1], by, args[2], args[3], front)
		return v.or(Integer(s.size()))
	}
}

func removeRange(command string, by measure) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		s := v.sortedSpan(ks, args[1], by, args[2], args[3], front)
		if removeSpan(ks, args[1], rediskey.SortedSet, s); s.size() > 0 {
			notifyRemoval(ks, rediskey.SortedSet, command, args[1])
		}
		return v.or(Integer(s.size()))
	}
}

// rangeQuery has the options of ZRANGE and its kin.
type rangeQuery struct {
	by            measure
	from          side
	open          bool // the arguments choose by and from
	stored        bool
	withScores    bool
	offset, count int64 // a negative count is no limit
}

func (v *check) rangeOptions(q rangeQuery, words []string) rangeQuery {
	q.count = -1
	for i := 0; i < len(words); i++ {
		switch word := words[i]; {
		case !q.stored && is(word, "withscores"):
			q.withScores = true
		case is(word, "limit") && i+2 < len(words):
			q.offset, q.count = v.integer(words[i+1]), v.integer(words[i+2])
			i += 2
		case q.open && q.from == front && is(word, "rev"):
			q.from = back
		case q.open && q.by == byRank && is(word, "byscore"):
			q.by = byScore
		case q.open && q.by == byRank && is(word, "bylex"):
			q.by = byName
		default:
			v.fail(errSyntax)
		}
	}
	v.require(q.by != byRank || q.count == -1, "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
	v.require(q.by != byName || !q.withScores, "ERR syntax error, WITHSCORES not supported in combination with BYLEX")
	return q
}

// rangeEntries runs a query on a key and two bounds.
func (v *check) rangeEntries(ks Keyspace, q rangeQuery, key, first, second string) []entry {
	if q.by != byRank && q.from == back {
		first, second = second, first
	}
	s := v.sortedSpan(ks, key, q.by, first, second, q.from)
	if q.by == byRank {
		return collect(ks, key, s, q.from)
	}
	if q.offset < 0 || q.offset >= s.size() {
		return nil
	}
	count := s.size() - q.offset
	if q.count >= 0 {
		count = min(count, q.count)
	}
	if q.from == back {
		return collect(ks, key, span{s.to - q.offset - count, s.to - q.offset}, back)
	}
	return collect(ks, key, span{s.from + q.offset, s.from + q.offset + count}, front)
}

func zrange(defaults rangeQuery) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		q := v.rangeOptions(defaults, args[4:])
		entries := v.rangeEntries(ks, q, args[1], args[2], args[3])
		return v.or(sortedReply(entries, q.withScores))
	}
}

func zrangestore(ks Keyspace, args []string) Reply {
	var v check
	q := v.rangeOptions(rangeQuery{open: true, stored: true}, args[5:])
	entries := v.rangeEntries(ks, q, args[2], args[3], args[4])
	if v.Failed() {
		return v.Reply
	}
	return storeResult(ks, "zrangestore", args[1], rediskey.SortedSet, entries)
}
