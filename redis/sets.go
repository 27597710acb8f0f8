package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

func sadd(ks Keyspace, args []string) Reply {
	var v check
	if v.holds(ks, args[1], rediskey.Set); v.Failed() {
		return v.Reply
	}
	added := countIf(args[2:], func(member string) bool { return put(ks, args[1], rediskey.Set, member, "") })
	if added.Int > 0 {
		notify(ks, setEvents, "sadd", args[1])
	}
	return added
}

func smove(ks Keyspace, args []string) Reply {
	var v check
	source, destination, member := args[1], args[2], args[3]
	if !v.holds(ks, source, rediskey.Set) {
		return v.or(Integer(0))
	}
	if v.holds(ks, destination, rediskey.Set); v.Failed() {
		return v.Reply
	}
	_, found := ks.Get(source, rediskey.Set, member)
	if found && source != destination {
		ks.Remove(source, rediskey.Set, member)
		notifyRemoval(ks, rediskey.Set, "srem", source)
		if put(ks, destination, rediskey.Set, member, "") {
			notify(ks, setEvents, "sadd", destination)
		}
	}
	return oneIf(found)
}

// combinedSets returns the members that an operation makes of sets.
func (v *check) combinedSets(ks Keyspace, keys []string, op operation) []entry {
	c := combination{sources: v.sources(ks, keys, false)}
	if v.Failed() {
		return nil
	}
	members := op(ks, c)
	entries := make([]entry, len(members))
	for i, m := range members {
		entries[i].name = m.name
	}
	return sortedByName(entries)
}

func combineSets(op operation) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		entries := v.combinedSets(ks, args[1:], op)
		return v.or(namesOnly.reply(KindSet, entries))
	}
}

func storeSets(command string, op operation) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		entries := v.combinedSets(ks, args[2:], op)
		if v.Failed() {
			return v.Reply
		}
		return storeResult(ks, command, args[1], rediskey.Set, entries)
	}
}

func sintercard(ks Keyspace, args []string) Reply {
	var v check
	n := v.atLeast(args[1], 1, "ERR numkeys should be greater than 0")
	if v.require(n <= int64(len(args)-2), "ERR Number of keys can't be greater than number of args"); v.Failed() {
		return v.Reply
	}
	c := combination{limit: v.cardinalityLimit(args[2+n:]), sources: v.sources(ks, args[2:2+n], false)}
	if v.Failed() {
		return v.Reply
	}
	return Integer(int64(len(intersection(ks, c))))
}

func (v *check) cardinalityLimit(words []string) (limit int64) {
	for ; len(words) > 1 && is(words[0], "limit"); words = words[2:] {
		limit = v.atLeast(words[1], 0, "ERR LIMIT can't be negative")
	}
	v.require(len(words) == 0, errSyntax)
	return limit
}
