package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

// put writes a member, and reports whether it is new.
func put(ks Keyspace, key string, t rediskey.Type, member, value string) bool {
	_, found := ks.Get(key, t, member)
	ks.Put(key, t, member, value)
	return !found
}

func hset(ks Keyspace, args []string) Reply {
	if len(args)%2 == 1 {
		return wrongArity("hset")
	}
	var v check
	if v.holds(ks, args[1], rediskey.Hash); v.Failed() {
		return v.Reply
	}
	var added int64
	for i := 2; i < len(args); i += 2 {
		if put(ks, args[1], rediskey.Hash, args[i], args[i+1]) {
			added++
		}
	}
	notify(ks, hashEvents, "hset", args[1])
	return Integer(added)
}

func hmset(ks Keyspace, args []string) Reply {
	if len(args)%2 == 1 {
		return wrongArity("hmset")
	}
	if r := hset(ks, args); r.Failed() {
		return r
	}
	return OK()
}

func hsetnx(ks Keyspace, args []string) Reply {
	var v check
	if _, found := v.get(ks, args[1], rediskey.Hash, args[2]); found || v.Failed() {
		return v.or(Integer(0))
	}
	ks.Put(args[1], rediskey.Hash, args[2], args[3])
	notify(ks, hashEvents, "hset", args[1])
	return Integer(1)
}

func hget(ks Keyspace, args []string) Reply {
	var v check
	value, found := v.get(ks, args[1], rediskey.Hash, args[2])
	return v.or(bulkOrNull(value, found))
}

func hstrlen(ks Keyspace, args []string) Reply {
	var v check
	value, _ := v.get(ks, args[1], rediskey.Hash, args[2])
	return v.or(Integer(int64(len(value))))
}

func hincrby(ks Keyspace, args []string) Reply {
	var v check
	old, by := int64(0), v.integer(args[3])
	if text, found := v.get(ks, args[1], rediskey.Hash, args[2]); found {
		var ok bool
		old, ok = parseInteger(text)
		v.require(ok, "ERR hash value is not an integer")
	}
	return v.increment(ks, "hincrby", args[1], rediskey.Hash, args[2], old, by)
}

func hincrbyfloat(ks Keyspace, args []string) Reply {
	var v check
	by := v.longDouble(args[3], errNotFloat)
	v.require(!by.IsInf(), "ERR value is NaN or Infinity")
	old, found := v.get(ks, args[1], rediskey.Hash, args[2])
	if !found {
		old = "0"
	}
	sum := v.addLongDoubles(v.longDouble(old, "ERR hash value is not a float"), by)
	if !v.Failed() {
		ks.Increment(args[1], rediskey.Hash, args[2], sum)
		notify(ks, hashEvents, "hincrbyfloat", args[1])
	}
	return v.or(Bulk(sum))
}
