package redis

import (
	"slices"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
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
	sortedKeys = keyRange{first: 1, last: 1, step: 1, sorted: true}
	streamKeys = keyRange{streams: true}
)

func table() []*Command {
	return slices.Concat(
		group("string", Data, stringRows),
		group("bitmap", Data, bitmapRows),
		group("hash", Data, hashRows),
		group("list", Data, listRows),
		group("set", Data, setRows),
		group("sorted-set", Data, sortedSetRows),
		group("stream", Data, streamRows),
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

var bitmapRows = []row{
	{"bitcount", -2, reads, oneKey, bitcount, "key [start end [BYTE|BIT]]"},
	{"bitfield", -2, writes, oneKey, bitfield(true), "key [GET type offset|SET type offset value|INCRBY type offset increment|OVERFLOW WRAP|SAT|FAIL] ..."},
	{"bitfield_ro", -2, reads, oneKey, bitfield(false), "key [GET type offset] ..."},
	{"bitop", -4, writes, keyRange{first: 2, last: -1, step: 1}, bitop, "AND|OR|XOR|NOT destination key ..."},
	{"bitpos", -3, reads, oneKey, bitpos, "key bit [start [end [BYTE|BIT]]]"},
	{"getbit", 3, reads, oneKey, getbit, "key offset"},
	{"setbit", 4, writes, oneKey, setbit, "key offset bit"},
}

var hashRows = []row{
	{"hdel", -3, writes, oneKey, removeMembers("hdel", rediskey.Hash), "key field ..."},
	{"hexists", 3, reads, oneKey, hasMember(rediskey.Hash), "key field"},
	{"hget", 3, reads, oneKey, hget, "key field"},
	{"hgetall", 2, reads, oneKey, listMembers(rediskey.Hash, KindMap, namesAndValues), "key"},
	{"hincrby", 4, writes, oneKey, hincrby, "key field increment"},
	{"hincrbyfloat", 4, writes, oneKey, hincrbyfloat, "key field increment"},
	{"hkeys", 2, reads, oneKey, listMembers(rediskey.Hash, KindArray, namesOnly), "key"},
	{"hlen", 2, reads, oneKey, countMembers(rediskey.Hash), "key"},
	{"hmget", -3, reads, oneKey, lookUpMembers(rediskey.Hash, bulkOrNull), "key field ..."},
	{"hmset", -4, writes, oneKey, hmset, "key field value ..."},
	{"hrandfield", -2, reads, oneKey, randomMembers(rediskey.Hash, "withvalues", namesAndValues), "key [count [WITHVALUES]]"},
	{"hscan", -3, reads, oneKey, scanMembers(rediskey.Hash, namesAndValues), "key cursor [MATCH pattern] [COUNT count]"},
	{"hset", -4, writes, oneKey, hset, "key field value ..."},
	{"hsetnx", 4, writes, oneKey, hsetnx, "key field value"},
	{"hstrlen", 3, reads, oneKey, hstrlen, "key field"},
	{"hvals", 2, reads, oneKey, listMembers(rediskey.Hash, KindArray, valuesOnly), "key"},
}

var listRows = []row{
	{"blmove", 6, writes | blocks, twoKeys, lmove, "source destination LEFT|RIGHT LEFT|RIGHT timeout"},
	{"blmpop", -5, writes | blocks, countedAt2, popFirst(rediskey.List, 2), "timeout numkeys key ... LEFT|RIGHT [COUNT count]"},
	{"blpop", -3, writes | blocks, allButLast, blockingPop(rediskey.List, front), "key ... timeout"},
	{"brpop", -3, writes | blocks, allButLast, blockingPop(rediskey.List, back), "key ... timeout"},
	{"brpoplpush", 4, writes | blocks, twoKeys, rpoplpush, "source destination timeout"},
	{"lindex", 3, reads, oneKey, lindex, "key index"},
	{"linsert", 5, writes, oneKey, linsert, "key BEFORE|AFTER pivot element"},
	{"llen", 2, reads, oneKey, countMembers(rediskey.List), "key"},
	{"lmove", 5, writes, twoKeys, lmove, "source destination LEFT|RIGHT LEFT|RIGHT"},
	{"lmpop", -4, writes, countedAt1, popFirst(rediskey.List, 1), "numkeys key ... LEFT|RIGHT [COUNT count]"},
	{"lpop", -2, writes, oneKey, listPop("lpop", front), "key [count]"},
	{"lpos", -3, reads, oneKey, lpos, "key element [RANK rank] [COUNT count] [MAXLEN length]"},
	{"lpush", -3, writes, oneKey, push(front), "key element ..."},
	{"lpushx", -3, writes, oneKey, pushIfExists(front), "key element ..."},
	{"lrange", 4, reads, oneKey, lrange, "key start stop"},
	{"lrem", 4, writes, oneKey, lrem, "key count element"},
	{"lset", 4, writes, oneKey, lset, "key index element"},
	{"ltrim", 4, writes, oneKey, ltrim, "key start stop"},
	{"rpop", -2, writes, oneKey, listPop("rpop", back), "key [count]"},
	{"rpoplpush", 3, writes, twoKeys, rpoplpush, "source destination"},
	{"rpush", -3, writes, oneKey, push(back), "key element ..."},
	{"rpushx", -3, writes, oneKey, pushIfExists(back), "key element ..."},
}

var setRows = []row{
	{"sadd", -3, writes, oneKey, sadd, "key member ..."},
	{"scard", 2, reads, oneKey, countMembers(rediskey.Set), "key"},
	{"sdiff", -2, reads, allKeys, combineSets(difference), "key ..."},
	{"sdiffstore", -3, writes, allKeys, storeSets("sdiffstore", difference), "destination key ..."},
	{"sinter", -2, reads, allKeys, combineSets(intersection), "key ..."},
	{"sintercard", -3, reads, countedAt1, sintercard, "numkeys key ... [LIMIT limit]"},
	{"sinterstore", -3, writes, allKeys, storeSets("sinterstore", intersection), "destination key ..."},
	{"sismember", 3, reads, oneKey, hasMember(rediskey.Set), "key member"},
	{"smembers", 2, reads, oneKey, listMembers(rediskey.Set, KindSet, namesOnly), "key"},
	{"smismember", -3, reads, oneKey, lookUpMembers(rediskey.Set, oneIfFound), "key member ..."},
	{"smove", 4, writes, twoKeys, smove, "source destination member"},
	{"spop", -2, writes, oneKey, spop, "key [count]"},
	{"srandmember", -2, reads, oneKey, randomMembers(rediskey.Set, "", namesOnly), "key [count]"},
	{"srem", -3, writes, oneKey, removeMembers("srem", rediskey.Set), "key member ..."},
	{"sscan", -3, reads, oneKey, scanMembers(rediskey.Set, namesOnly), "key cursor [MATCH pattern] [COUNT count]"},
	{"sunion", -2, reads, allKeys, combineSets(union), "key ..."},
	{"sunionstore", -3, writes, allKeys, storeSets("sunionstore", union), "destination key ..."},
}

var sortedSetRows = []row{
	{"bzmpop", -5, writes | blocks, countedAt2, popFirst(rediskey.SortedSet, 2), "timeout numkeys key ... MIN|MAX [COUNT count]"},
	{"bzpopmax", -3, writes | blocks, allButLast, blockingPop(rediskey.SortedSet, back), "key ... timeout"},
	{"bzpopmin", -3, writes | blocks, allButLast, blockingPop(rediskey.SortedSet, front), "key ... timeout"},
	{"zadd", -4, writes, oneKey, zadd(addOptions{}), "key [NX|XX] [GT|LT] [CH] [INCR] score member ..."},
	{"zcard", 2, reads, oneKey, countMembers(rediskey.SortedSet), "key"},
	{"zcount", 4, reads, oneKey, countRange(byScore), "key min max"},
	{"zdiff", -3, reads, countedAt1, combineSorted("zdiff", difference), "numkeys key ... [WITHSCORES]"},
	{"zdiffstore", -4, writes, storedKeys, storeSorted("zdiffstore", difference), "destination numkeys key ..."},
	{"zincrby", 4, writes, oneKey, zadd(addOptions{incr: true}), "key increment member"},
	{"zinter", -3, reads, countedAt1, combineSorted("zinter", intersection), "numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]"},
	{"zintercard", -3, reads, countedAt1, zintercard, "numkeys key ... [LIMIT limit]"},
	{"zinterstore", -4, writes, storedKeys, storeSorted("zinterstore", intersection), "destination numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX]"},
	{"zlexcount", 4, reads, oneKey, countRange(byName), "key min max"},
	{"zmpop", -4, writes, countedAt1, popFirst(rediskey.SortedSet, 1), "numkeys key ... MIN|MAX [COUNT count]"},
	{"zmscore", -3, reads, oneKey, lookUpMembers(rediskey.SortedSet, scoreOrNull), "key member ..."},
	{"zpopmax", -2, writes, oneKey, zpop(back), "key [count]"},
	{"zpopmin", -2, writes, oneKey, zpop(front), "key [count]"},
	{"zrandmember", -2, reads, oneKey, randomMembers(rediskey.SortedSet, "withscores", namesAndScores), "key [count [WITHSCORES]]"},
	{"zrange", -4, reads, oneKey, zrange(rangeQuery{open: true}), "key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]"},
	{"zrangebylex", -4, reads, oneKey, zrange(rangeQuery{by: byName}), "key min max [LIMIT offset count]"},
	{"zrangebyscore", -4, reads, oneKey, zrange(rangeQuery{by: byScore}), "key min max [WITHSCORES] [LIMIT offset count]"},
	{"zrangestore", -5, writes, twoKeys, zrangestore, "destination source start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count]"},
	{"zrank", 3, reads, oneKey, zrank(front), "key member"},
	{"zrem", -3, writes, oneKey, removeMembers("zrem", rediskey.SortedSet), "key member ..."},
	{"zremrangebylex", 4, writes, oneKey, removeRange("zremrangebylex", byName), "key min max"},
	{"zremrangebyrank", 4, writes, oneKey, removeRange("zremrangebyrank", byRank), "key start stop"},
	{"zremrangebyscore", 4, writes, oneKey, removeRange("zremrangebyscore", byScore), "key min max"},
	{"zrevrange", -4, reads, oneKey, zrange(rangeQuery{from: back}), "key start stop [WITHSCORES]"},
	{"zrevrangebylex", -4, reads, oneKey, zrange(rangeQuery{by: byName, from: back}), "key max min [LIMIT offset count]"},
	{"zrevrangebyscore", -4, reads, oneKey, zrange(rangeQuery{by: byScore, from: back}), "key max min [WITHSCORES] [LIMIT offset count]"},
	{"zrevrank", 3, reads, oneKey, zrank(back), "key member"},
	{"zscan", -3, reads, oneKey, scanMembers(rediskey.SortedSet, namesAndScoreTexts), "key cursor [MATCH pattern] [COUNT count]"},
	{"zscore", 3, reads, oneKey, zscore, "key member"},
	{"zunion", -3, reads, countedAt1, combineSorted("zunion", union), "numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]"},
	{"zunionstore", -4, writes, storedKeys, storeSorted("zunionstore", union), "destination numkeys key ... [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX]"},
}

var streamRows = []row{
	{"xack", -4, writes, oneKey, xack, "key group id ..."},
	{"xadd", -5, writes, oneKey, xadd, "key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|ms-*|id field value ..."},
	{"xautoclaim", -6, writes, oneKey, xautoclaim, "key group consumer ms start [COUNT count] [JUSTID]"},
	{"xclaim", -6, writes, oneKey, xclaim, "key group consumer ms id ... [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]"},
	{"xdel", -3, writes, oneKey, xdel, "key id ..."},
	withSubcommands("xgroup", writes, subcommands{
		{"create", -5, xgroupCreate, "key group id [MKSTREAM] [ENTRIESREAD count]"},
		{"setid", -5, xgroupSetID, "key group id [ENTRIESREAD count]"},
		{"destroy", 4, xgroupDestroy, "key group"},
		{"createconsumer", 5, xgroupCreateConsumer, "key group consumer"},
		{"delconsumer", 5, xgroupDelConsumer, "key group consumer"},
	}),
	withSubcommands("xinfo", reads, subcommands{
		{"stream", -3, xinfoStream, "key [FULL [COUNT count]]"},
		{"groups", 3, xinfoGroups, "key"},
		{"consumers", 4, xinfoConsumers, "key group"},
	}),
	{"xlen", 2, reads, oneKey, xlen, "key"},
	{"xpending", -3, reads, oneKey, xpending, "key group [[IDLE ms] start end count [consumer]]"},
	{"xrange", -4, reads, oneKey, xrange(front), "key start end [COUNT count]"},
	{"xread", -4, blocks, streamKeys, xread, "[COUNT count] [BLOCK ms] STREAMS key ... id ..."},
	{"xreadgroup", -7, writes | blocks, streamKeys, xread, "GROUP group consumer [COUNT count] [BLOCK ms] [NOACK] STREAMS key ... id ..."},
	{"xrevrange", -4, reads, oneKey, xrange(back), "key end start [COUNT count]"},
	{"xsetid", -3, writes, oneKey, xsetid, "key id [ENTRIESADDED count] [MAXDELETEDID id]"},
	{"xtrim", -4, writes, oneKey, xtrim, "key MAXLEN|MINID [=|~] threshold [LIMIT count]"},
}

var genericRows = []row{
	{"copy", -3, writes, twoKeys, copyKey, "source destination [REPLACE]"},
	{"del", -2, writes, allKeys, del, "key ..."},
	{"exists", -2, reads, allKeys, exists, "key ..."},
	{"expire", -3, writes, oneKey, expire("expire", "ex"), "key s [NX|XX|GT|LT]"},
	{"expireat", -3, writes, oneKey, expire("expireat", "exat"), "key s [NX|XX|GT|LT]"},
	{"expiretime", 2, reads, oneKey, readExpiry("exat"), "key"},
	{"keys", 2, reads, noKey, matchKeys, "pattern"},
	{"persist", 2, writes, oneKey, persist, "key"},
	{"pexpire", -3, writes, oneKey, expire("pexpire", "px"), "key ms [NX|XX|GT|LT]"},
	{"pexpireat", -3, writes, oneKey, expire("pexpireat", "pxat"), "key ms [NX|XX|GT|LT]"},
	{"pexpiretime", 2, reads, oneKey, readExpiry("pxat"), "key"},
	{"pttl", 2, reads, oneKey, readExpiry("px"), "key"},
	{"randomkey", 1, reads, noKey, randomkey, ""},
	{"rename", 3, writes, twoKeys, rename, "key newkey"},
	{"renamenx", 3, writes, twoKeys, renamenx, "key newkey"},
	{"scan", -2, reads, noKey, scan, "cursor [MATCH pattern] [COUNT count] [TYPE type]"},
	{"sort", -2, writes, sortedKeys, sortKey(true), "key [BY pattern] [LIMIT offset count] [GET pattern] ... [ASC|DESC] [ALPHA] [STORE destination]"},
	{"sort_ro", -2, reads, oneKey, sortKey(false), "key [BY pattern] [LIMIT offset count] [GET pattern] ... [ASC|DESC] [ALPHA]"},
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
	{"publish", 3, writes, noKey, nil, "channel message"},
	{"pubsub", -2, reads, noKey, nil, "CHANNELS [pattern]|NUMSUB [channel ...]|NUMPAT|SHARDCHANNELS [pattern]|SHARDNUMSUB [channel ...]"},
	{"punsubscribe", -1, noScript, noKey, nil, "[pattern ...]"},
	{"spublish", 3, writes, noKey, nil, "channel message"},
	{"ssubscribe", -2, noScript, noKey, nil, "channel ..."},
	{"subscribe", -2, noScript, noKey, nil, "channel ..."},
	{"sunsubscribe", -1, noScript, noKey, nil, "[channel ...]"},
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
	{"client", -2, noScript, noKey, nil, "ID|INFO|LIST [TYPE type|ID id ...]|GETNAME|SETNAME name|SETINFO LIB-NAME|LIB-VER value"},
	{"command", -1, noScript, noKey, nil, "[COUNT|LIST|INFO [name ...]|DOCS [name ...]|GETKEYS command ...]"},
	{"hello", -1, noScript, noKey, nil, "[2|3 [AUTH user password] [SETNAME name]]"},
	{"info", -1, noScript, noKey, nil, "[section ...]"},
	{"quit", -1, noScript, noKey, nil, ""},
	{"reset", 1, noScript, noKey, nil, ""},
	{"select", 2, noScript, noKey, nil, "database"},
}
