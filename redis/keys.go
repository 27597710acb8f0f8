package redis

import (
	"strconv"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// countIf counts the names for which do returns true.
func countIf(names []string, do func(name string) bool) Reply {
	var n int64
	for _, name := range names {
		if do(name) {
			n++
		}
	}
	return Integer(n)
}

func del(ks Keyspace, args []string) Reply {
	return countIf(args[1:], func(key string) bool { return deleteKey(ks, key) })
}

func exists(ks Keyspace, args []string) Reply {
	return countIf(args[1:], func(key string) bool { return ks.Type(key) != rediskey.None })
}

func typeOf(ks Keyspace, args []string) Reply { return Status(ks.Type(args[1]).String()) }

func dbsize(ks Keyspace, _ []string) Reply { return Integer(ks.KeyCount()) }

func flushdb(ks Keyspace, args []string) Reply {
	if len(args) > 2 || len(args) == 2 && !is(args[1], "sync") && !is(args[1], "async") {
		return Error(errSyntax)
	}
	ks.Flush()
	return OK()
}

func echo(_ Keyspace, args []string) Reply { return Bulk(args[1]) }

func ping(_ Keyspace, args []string) Reply {
	switch len(args) {
	case 1:
		return Status("PONG")
	case 2:
		return Bulk(args[1])
	}
	return wrongArity("ping")
}

func now(ks Keyspace, _ []string) Reply {
	ms := ks.NowMs()
	return Array(Bulk(strconv.FormatInt(ms/1000, 10)), Bulk(strconv.FormatInt(ms%1000*1000, 10)))
}
