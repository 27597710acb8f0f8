package redis

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// source is a set or sorted set that is combined with others. The members of a set have the score 1.
type source struct {
	key    string
	t      rediskey.Type
	size   int64
	weight float64
}

type scored struct {
	name  string
	score float64
}

// combination is the input of a union, intersection or difference.
type combination struct {
	sources  []source
	min, max bool  // the aggregate, if it is not the sum
	limit    int64 // of an intersection's members, or 0
}

// operation returns its members in no particular order.
type operation func(Keyspace, combination) []scored

func (v *check) sources(ks Keyspace, keys []string, sorted bool) []source {
	sources := make([]source, len(keys))
	for i, key := range keys {
		s := source{key: key, t: ks.Type(key), weight: 1}
		if s.t == rediskey.Set || sorted && s.t == rediskey.SortedSet {
			s.size = ks.Size(key)
		} else {
			v.require(s.t == rediskey.None, errWrongType)
		}
		sources[i] = s
	}
	return sources
}

func (s source) weigh(value string) float64 {
	if s.t == rediskey.Set {
		return s.weight
	}
	return float64(s.weight * entry{value: value}.score()) // the conversion prevents a fused multiply-add
}

func (s source) each(ks Keyspace, visit func(scored) bool) {
	if s.size > 0 {
		ks.Range(s.key, 0, false, func(name, value string) bool { return visit(scored{name, zeroIfNaN(s.weigh(value))}) })
	}
}

func zeroIfNaN(f float64) float64 {
	if math.IsNaN(f) {
		return 0
	}
	return f
}

func (c combination) aggregate(total, score float64) float64 {
	switch {
	case !c.min && !c.max:
		return zeroIfNaN(total + score)
	case c.min && score < total, c.max && score > total:
		return score
	}
	return total
}

// smallestFirst gives the order in which Redis adds scores, which decides how a sum is rounded.
func smallestFirst(sources []source) []source {
	slices.SortStableFunc(sources, func(a, b source) int { return cmp.Compare(a.size, b.size) })
	return sources
}

func union(ks Keyspace, c combination) (members []scored) {
	positions := map[string]int{}
	for _, s := range smallestFirst(c.sources) {
		s.each(ks, func(m scored) bool {
			if i, found := positions[m.name]; found {
				members[i].score = c.aggregate(members[i].score, m.score)
			} else {
				positions[m.name], members = len(members), append(members, m)
			}
			return true
		})
	}
	return members
}

func intersection(ks Keyspace, c combination) (members []scored) {
	sources := smallestFirst(c.sources)
	sources[0].each(ks, func(m scored) bool {
		for _, s := range sources[1:] {
			value, found := ks.Get(s.key, s.t, m.name)
			if !found {
				return true
			}
			m.score = c.aggregate(m.score, s.weigh(value))
		}
		members = append(members, m)
		return int64(len(members)) != c.limit
	})
	return members
}

// difference reads of each further source only as many members as the smaller of it and the result has.
func difference(ks Keyspace, c combination) (members []scored) {
	left := map[string]float64{}
	c.sources[0].each(ks, func(m scored) bool {
		left[m.name] = m.score
		members = append(members, m)
		return true
	})
	for _, s := range c.sources[1:] {
		if s.size <= int64(len(left)) {
			s.each(ks, func(m scored) bool {
				delete(left, m.name)
				return true
			})
			continue
		}
		for name := range left {
			if _, found := ks.Get(s.key, s.t, name); found {
				delete(left, name)
			}
		}
	}
	return slices.DeleteFunc(members, func(m scored) bool {
		_, kept := left[m.name]
		return !kept
	})
}

// numberedSources reads "numkeys key ..." of a command on sorted sets, and returns the words after them.
func (v *check) numberedSources(ks Keyspace, command string, words []string) ([]source, []string) {
	n := v.integer(words[0])
	v.require(n >= 1, "ERR at least 1 input key is needed for '"+command+"' command")
	if v.require(n < int64(len(words)), errSyntax); v.Failed() {
		return nil, nil
	}
	return v.sources(ks, words[1:1+n], true), words[1+n:]
}

// combinedSorted runs ZUNION or one of its kin on the words from numkeys on, and returns the members in order.
func (v *check) combinedSorted(ks Keyspace, command string, words []string, op operation) (entries []entry, withScores bool) {
	var c combination
	c.sources, words = v.numberedSources(ks, command, words)
	weighted, stored := !strings.HasPrefix(command, "zdiff"), strings.HasSuffix(command, "store")
	for len(words) > 0 && !v.Failed() {
		switch {
		case weighted && is(words[0], "weights") && len(words) > len(c.sources):
			for i := range c.sources {
				c.sources[i].weight = v.double(words[1+i], "ERR weight value is not a float")
			}
			words = words[1+len(c.sources):]
		case weighted && is(words[0], "aggregate") && len(words) > 1:
			c.min, c.max = is(words[1], "min"), is(words[1], "max")
			v.require(c.min || c.max || is(words[1], "sum"), errSyntax)
			words = words[2:]
		case !stored && is(words[0], "withscores"):
			withScores, words = true, words[1:]
		default:
			v.fail(errSyntax)
		}
	}
	if v.Failed() {
		return nil, false
	}
	members := op(ks, c)
	slices.SortFunc(members, func(a, b scored) int { return cmp.Or(cmp.Compare(a.score, b.score), strings.Compare(a.name, b.name)) })
	entries = make([]entry, len(members))
	for i, m := range members {
		entries[i] = entry{m.name, formatScore(m.score)}
	}
	return entries, withScores
}

func combineSorted(command string, op operation) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		entries, withScores := v.combinedSorted(ks, command, args[1:], op)
		return v.or(sortedReply(entries, withScores))
	}
}

func storeSorted(command string, op operation) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		entries, _ := v.combinedSorted(ks, command, args[2:], op)
		if v.Failed() {
			return v.Reply
		}
		return storeResult(ks, command, args[1], rediskey.SortedSet, entries)
	}
}

func zintercard(ks Keyspace, args []string) Reply {
	var v check
	sources, words := v.numberedSources(ks, "zintercard", args[1:])
	limit := v.cardinalityLimit(words)
	if v.Failed() {
		return v.Reply
	}
	return Integer(int64(len(intersection(ks, combination{sources: sources, limit: limit}))))
}
