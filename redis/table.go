package redis

import (
	"slices"
)

// runner runs a data command. args[0] is its name.
type runner = func(ks Keyspace, args []string) Reply

// traits are the properties of a row of the table.
type traits uint8

const (
	writes traits = 1 << iota
	blocks
	noScript
	keyless
	reads traits = 0
)

// row is a command as the table states it.
type row struct {
	name   string
	arity  int
	traits traits
	keys   keyRange
	run    runner
	syntax string
}

// The usual positions of keys.
var (
	noKey      = keyRange{}
	oneKey     = keyRange{first: 1, last: 1, step: 1}
	twoKeys    = keyRange{first: 1, last: 2, step: 1}
	allKeys    = keyRange{first: 1, last: -1, step: 1}
	pairedKeys = keyRange{first: 1, last: -1, step: 2}
	allButLast = keyRange{first: 1, last: -2, step: 1}
	countedAt1 = keyRange{counted: 1}
	countedAt2 = keyRange{counted: 2}
	storedKeys = keyRange{first: 1, last: 1, step: 1, counted: 2}
)

func table() []*Command {
	return slices.Concat(
		group("string", Data, stringRows),
		group("generic", Data, genericRows),
		group("server", Data, serverRows),
		group("scripting", Script, scriptRows),
		group("pubsub", PubSub, pubSubRows),
		group("transactions", Connection, transactionRows),
		group("connection", Connection, connectionRows),
	)
}

// group uses the names that COMMAND DOCS has in Redis.
func group(name string, handler Handler, rows []row) []*Command {
	list := make([]*Command, len(rows))
	for i, r := range rows {
		list[i] = &Command{
			Name: r.name, Arity: r.arity, Group: name, Syntax: r.syntax, Handler: handler, keys: r.keys, run: r.run,
			Write: r.traits&writes != 0, Blocking: r.traits&blocks != 0, NoScript: r.traits&noScript != 0, Keyless: r.traits&keyless != 0,
		}
	}
	return list
}

var stringRows = []row{
	{"append", 3, writes, oneKey, appendString, "key value"},
	{"decr", 2, writes, oneKey, incrementBy(-1), "key"},
	{"decrby", 3, writes, oneKey, incrementBy(-1), "key decrement"},
	{"get", 2, reads, oneKey, get, "key"},
	{"getdel", 2, writes, oneKey, getdel, "key"},
	{"getex", -2, writes, oneKey, getex, "key [EX s|PX ms|EXAT s|PXAT ms|PERSIST]"},
	{"getrange", 4, reads, oneKey, getrange, "key start end"},
	{"getset", 3, writes, oneKey, getset, "key value"},
	{"incr", 2, writes, oneKey, incrementBy(1), "key"},
	{"incrby", 3, writes, oneKey, incrementBy(1), "key increment"},
	{"incrbyfloat", 3, writes, oneKey, incrbyfloat, "key increment"},
	{"mget", -2, reads, allKeys, mget, "key ..."},
	{"mset", -3, writes, pairedKeys, mset, "key value ..."},
	{"msetnx", -3, writes, pairedKeys, msetnx, "key value ..."},
	{"psetex", 4, writes, oneKey, setWithExpiry("psetex", "px"), "key ms value"},
	{"set", -3, writes, oneKey, set, "key value [NX|XX] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]"},
	{"setex", 4, writes, oneKey, setWithExpiry("setex", "ex"), "key s value"},
	{"setnx", 3, writes, oneKey, msetnx, "key value"},
	{"setrange", 4, writes, oneKey, setrange, "key offset value"},
	{"strlen", 2, reads, oneKey, strlen, "key"},
	{"substr", 4, reads, oneKey, getrange, "key start end"},
}

var genericRows = []row{
	{"del", -2, writes, allKeys, del, "key ..."},
	{"exists", -2, reads, allKeys, exists, "key ..."},
	{"expire", -3, writes, oneKey, expire("expire", "ex"), "key s [NX|XX|GT|LT]"},
	{"expireat", -3, writes, oneKey, expire("expireat", "exat"), "key s [NX|XX|GT|LT]"},
	{"expiretime", 2, reads, oneKey, readExpiry("exat"), "key"},
	{"persist", 2, writes, oneKey, persist, "key"},
	{"pexpire", -3, writes, oneKey, expire("pexpire", "px"), "key ms [NX|XX|GT|LT]"},
	{"pexpireat", -3, writes, oneKey, expire("pexpireat", "pxat"), "key ms [NX|XX|GT|LT]"},
	{"pexpiretime", 2, reads, oneKey, readExpiry("pxat"), "key"},
	{"pttl", 2, reads, oneKey, readExpiry("px"), "key"},
	{"touch", -2, reads, allKeys, exists, "key ..."},
	{"ttl", 2, reads, oneKey, readExpiry("ex"), "key"},
	{"type", 2, reads, oneKey, typeOf, "key"},
	{"unlink", -2, writes, allKeys, del, "key ..."},
}

var serverRows = []row{
	{"dbsize", 1, reads, noKey, dbsize, ""},
	{"echo", 2, keyless, noKey, echo, "message"},
	{"flushdb", -1, writes, noKey, flushdb, "[ASYNC|SYNC]"},
	{"ping", -1, keyless, noKey, ping, "[message]"},
	{"time", 1, keyless, noKey, now, ""},
}

var scriptRows = []row{
	{"eval", -3, writes | noScript, countedAt2, nil, "script numkeys [key ...] [arg ...]"},
	{"eval_ro", -3, noScript, countedAt2, nil, "script numkeys [key ...] [arg ...]"},
	{"evalsha", -3, writes | noScript, countedAt2, nil, "sha1 numkeys [key ...] [arg ...]"},
	{"evalsha_ro", -3, noScript, countedAt2, nil, "sha1 numkeys [key ...] [arg ...]"},
	{"script", -2, noScript, noKey, nil, "LOAD script|EXISTS sha1 ...|FLUSH"},
}

var pubSubRows = []row{
	{"psubscribe", -2, noScript, noKey, nil, "pattern ..."},
	{"publish", 3, reads, noKey, nil, "channel message"},
	{"pubsub", -2, reads, noKey, nil, "CHANNELS [pattern]|NUMSUB [channel ...]|NUMPAT"},
	{"punsubscribe", -1, noScript, noKey, nil, "[pattern ...]"},
	{"subscribe", -2, noScript, noKey, nil, "channel ..."},
	{"unsubscribe", -1, noScript, noKey, nil, "[channel ...]"},
}

var transactionRows = []row{
	{"discard", 1, noScript, noKey, nil, ""},
	{"exec", 1, noScript, noKey, nil, ""},
	{"multi", 1, noScript, noKey, nil, ""},
	{"unwatch", 1, noScript, noKey, nil, ""},
	{"wait", 3, noScript, noKey, nil, "locations ms"},
	{"watch", -2, noScript, allKeys, nil, "key ..."},
}

var connectionRows = []row{
	{"auth", -2, noScript, noKey, nil, "[user] password"},
	{"client", -2, noScript, noKey, nil, "subcommand [argument ...]"},
	{"command", -1, noScript, noKey, nil, "[COUNT|LIST|INFO [name ...]|DOCS [name ...]|GETKEYS command ...]"},
	{"hello", -1, noScript, noKey, nil, "[2|3 [AUTH user password] [SETNAME name]]"},
	{"info", -1, noScript, noKey, nil, "[section ...]"},
	{"quit", -1, noScript, noKey, nil, ""},
	{"reset", 1, noScript, noKey, nil, ""},
	{"select", 2, noScript, noKey, nil, "database"},
}
