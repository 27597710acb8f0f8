package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

// endSpan returns up to count members at one end of a container.
func endSpan(size, count int64, at side) span {
	count = min(count, size)
	if at == back {
		return span{size - count, size}
	}
	return span{0, count}
}

// pop removes up to count members from one end of a list or sorted set of the given size.
func pop(ks Keyspace, key string, t rediskey.Type, size, count int64, from side) []entry {
	entries := collect(ks, key, endSpan(size, count, from), from)
	claimAll(ks, key, t, entries)
	removeAll(ks, key, t, entries)
	if len(entries) > 0 && t == rediskey.List {
		notifyRemoval(ks, t, from.choose("lpop", "rpop"), key)
	} else if len(entries) > 0 {
		notifyRemoval(ks, t, from.choose("zpopmin", "zpopmax"), key)
	}
	return entries
}

func listPop(command string, from side) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		count, counted := int64(1), len(args) == 3
		if len(args) > 3 {
			return wrongArity(command)
		} else if counted {
			count = v.atLeast(args[2], 0, errNegative)
		}
		size := v.size(ks, args[1], rediskey.List)
		switch entries := pop(ks, args[1], rediskey.List, size, count, from); {
		case counted && size == 0:
			return v.or(nullArray())
		case counted:
			return valuesOnly.reply(KindArray, entries)
		case len(entries) > 0:
			return Bulk(entries[0].value)
		}
		return v.or(Reply{})
	}
}

func zpop(from side) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		count, kind := int64(1), KindArray
		v.require(len(args) <= 3, errSyntax)
		if len(args) == 3 {
			count, kind = v.atLeast(args[2], 0, errNegative), KindPairs
		}
		size := v.size(ks, args[1], rediskey.SortedSet)
		return v.or(namesAndScores.reply(kind, pop(ks, args[1], rediskey.SortedSet, size, count, from)))
	}
}

// popAny pops from the first of the keys that exists, and returns that key.
func (v *check) popAny(ks Keyspace, keys []string, t rediskey.Type, count int64, from side) (string, []entry) {
	for _, key := range keys {
		if size := v.size(ks, key, t); size > 0 {
			return key, pop(ks, key, t, size, count, from)
		}
	}
	return "", nil
}

// Pops returns the type of the keys that a blocking command waits for.
func (c *Command) Pops() rediskey.Type {
	switch c.Group {
	case "sorted-set":
		return rediskey.SortedSet
	case "stream":
		return rediskey.Stream
	}
	return rediskey.List
}

// blockingPop returns BLPOP, BZPOPMIN and their kin.
func blockingPop(t rediskey.Type, from side) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		v.timeoutMs(args[len(args)-1])
		key, entries := v.popAny(ks, args[1:len(args)-1], t, 1, from)
		switch {
		case len(entries) == 0:
			return v.or(nullArray())
		case t == rediskey.List:
			return Array(Bulk(key), Bulk(entries[0].value))
		}
		return Array(Bulk(key), Bulk(entries[0].name), Double(entries[0].score()))
	}
}

// popFirst returns LMPOP and its kin, whose number of keys is at the given position. The blocking ones have their timeout before it.
func popFirst(t rediskey.Type, numkeysAt int) runner {
	first, last := "left", "right"
	if t == rediskey.SortedSet {
		first, last = "min", "max"
	}
	return func(ks Keyspace, args []string) Reply {
		var v check
		n, rest := v.atLeast(args[numkeysAt], 1, "ERR numkeys should be greater than 0"), args[numkeysAt+1:]
		if v.require(n < int64(len(rest)), errSyntax); v.Failed() {
			return v.Reply
		}
		from, options, count := side(v.either(rest[n], first, last)), rest[n+1:], int64(1)
		if len(options) >= 2 && is(options[0], "count") {
			count, options = v.atLeast(options[1], 1, "ERR count should be greater than 0"), options[2:]
		}
		v.require(len(options) == 0, errSyntax)
		if numkeysAt > 1 {
			v.timeoutMs(args[1])
		}
		key, entries := v.popAny(ks, rest[:n], t, count, from)
		switch {
		case len(entries) == 0:
			return v.or(nullArray())
		case t == rediskey.List:
			return Array(Bulk(key), valuesOnly.reply(KindArray, entries))
		}
		pairs := make([]Reply, len(entries)) // nested also in RESP2
		for i, e := range entries {
			pairs[i] = Array(Bulk(e.name), Double(e.score()))
		}
		return Array(Bulk(key), Array(pairs...))
	}
}
