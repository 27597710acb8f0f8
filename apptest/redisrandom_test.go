package apptest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// redisTemplates has the arguments of each data command. [ ] is optional, { } repeats, and | chooses a word; a comma in a word is a
// space, and a word in lower case is drawn by redisDice.word. Lines with several names share a template.
const redisTemplates = `
append getset setnx: str value
decr incr get getdel strlen: str
decrby incrby: str int
getex: str [ EX,ttl|PX,ttl|EXAT,at|PXAT,atms|PERSIST ]
getrange substr: str index index
incrbyfloat: str float
mget: { str }
mset msetnx: { str value }
psetex setex: str ttl value
set: str value [ NX|XX ] [ GET ] [ EX,ttl|PX,ttl|EXAT,at|PXAT,atms|KEEPTTL ]
setrange: str offset value
bitcount: str [ index index [ BYTE|BIT ] ]
bitfield: str { OVERFLOW,WRAP|OVERFLOW,SAT|OVERFLOW,FAIL|GET,width,place|SET,width,place,operand|INCRBY,width,place,operand }
bitfield: str OVERFLOW WRAP|SAT|FAIL { SET|INCRBY width place operand }
bitfield_ro: str [ { GET width place } ] [ OVERFLOW,SAT|SET,width,place,operand ]
bitop: AND|OR|XOR|NOT str { str }
bitpos: str 0|1 [ index [ index [ BYTE|BIT ] ] ]
getbit: str offset
setbit: str offset 0|1
hdel hmget: hash { member }
hexists hget hstrlen: hash member
hgetall hkeys hlen hvals: hash
hincrby: hash member int
hincrbyfloat: hash member float
hmset hset: hash { member value }
hrandfield: hash [ index [ WITHVALUES ] ]
hscan: hash 0 [ MATCH pattern ] [ COUNT count ]
hsetnx: hash member value
blmove: list list LEFT|RIGHT LEFT|RIGHT 0
blmpop: 0 1,list|2,list,list LEFT|RIGHT [ COUNT count ]
blpop brpop: { list } 0
brpoplpush: list list 0
lindex: list index
linsert: list BEFORE|AFTER member member
llen: list
lmove: list list LEFT|RIGHT LEFT|RIGHT
lmpop: 1,list|2,list,list LEFT|RIGHT [ COUNT count ]
lpop rpop: list [ count ]
lpos: list member [ RANK 1|2|-1|-2|index ] [ COUNT count ] [ MAXLEN count ]
lpush rpush lpushx rpushx: list { member }
rpush: digits { 0|1|1|2|10|-7|1.5|1e1 }
lrange ltrim: list index index
lrem lset: list index member
rpoplpush: list list
sadd smismember srem: set { member }
scard smembers: set
sdiff sinter sunion: { set }
sdiffstore sinterstore sunionstore: set { set }
sintercard: 1,set|2,set,set|3,set,set,set [ LIMIT count ]
sismember: set member
smove: set set member
spop: set [ count ]
srandmember: set [ index ]
sscan: set 0 [ MATCH pattern ] [ COUNT count ]
bzmpop: 0 1,zset|2,zset,zset MIN|MAX [ COUNT count ]
bzpopmax bzpopmin: { zset } 0
zadd: zset [ NX|XX|GT|LT|XX,GT|CH|LT,CH ] { score member }
zadd: zset [ NX|XX|GT|LT ] INCR score member
zadd: names { 0 member }
zcard: zset
zcount zremrangebyscore: zset bound bound
zdiff: 1,zset|2,zset,zset|3,zset,set,names [ WITHSCORES ]
zdiffstore: zset 1,zset|2,zset,zset|3,zset,set,names
zincrby: zset score member
zinter zunion: 2 zset zset|set|names [ WEIGHTS score score ] [ AGGREGATE SUM|MIN|MAX ] [ WITHSCORES ]
zinter zunion: 3 zset zset zset|set WITHSCORES
zinterstore zunionstore: zset 2 zset zset|set|names [ WEIGHTS score score ] [ AGGREGATE SUM|MIN|MAX ]
zintercard: 1,zset|2,zset,zset|2,zset,set [ LIMIT count ]
zlexcount zremrangebylex: names lex lex
zmpop: 1,zset|2,zset,zset MIN|MAX [ COUNT count ]
zmscore zrem: zset { member }
zpopmax zpopmin: zset [ count ]
zrandmember: zset [ index [ WITHSCORES ] ]
zrange: zset index index [ REV ] [ WITHSCORES ]
zrange: zset bound bound BYSCORE [ REV ] [ LIMIT count index ] [ WITHSCORES ]
zrange: names lex lex BYLEX [ REV ] [ LIMIT count index ]
zrangebylex zrevrangebylex: names lex lex [ LIMIT count|index index ]
zrangebyscore zrevrangebyscore: zset bound bound [ WITHSCORES ] [ LIMIT count|index index ]
zrangestore: zset zset index,index|bound,bound,BYSCORE [ REV ] [ LIMIT count index ]
zrank zrevrank zscore: zset member
zremrangebyrank: zset index index
zrevrange: zset index index [ WITHSCORES ]
zscan: zset 0 [ MATCH pattern ] [ COUNT count ]
xadd: stream [ NOMKSTREAM ] newid { member value }
xadd: stream newid member value
xadd: stream MAXLEN,count|MAXLEN,=,count|MAXLEN,~,count|MINID,id|MINID,~,id,LIMIT,count newid member value
xlen: stream
xrange: stream -|-|idbound +|+|idbound [ COUNT count ]
xrevrange: stream +|+|idbound -|-|idbound [ COUNT count ]
xdel: stream { id }
xtrim: stream MAXLEN,count|MAXLEN,=,count|MAXLEN,~,count|MINID,id|MINID,=,id|MINID,~,id [ [ LIMIT count ] ]
xsetid: stream id|lastid|lastid|lastid [ ENTRIESADDED count|900 ] [ MAXDELETEDID id ]
xread: [ COUNT count ] [ BLOCK 1 ] STREAMS stream,id|stream,0|stream,$|stream,stream,id,id|stream,stream,$,0
xgroup: CREATE stream group 0|0|$|id [ MKSTREAM ] [ [ ENTRIESREAD count ] ]
xgroup: CREATE stream group 0|$ MKSTREAM
xgroup: SETID stream group 0|$|id|- [ [ ENTRIESREAD count ] ]
xgroup: CREATECONSUMER,stream,group,consumer|DELCONSUMER,stream,group,consumer|DESTROY,stream,group
xreadgroup: GROUP group consumer [ COUNT count ] [ BLOCK 1 ] [ [ NOACK ] ] STREAMS stream,>|stream,>|stream,>|stream,0|stream,id|stream,stream,>,>|stream,stream,0,>
xack: stream group { id }
xpending: stream group [ [ IDLE idle ] -|-|idbound +|+|idbound count [ consumer ] ]
xclaim: stream group consumer idle { id } [ IDLE,2000000000|TIME,1000 ] [ RETRYCOUNT count ] [ FORCE ] [ JUSTID ] [ [ LASTID id ] ]
xautoclaim: stream group consumer idle -|0|idbound [ COUNT count ] [ JUSTID ]
xinfo: STREAM,stream|STREAM,stream,FULL|STREAM,stream,FULL,COUNT,count|GROUPS,stream|CONSUMERS,stream,group
copy: key key [ REPLACE ]
del unlink exists touch: key [ key ]
expire pexpire: key ttl [ NX|XX|GT|LT|XX,GT ]
expireat: key at [ NX|XX|GT|LT ]
pexpireat: key atms [ NX|XX|GT|LT ]
expiretime pexpiretime ttl pttl persist type: key
keys: pattern
rename renamenx: key key
sort sort_ro: list|set|zset|digits|digits [ BY reference ] [ LIMIT count|index index ] [ { GET #|reference } ] [ ASC|DESC ]
sort sort_ro: list|set|zset|digits [ LIMIT count|index index ] [ GET # ] [ ASC|DESC ] ALPHA
sort: list|set|zset|digits [ { GET #|reference } ] [ DESC ] [ ALPHA ] STORE key
scan: 0 [ MATCH pattern ] [ COUNT count ] [ TYPE string|HASH|ZSET|LIST|SET|STREAM ]
dbsize randomkey time:
flushdb: [ SYNC|ASYNC ]
echo: value
ping: [ value ]
`

// redisDice draws random commands.
type redisDice struct {
	*rand.Rand
	names     []string
	templates map[string][][]string
	many      bool // the current command has several hundred members
	idMs      int  // the first part of the newest id of a stream's entry
}

func newRedisDice(seed uint64) *redisDice {
	d := &redisDice{Rand: rand.New(rand.NewPCG(seed, 1)), templates: map[string][][]string{}}
	for line := range strings.Lines(strings.TrimSpace(redisTemplates)) {
		names, template, _ := strings.Cut(line, ":")
		for name := range strings.FieldsSeq(names) {
			d.names = append(d.names, name)
			d.templates[name] = append(d.templates[name], strings.Fields(template))
		}
	}
	// Most commands remove something, so those that add get more turns.
	d.names = append(d.names, slices.Repeat([]string{"set", "hset", "sadd", "rpush", "zadd", "zadd", "xadd", "xadd", "xgroup", "xreadgroup"}, 4)...)
	return d
}

func (d *redisDice) one(words ...string) string { return words[d.IntN(len(words))] }

func (d *redisDice) command() []string { return d.commandNamed(d.one(d.names...)) }

func (d *redisDice) commandNamed(name string) []string {
	d.many = slices.Contains([]string{"hset", "sadd", "rpush", "zadd"}, name) && d.IntN(25) == 0
	templates := d.templates[name]
	args := d.expand([]string{name}, templates[d.IntN(len(templates))])
	if d.IntN(6) == 0 {
		args = d.damage(args)
	}
	if name == "flushdb" && d.IntN(6) > 0 {
		args = append(args, "now")
	}
	d.tame(args)
	return args
}

func (d *redisDice) expand(args, template []string) []string {
	for i := 0; i < len(template); i++ {
		opening := template[i]
		if opening != "[" && opening != "{" {
			for word := range strings.SplitSeq(d.one(strings.Split(opening, "|")...), ",") {
				args = append(args, d.word(word))
			}
			continue
		}
		from := i + 1
		for depth := 1; depth > 0; {
			i++
			depth += strings.Count("[{", template[i]) - strings.Count("]}", template[i])
		}
		times := d.IntN(2)
		if opening == "{" {
			times = 1 + d.IntN(4)
			if d.many {
				times = 200 + d.IntN(400)
			}
		}
		for range times {
			args = d.expand(args, template[from:i])
		}
	}
	return args
}

// damage drops, adds or replaces an argument.
func (d *redisDice) damage(args []string) []string {
	junk := d.one("", " ", "x", "0", "1", "-1", "2", "01", "+1", "-0", "1.5", "1e3", " 1", "1 ", "0x10", "1_0", "inf", "-inf", "nan", "1e400", "1e-400",
		"9223372036854775807", "-9223372036854775808", "9223372036854775808", "4294967296", "(", "[", "(1", "-", "+",
		"NX", "XX", "GT", "COUNT", "LIMIT", "WITHSCORES", "LEFT", "REV", "BYSCORE", "EX", "WEIGHTS", "BIT")
	switch at := 1 + d.IntN(len(args)); {
	case d.IntN(3) == 0: // some commands can fail in no other way
		return args[:1]
	case at == len(args) || d.IntN(5) == 0:
		return slices.Insert(args, at, slices.Repeat([]string{junk}, 1+d.IntN(2))...)
	case d.IntN(3) == 0:
		return slices.Delete(args, at, at+1)
	default:
		args[at] = junk
		return args
	}
}

// tame replaces a time to live that could end during the test, or meet an equal one. It also keeps SORT from leaving a set unsorted.
func (d *redisDice) tame(args []string) {
	for i := 2; i < len(args); i++ {
		if strings.HasPrefix(args[0], "sort") && strings.EqualFold(args[i-1], "by") && !strings.Contains(args[i], "*") {
			args[i] += "*"
		}
		if strings.HasPrefix(args[0], "x") {
			tameStreamTime(args, i)
		}
		relative := i == 2 && slices.Contains([]string{"expire", "pexpire", "setex", "psetex"}, args[0]) ||
			strings.EqualFold(args[i-1], "ex") || strings.EqualFold(args[i-1], "px")
		if n, err := strconv.ParseInt(args[i], 10, 64); relative && err == nil && n > 0 && n < 1<<62 {
			args[i] = strconv.FormatInt(1e8+d.Int64N(1e11), 10)
		}
	}
}

// tameStreamTime keeps a read from waiting long, and an idle time from passing during the test.
func tameStreamTime(args []string, i int) {
	n, err := strconv.ParseInt(args[i], 10, 64)
	switch {
	case err != nil || n < 0:
	case strings.EqualFold(args[i-1], "block"):
		args[i] = "1"
	case n > 0 && n < 1e9 && (i == 4 && strings.HasSuffix(args[0], "claim") || strings.EqualFold(args[i-1], "idle")):
		args[i] = "1000000000"
	}
}

// streamID draws an id near the newest one. A new id mostly lies after it.
func (d *redisDice) streamID(isNew bool) string {
	if d.IntN(150) == 0 {
		return d.one("0", "0-0", "0-*", "0-1", "18446744073709551616", "7-18446744073709551615", "5-", "-5", "1-2-3")
	}
	if !isNew {
		return strconv.Itoa(max(0, d.idMs-d.IntN(1+d.IntN(12)))) + d.one("", "-0", "-0", "-1", "-2")
	}
	d.idMs += d.IntN(3) / 2
	return strconv.Itoa(d.idMs) + d.one("-*", "-*", "-*", "-*", "-*", "", "-2")
}

var redisKinds = []string{"str", "hash", "list", "set", "zset", "names", "stream"}

// key mostly draws a key that is meant for the kind. The keys of "names" are sorted sets with equal scores.
func (d *redisDice) key(kind string) string {
	switch d.IntN(40) {
	case 0:
		return d.one("", "\x00", "\xff\r\n", "absent")
	case 1, 2:
		kind = d.one(redisKinds...)
	}
	return kind + d.one("", "", ":1", ":\xfe\x00é", strings.Repeat("k", 700))
}

func (d *redisDice) member() string {
	if d.many || d.IntN(8) == 0 {
		return "m" + strconv.Itoa(d.IntN(700))
	}
	return d.one("a", "b", "c", "ab", "a\x00", "A", "", "1", "-7", "\xff", "\xc3\x28", "é", "m1", "[", strings.Repeat("m", 900), strings.Repeat("m", 900)+"x")
}

func (d *redisDice) small(below int) string { return strconv.Itoa(d.IntN(below)) }

func (d *redisDice) score() string {
	if d.many || d.IntN(2) == 0 {
		return strconv.Itoa(d.IntN(20) - 5)
	}
	return d.one("0", "-0", "0.1", "-2.5", "1e21", "3.0e-7", "inf", "-inf", "+inf", "9007199254740993", "1.7e308", "5e-324", fmt.Sprint(d.NormFloat64()))
}

func (d *redisDice) word(kind string) string {
	switch kind {
	case "str", "hash", "list", "set", "zset", "names":
		return d.key(kind)
	case "stream": // few keys, so that groups meet entries
		return d.one("stream", "stream", "stream", d.key(kind))
	case "id", "newid":
		return d.streamID(kind == "newid")
	case "lastid":
		return strconv.Itoa(d.idMs) + "-20"
	case "idbound":
		return d.one("", "", "(") + d.streamID(false)
	case "group":
		return d.one("g", "g", "g", "g", "g/", "", "\xff")
	case "consumer":
		return d.one("ana", "ana", "ana/", "bo", "", "\xfe\x00")
	case "idle":
		return d.one("0", "0", "1000000000")
	case "digits": // a list that SORT can read as numbers
		return kind
	case "reference":
		return d.one("str*", "str:*", "str:*", "hash*->a", "hash:*->1", "hash:*->", "list:*", "absent*")
	case "width":
		return d.one("i", "u") + d.one("1", "4", "8", "8", "13", "32", "63", "64", d.small(66))
	case "place":
		return d.one(d.small(10), d.small(200), "#"+d.small(4), "#"+d.small(100))
	case "operand":
		return d.one(d.small(10), "-"+d.small(200), d.small(300), "4294967296", "9223372036854775807", "-4611686018427387904")
	case "key":
		return d.key(d.one(redisKinds...))
	case "member":
		return d.member()
	case "value":
		return d.one(d.member(), d.small(100), d.small(100), d.word("int"), d.word("float"), "\x00\x00", "\xff\xff\xff", strings.Repeat("v\n", d.IntN(2000)))
	case "int":
		return d.one(d.small(10), d.small(1000), "-"+d.small(100), "9223372036854775807", "-9223372036854775800", "9007199254740993")
	case "float":
		return d.one(d.small(10), "0.1", "-0.3", "10.50", "5.0e3", "1e-20", ".5", "123456789.123456789", "1e30", "-1e30")
	case "index":
		return d.one("0", "-1", d.small(4), "-"+d.small(6), d.small(30), strconv.Itoa(d.IntN(800)-400))
	case "count":
		return d.one("1", d.small(4), d.small(4), d.small(12), d.small(300))
	case "offset":
		return d.one(d.small(10), d.small(40), d.small(3000))
	case "score":
		return d.score()
	case "bound":
		return d.one("", "", "(") + d.one(d.score(), d.score(), "-inf", "+inf")
	case "lex":
		return d.one("-", "+", "["+d.member(), "("+d.member())
	case "pattern":
		return d.one("*", "", "s*", "m1?", "*1") + d.one("", "", "*", "?", "[a-m]*", "[^s]*", `\*`, "*[", "[z-a", `[\]1]`, "*:*", `\`)
	case "ttl":
		return d.one("1", "1", "1", "1", "0", "-5") // tame replaces the positive ones
	case "at":
		return d.one("1000", "41"+d.small(9)+"0000000", "42"+d.small(9)+"0000000")
	case "atms":
		return d.one("1000", "41"+d.small(9)+"0000000499", "42"+d.small(9)+"0000000500")
	}
	return d.one(kind, strings.ToLower(kind))
}
