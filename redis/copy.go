package redis

import "github.com/selvedge-db/selvedge/crdt/rediskey"

// duplicate replaces a key by the value and expiry of another, which exists. It writes every member, because a member's document is
// named after its key.
func duplicate(ks Keyspace, from, to string) {
	t, atMs := ks.Type(from), ks.ExpiresAt(from)
	if t == rediskey.String {
		value, _ := ks.Get(from, t, "")
		store(ks, to, value, atMs)
		return
	}
	replace(ks, to, t, collectAll(ks, from))
	if atMs != 0 {
		ks.SetExpiry(to, atMs)
	}
}

func copyKey(ks Keyspace, args []string) Reply {
	from, to, overwrite := args[1], args[2], false
	for i, word := range args[3:] {
		switch {
		case is(word, "replace"):
			overwrite = true
		case is(word, "db") && 3+i+1 < len(args):
			return Error("ERR COPY with DB is not supported; leave it out to copy within this database")
		default:
			return Error(errSyntax)
		}
	}
	if from == to {
		return Error("ERR source and destination objects are the same")
	}
	if ks.Type(from) == rediskey.None || !overwrite && ks.Type(to) != rediskey.None {
		return Integer(0)
	}
	duplicate(ks, from, to)
	notify(ks, genericEvents, "copy_to", to)
	return Integer(1)
}

func rename(ks Keyspace, args []string) Reply {
	from, to := args[1], args[2]
	if ks.Type(from) == rediskey.None {
		return Error(errNoKey)
	}
	if from != to {
		duplicate(ks, from, to)
		ks.Delete(from)
		notify(ks, genericEvents, "rename_from", from)
		notify(ks, genericEvents, "rename_to", to)
	}
	return OK()
}

func renamenx(ks Keyspace, args []string) Reply {
	if ks.Type(args[1]) == rediskey.None {
		return Error(errNoKey)
	}
	free := ks.Type(args[2]) == rediskey.None
	if free {
		rename(ks, args)
	}
	return oneIf(free)
}
