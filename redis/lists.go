package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

// pushOne adds an element to a list of the given size.
func pushOne(ks Keyspace, key string, at side, size int64, element string) {
	if at == front {
		size = 0
	}
	ks.Insert(key, size, element)
}

func push(at side) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		size := v.size(ks, args[1], rediskey.List)
		if v.Failed() {
			return v.Reply
		}
		for _, element := range args[2:] {
			pushOne(ks, args[1], at, size, element)
			size++
		}
		notify(ks, listEvents, at.choose("lpush", "rpush"), args[1])
		return Integer(size)
	}
}

func pushIfExists(at side) runner {
	run := push(at)
	return func(ks Keyspace, args []string) Reply {
		if ks.Type(args[1]) == rediskey.None {
			return Integer(0)
		}
		return run(ks, args)
	}
}

func lmove(ks Keyspace, args []string) Reply {
	var v check
	from, to := side(v.either(args[3], "left", "right")), side(v.either(args[4], "left", "right"))
	if len(args) > 5 {
		v.timeoutMs(args[5])
	}
	return v.move(ks, args[1], args[2], from, to)
}

func rpoplpush(ks Keyspace, args []string) Reply {
	var v check
	if len(args) > 3 {
		v.timeoutMs(args[3])
	}
	return v.move(ks, args[1], args[2], back, front)
}

func (v *check) move(ks Keyspace, source, destination string, from, to side) Reply {
	size := v.size(ks, source, rediskey.List)
	if size == 0 {
		return v.or(Reply{})
	}
	destinationSize := v.size(ks, destination, rediskey.List)
	if v.Failed() {
		return v.Reply
	}
	e := entryAt(ks, source, endSpan(size, 1, from).from)
	// The push comes first, so that a list of one element that is rotated keeps its expiry.
	pushOne(ks, destination, to, destinationSize, e.value)
	ks.Claim(source, rediskey.List, e.name, e.value)
	ks.Remove(source, rediskey.List, e.name)
	notify(ks, listEvents, to.choose("lpush", "rpush"), destination)
	notifyRemoval(ks, rediskey.List, from.choose("lpop", "rpop"), source)
	return Bulk(e.value)
}

// element finds the element at an index, which counts from the end if it is negative.
func (v *check) element(ks Keyspace, key string, size int64, indexText string) (entry, bool) {
	index := v.integer(indexText)
	if index < 0 {
		index += size
	}
	if v.Failed() || index < 0 || index >= size {
		return entry{}, false
	}
	return entryAt(ks, key, index), true
}

func lindex(ks Keyspace, args []string) Reply {
	var v check
	size := v.size(ks, args[1], rediskey.List)
	if size == 0 {
		return v.or(Reply{})
	}
	e, found := v.element(ks, args[1], size, args[2])
	return v.or(bulkOrNull(e.value, found))
}

func lset(ks Keyspace, args []string) Reply {
	var v check
	size := v.size(ks, args[1], rediskey.List)
	v.require(size > 0, errNoKey)
	e, found := v.element(ks, args[1], size, args[2])
	if v.require(found, "ERR index out of range"); found {
		ks.Put(args[1], rediskey.List, e.name, args[3])
		notify(ks, listEvents, "lset", args[1])
	}
	return v.or(OK())
}

func lrange(ks Keyspace, args []string) Reply {
	var v check
	s := indexSpan(v.integer(args[2]), v.integer(args[3]), v.size(ks, args[1], rediskey.List))
	return v.or(valuesOnly.reply(KindArray, collect(ks, args[1], s, front)))
}

func ltrim(ks Keyspace, args []string) Reply {
	var v check
	start, stop, size := v.integer(args[2]), v.integer(args[3]), v.size(ks, args[1], rediskey.List)
	kept := indexSpan(start, stop, size)
	removeSpan(ks, args[1], rediskey.List, span{kept.to, size})
	removeSpan(ks, args[1], rediskey.List, span{0, kept.from})
	if size > 0 {
		notifyRemoval(ks, rediskey.List, "ltrim", args[1])
	}
	return v.or(OK())
}

// walk visits the elements of a list from one end, until visit returns false.
func walk(ks Keyspace, key string, size int64, from side, visit func(index int64, e entry) bool) {
	if size == 0 {
		return
	}
	index, step := int64(0), int64(1)
	if from == back {
		index, step = size-1, -1
	}
	ks.Range(key, index, from == back, func(name, value string) bool {
		more := visit(index, entry{name, value})
		index += step
		return more
	})
}

func linsert(ks Keyspace, args []string) Reply {
	var v check
	after := v.either(args[2], "before", "after")
	size, at := v.size(ks, args[1], rediskey.List), int64(-1)
	if size == 0 {
		return v.or(Integer(0))
	}
	walk(ks, args[1], size, front, func(index int64, e entry) bool {
		if e.value == args[3] {
			at = index
		}
		return at < 0
	})
	if at < 0 {
		return Integer(-1)
	}
	if after {
		at++
	}
	ks.Insert(args[1], at, args[4])
	notify(ks, listEvents, "linsert", args[1])
	return Integer(size + 1)
}

func lrem(ks Keyspace, args []string) Reply {
	var v check
	count, size := v.integer(args[2]), v.size(ks, args[1], rediskey.List)
	var found []entry
	walk(ks, args[1], size, count < 0, func(_ int64, e entry) bool {
		if e.value == args[3] {
			found = append(found, e)
		}
		return count == 0 || int64(len(found)) != max(count, -count)
	})
	if removeAll(ks, args[1], rediskey.List, found); len(found) > 0 {
		notifyRemoval(ks, rediskey.List, "lrem", args[1])
	}
	return v.or(Integer(int64(len(found))))
}

func lpos(ks Keyspace, args []string) Reply {
	var v check
	rank, count, maxLength, counted := int64(1), int64(1), int64(0), false
	words := args[3:]
	for ; len(words) > 1; words = words[2:] {
		switch {
		case is(words[0], "rank"):
			rank = v.negatable(words[1])
			v.require(rank != 0, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "+
				"or use negative to start from the end of the list")
		case is(words[0], "count"):
			count, counted = v.atLeast(words[1], 0, "ERR COUNT can't be negative"), true
		case is(words[0], "maxlen"):
			maxLength = v.atLeast(words[1], 0, "ERR MAXLEN can't be negative")
		default:
			v.fail(errSyntax)
		}
	}
	v.require(len(words) == 0, errSyntax)
	var found []Reply
	var seen, matches int64
	walk(ks, args[1], v.size(ks, args[1], rediskey.List), rank < 0, func(index int64, e entry) bool {
		if seen++; e.value == args[2] {
			if matches++; matches >= max(rank, -rank) {
				found = append(found, Integer(index))
			}
		}
		return seen != maxLength && (count == 0 || int64(len(found)) < count)
	})
	switch {
	case counted:
		return v.or(Array(found...))
	case len(found) == 0:
		return v.or(Reply{})
	}
	return found[0]
}
