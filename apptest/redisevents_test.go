package apptest

import (
	"flag"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
	"github.com/selvedge-db/selvedge/redis"
)

var redisEventRounds = flag.Int("redis-event-rounds", 4, "how often TestRedisEventsMatchRedisServer draws each write command")

// redisEventCorners has the cases that chance rarely finds, and the commands whose outcome would differ by chance. Each line begins
// with an empty database.
const redisEventCorners = `
SET k 1 EX 100; SET k 2 KEEPTTL; GETEX k PERSIST; GETEX k PERSIST; GETEX k EX 100; PERSIST k; PERSIST k; GETEX k PXAT 1; SET k 1 PXAT 1; EXISTS k
SETEX k 100 v; PSETEX k 100000 v; GETSET k 1; DECR k; DECRBY k 0; INCR k; INCRBY k 2; INCRBYFLOAT k 1.5; APPEND k 1; SETRANGE k 0 1; GETDEL k
MSETNX k 1 j 2; SETNX l 1; EXPIRE k 100; PEXPIRE k 100000; EXPIREAT k 4000000000; PEXPIREAT k 1; EXPIRE j -1; UNLINK l l; MSET k 1 k 2; DEL k j
SET k 1; RENAME k k; RENAME k j; RENAMENX j k; COPY k j; COPY k j; COPY k j REPLACE; FLUSHDB
SETBIT k 7 0; SETBIT k 7 0; SETBIT k 7 1; BITFIELD k SET u8 0 1; BITFIELD k OVERFLOW FAIL INCRBY u1 99 5; BITFIELD k SET u8 0 2 SET u8 0 1; BITOP NOT j k; BITOP OR j none; BITOP OR j none
HSETNX k f 1; HMSET k f 1; HSET k f 1; HINCRBY k f 0; HINCRBYFLOAT k f 1; HDEL k g; HDEL k f
RPUSH k 1; LMOVE k k LEFT RIGHT; RPOPLPUSH k j; BLMOVE j k LEFT LEFT 1; BRPOPLPUSH k j 1; LTRIM j 0 -1; LPOP j 0; LTRIM j 1 0; LTRIM j 1 0
LPUSH k 1 2 3; LPUSHX k 4; RPUSHX k 5 6 7; LINSERT k BEFORE 1 0; LSET k 0 9; LREM k 0 9; LPOP k; RPOP k; BLPOP k 1; BRPOP k 1; LMPOP 1 k LEFT; BLMPOP 1 1 k RIGHT COUNT 9
SADD k 1 2; SADD k 1; SPOP k 0; SPOP k; SPOP k; SADD k 1 2 3; SPOP k 2; SPOP k 5; SADD k 1 2; SADD j 1; SMOVE k j 1; SMOVE k k 2; SMOVE k j 2; SREM j 1 2
SADD k 1; SUNIONSTORE j k; SINTERSTORE j k; SDIFFSTORE j k; SDIFFSTORE j k k; SORT k STORE j; SORT none STORE j
ZADD k 1 a 2 b; ZADD k 1 a; ZINCRBY k 0 a; ZINCRBY k 1 a; ZADD k GT INCR -1 a; ZUNIONSTORE j 1 k; ZINTERSTORE j 1 k; ZDIFFSTORE j 1 k; ZRANGESTORE j k 0 0; ZRANGESTORE j k 5 6
ZADD k 0 a 0 b 0 c 0 d 0 e 0 f 0 g 0 h 0 i 0 j; ZREM k a; ZREMRANGEBYLEX k - [b; ZREMRANGEBYRANK k 0 0; ZPOPMIN k; ZPOPMAX k; BZPOPMIN k 1; BZPOPMAX k 1; ZMPOP 1 k MIN; BZMPOP 1 1 k MAX; ZREMRANGEBYSCORE k 0 0
XGROUP CREATE k g 0 MKSTREAM; XREADGROUP GROUP g a STREAMS k >; XADD k 1 f v; XADD k 2 f v; XREADGROUP GROUP g a STREAMS k >; XREADGROUP GROUP g b STREAMS k 0; XCLAIM k g c 0 1; XAUTOCLAIM k g d 0 0; XACK k g 1
XADD k 1 f v; XADD k MAXLEN 1 2 f v; XADD k 3 f v; XDEL k 2; XTRIM k MAXLEN ~ 0; XSETID k 9; XGROUP CREATE k g 0; XGROUP SETID k g $; XGROUP CREATECONSUMER k g a; XGROUP DELCONSUMER k g a; XGROUP DELCONSUMER k g a; XGROUP DESTROY k g
MULTI; SET k 1; LPUSH k 1; DEL k; EXEC; MULTI; SET k 1; DISCARD; WATCH k; SET k 1; MULTI; DEL k; EXEC; EVAL redis.call('del','k')redis.call('nothing') 0
CONFIG SET notify-keyspace-events xgE; CONFIG GET notify-keyspace-events; SET k 1 EX 100; DEL k; CONFIG SET notify-keyspace-events $lK; CONFIG GET notify*; SET k 1 EX 100
CONFIG SET notify-keyspace-events A; SET k 1; CONFIG SET notify-keyspace-events KE; SET k 1; CONFIG SET notify-keyspace-events EKdtexzhsl$g; CONFIG GET notify*
`

// eventComparison is a redisComparison with a subscriber at each server.
type eventComparison struct {
	redisComparison
	listeners [2]*respConn
	events    int // compared so far
}

// TestRedisEventsMatchRedisServer runs every write command at a location and at redis-server, and compares their keyspace events in order.
func TestRedisEventsMatchRedisServer(t *testing.T) {
	t.Parallel()
	program, port := testprogram.Path(t, "redis-server"), testport.Take(t, 3)
	server := exec.CommandContext(t.Context(), program, "--bind", "127.0.0.1", "--port", strconv.Itoa(port+2), "--save", "", "--hz", "500", "--dir", t.TempDir())
	must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	start(t, t.TempDir(), nil, "dev", "--locations", "1", "--port", strconv.Itoa(port), "--redis-port", strconv.Itoa(port+1), "--api-key", apiKey).waitReady()

	c := &eventComparison{t: t, seed: *redisSeed, dice: newRedisDice(*redisSeed), ours: dialRESP(t, port+1), theirs: dialRESP(t, port+2),
		counts: map[string][2]int{}, listeners: [2]*respConn{dialRESP(t, port+1), dialRESP(t, port+2)}}
	c.ours.do("auth", apiKey)
	c.listeners[0].do("auth", apiKey)
	for _, listener := range c.listeners {
		listener.do("psubscribe", "*")
	}
	c.both("select", "3")
	c.both("config", "set", "notify-keyspace-events", "KEA")
	for line := range strings.Lines(strings.TrimSpace(redisEventCorners)) {
		c.both("flushdb")
		for command := range strings.SplitSeq(line, ";") {
			if args := strings.Fields(command); args[0] == "SPOP" || args[0] == "EVAL" { // members and the texts of errors differ
				c.ours.do(args...)
				c.theirs.do(args...)
			} else {
				c.both(args...)
			}
		}
		c.compareEvents(line)
	}
	for range *redisEventRounds {
		for _, command := range redis.Commands() {
			if command.Write && command.Handler == redis.Data && !c.differed {
				c.draw(c.dice.command())
				c.draw(c.dice.commandNamed(command.Name))
			}
		}
	}
	if c.events < 300 {
		t.Errorf("only %d events were compared", c.events)
	}
}

// draw runs a random command alone, in a transaction or in a script.
func (c *eventComparison) draw(args []string) {
	command, _ := redis.Check(args)
	if command == nil || !command.Write || isRandomCommand(args[0]) || isApproximateTrim(args) {
		return
	}
	switch way := c.dice.IntN(4); {
	case way > 1 || args[0] == "set" || args[0] == "sort" || isRangeOfNames(args): // single makes up for the peculiarities of Redis
		c.single(args)
	case way == 0 || command.Blocking:
		c.both("multi")
		c.both(args...)
		c.ours.do("exec")
		c.theirs.do("exec")
	default:
		script := append([]string{"eval", "redis.pcall(unpack(ARGV))", "0"}, args...)
		c.both(script...)
	}
	c.compareEvents(args...)
}

// compareEvents reads the events of both servers up to a message that it publishes.
func (c *eventComparison) compareEvents(cause ...string) {
	c.both("publish", "end", "")
	var events [2][]string
	for i, listener := range c.listeners {
		for m := listener.read().leaves(); len(m) != 4 || m[2] != "end"; m = listener.read().leaves() {
			if len(m) != 4 {
				c.t.Fatalf("a subscriber got %q", m)
			}
			events[i] = append(events[i], m[2]+" "+m[3])
		}
	}
	c.events += len(events[1])
	if !slices.Equal(events[0], events[1]) {
		c.t.Errorf("seed %d, %.400q\nlocation:     %.80q\nredis-server: %.80q", c.seed, cause, events[0], events[1])
		c.differed = true
	}
}
