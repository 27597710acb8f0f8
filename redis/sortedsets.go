package redis

import (
	"math"
	"strconv"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// score reads the value of a sorted set's member. A sum that merged beyond the range of a double is infinite.
func (e entry) score() float64 {
	f, _ := strconv.ParseFloat(e.value, 64)
	return f
}

func formatScore(f float64) string {
	if f == 0 {
		return "0" // also for -0, so that equal scores are stored alike
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

func scoreOrNull(value string, found bool) Reply {
	if !found {
		return Reply{}
	}
	return Double(entry{value: value}.score())
}

func sortedReply(entries []entry, withScores bool) Reply {
	if withScores {
		return namesAndScores.reply(KindPairs, entries)
	}
	return namesOnly.reply(KindArray, entries)
}

type addOptions struct{ nx, xx, gt, lt, ch, incr bool }

// read takes the options at the start of the words, and returns the rest.
func (o *addOptions) read(words []string) []string {
	for ; len(words) > 0; words = words[1:] {
		switch word := words[0]; {
		case is(word, "nx"):
			o.nx = true
		case is(word, "xx"):
			o.xx = true
		case is(word, "gt"):
			o.gt = true
		case is(word, "lt"):
			o.lt = true
		case is(word, "ch"):
			o.ch = true
		case is(word, "incr"):
			o.incr = true
		default:
			return words
		}
	}
	return nil
}

// allow reports whether a member may get a new score.
func (o addOptions) allow(found bool, old, score float64) bool {
	if !found {
		return !o.xx
	}
	return !o.nx && (!o.gt || score > old) && (!o.lt || score < old)
}

func (o addOptions) condition() rediskey.Condition {
	switch {
	case o.gt:
		return rediskey.IfGreater
	case o.lt:
		return rediskey.IfLess
	}
	return rediskey.Always
}

func zadd(defaults addOptions) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		key, o := args[1], defaults
		pairs := o.read(args[2:])
		v.require(len(pairs) > 0 && len(pairs)%2 == 0, errSyntax)
		v.require(!o.nx || !o.xx, "ERR XX and NX options at the same time are not compatible")
		v.require(!(o.nx && (o.gt || o.lt) || o.gt && o.lt), "ERR GT, LT, and/or NX options at the same time are not compatible")
		v.require(!o.incr || len(pairs) == 2, "ERR INCR option supports a single increment-element pair")
		scores := make([]float64, len(pairs)/2)
		for i := range scores {
			scores[i] = v.double(pairs[2*i], errNotFloat)
		}
		if v.holds(ks, key, rediskey.SortedSet); v.Failed() {
			return v.Reply
		}
		if o.incr {
			return incrementScore(ks, key, pairs[1], scores[0], o)
		}
		counted, changed := int64(0), false
		for i, score := range scores {
			member := pairs[2*i+1]
			value, found := ks.Get(key, rediskey.SortedSet, member)
			if old := (entry{value: value}).score(); o.allow(found, old, score) {
				ks.PutScore(key, member, formatScore(score), o.condition())
				if changed = changed || !found || score != old; !found || o.ch && score != old {
					counted++
				}
			}
		}
		if changed {
			notify(ks, sortedSetEvents, "zadd", key)
		}
		return Integer(counted)
	}
}

func incrementScore(ks Keyspace, key, member string, by float64, o addOptions) Reply {
	value, found := ks.Get(key, rediskey.SortedSet, member)
	old, score := entry{value: value}.score(), by
	if found {
		score += old
	}
	switch {
	case math.IsNaN(score) && !o.nx:
		return Error("ERR resulting score is not a number (NaN)")
	case !o.allow(found, old, score):
		return Reply{}
	case math.IsInf(score, 0): // it has no difference to the old score
		ks.PutScore(key, member, formatScore(score), o.condition())
	default:
		ks.Increment(key, rediskey.SortedSet, member, formatScore(score))
	}
	if !found || score != old {
		notify(ks, sortedSetEvents, "zincr", key)
	}
	return Double(score)
}

func zscore(ks Keyspace, args []string) Reply {
	var v check
	value, found := v.get(ks, args[1], rediskey.SortedSet, args[2])
	return v.or(scoreOrNull(value, found))
}

func zrank(from side) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		value, found := v.get(ks, args[1], rediskey.SortedSet, args[2])
		if !found {
			return v.or(Reply{})
		}
		rank := ks.Rank(args[1], entry{value: value}.score(), args[2])
		if from == back {
			rank = ks.Size(args[1]) - 1 - rank
		}
		return Integer(rank)
	}
}
