package apptest

import (
	"strings"
	"testing"
	"time"
)

// redisCorners are scripts for several connections, one in each line. A step is a command of the connection a, unless it begins with
// the name of another. "b< COMMAND" blocks the connection b, and "b>" reads its next reply or message.
const redisCorners = `
b< BLPOP k 0; c< BLPOP k 0; RPUSH k 1; LPOP k; RPUSH k 2 3; LRANGE k 0 -1; b>; c>
b< BLPOP k 0; c< BLPOP j k 0; d< BLPOP k j 0; RPUSH k 1; RPUSH j 2; RPUSH k 3 4; BLPOP j k 0; b>; c>; d>
b< BLPOP j k 0; MULTI; RPUSH k 1; RPUSH j 2; EXEC; b>; LLEN j; LLEN k
b< BLPOP k 0; c< BLPOP j k 0; MULTI; RPUSH k 1 2; RPUSH j 3; EXEC; b>; c>; LLEN j
b< BLPOP k k j k 0; RPUSH j 1; b>; b< BLMPOP 0 2 k j RIGHT COUNT 2; c< BRPOP k 0; RPUSH k 1 2 3 4; LRANGE k 0 -1; b>; c>
b< BLPOP k 0; MULTI; RPUSH k 1; DEL k; SET k text; EXEC; BLPOP k 0; DEL k; RPUSH k 2; b>
b< BLPOP j k 0; SET j text; RPUSH k 1; b>
b< BLPOP k 0; c< BZPOPMIN k 0; ZADD k 1 m 2 n; c>; BZPOPMAX k 0; RPUSH k 1; b>
b< BLPOP k 0; RPUSH j 1; RENAME j k; b>; b< BLPOP k 0; RPUSH j 2 1; SORT j STORE k; LLEN k; b>
b< BLPOP k 0; FLUSHDB; RPUSH k 1; b>
SET j text; b< BRPOPLPUSH k j 0; c< BRPOPLPUSH k l 0; RPUSH k 1; b>; c>; LRANGE l 0 -1
b< BLMOVE k j RIGHT LEFT 0; c< BLMOVE j k RIGHT LEFT 0; RPUSH k 1; b>; c>; LRANGE k 0 -1; EXISTS j
b< BLMOVE k k RIGHT LEFT 0; c< BLPOP k 0; RPUSH k 1 2; LRANGE k 0 -1; b>; c>
b< BRPOPLPUSH k j 0; c WATCH j; c MULTI; c GET x; c EXEC; c WATCH j; RPUSH k 1; b>; c MULTI; c GET x; c EXEC
BLMOVE k j LEFT LEFT 0.001; BZMPOP 0.001 1 k MIN; MULTI; BLMOVE k j LEFT LEFT 0; BLPOP k 0; EXEC
SET k 1; WATCH k; b FLUSHDB; MULTI; SET x 1; EXEC; SET j 1; WATCH k; b FLUSHDB; MULTI; SET x 1; EXEC
SET k 1; WATCH k; b EXPIRE k 1000; MULTI; PING; EXEC; WATCH k; b PERSIST k; MULTI; PING; EXEC; WATCH k; b PERSIST k; MULTI; PING; EXEC
SET k 1; WATCH k; b SET k 1; MULTI; PING; EXEC; WATCH k j; b SETNX k 2; b DEL j; b LPOP j; MULTI; SET x 1; EXEC
WATCH k; b SET k 1; b DEL k; WATCH k; MULTI; SET x 1; EXEC; MULTI; SET x 2; EXEC
WATCH k; b SET k 1; MULTI; DISCARD; MULTI; SET x 1; EXEC; WATCH k; b SET k 2; MULTI; UNWATCH; EXEC
SET k 1 PX 1; BLPOP j 0.01; WATCH k; b FLUSHDB; MULTI; SET x 1; EXEC
RPUSH l b c a; ZADD z 1 b 2 c 3 a; SADD s b c a; SORT l BY no DESC LIMIT 1 5; SORT z BY no LIMIT 0 2; SORT z BY no DESC; SORT s BY no STORE l; LRANGE l 0 -1
RPUSH l a b c; MSET wa y wb x; SORT l BY w* ALPHA GET w* GET #; SORT l BY w* ALPHA DESC STORE k; SORT l BY w*; SORT none STORE k; EXISTS k; COMMAND GETKEYS SORT l STORE j STORE k
b SSUBSCRIBE c; c PSUBSCRIBE *; d SUBSCRIBE c; SPUBLISH c 1; b>; PUBLISH c 2; c>; d>; PUBSUB SHARDNUMSUB c x; PUBSUB SHARDCHANNELS; PUBSUB SHARDCHANNELS x*; b SUBSCRIBE x; b SSUBSCRIBE y; b UNSUBSCRIBE; b SUNSUBSCRIBE y; b SUNSUBSCRIBE; b SUNSUBSCRIBE; b GET k; c PUNSUBSCRIBE; d UNSUBSCRIBE
XADD k 1 a 1; b< XREAD BLOCK 0 STREAMS j k $ $; c< XREAD COUNT 1 BLOCK 0 STREAMS k 1; MULTI; XADD k 2 a 2; XADD k 3 a 3; EXEC; b>; c>
b< XREAD BLOCK 0 STREAMS k 5; XADD k 4 a 1; XDEL k 4; DEL k; XADD k 6 a 2; b>; XREAD BLOCK 1 STREAMS k $; MULTI; XREAD BLOCK 0 STREAMS k $; EXEC
XGROUP CREATE k g $ MKSTREAM; XGROUP CREATE k h $; b< XREADGROUP GROUP g b BLOCK 0 STREAMS k >; c< XREADGROUP GROUP h c BLOCK 0 NOACK STREAMS k >; XADD k 1 a 1; b>; c>; XINFO GROUPS k
XADD k 1 a 1; XGROUP CREATE k g $; b< XREADGROUP GROUP g b BLOCK 0 STREAMS k >; XADD k 2 a 2; b>; XDEL k 2; XREADGROUP GROUP g b BLOCK 0 STREAMS k 0; XPENDING k g
XADD k 99999999999999-18446744073709551615 a 1; XADD k * a 1; XADD k * a 1; XADD k 18446744073709551615-18446744073709551615 a 1; XADD k * a 1; XREAD STREAMS k $; XRANGE k (18446744073709551615-18446744073709551615 +
XADD k 1 a 1; EVAL return(redis.call('xread','streams','k',0)) 0; EVAL redis.setresp(3)return(redis.call('xread','streams','k',0)) 0; EVAL return(redis.pcall('xread','block',0,'streams','k',0)) 0; EVAL return(redis.call('xinfo','groups','k')) 0
COMMAND GETKEYS XREADGROUP GROUP streams c COUNT 1 STREAMS k j > >; COMMAND GETKEYS XGROUP CREATE k g $; MULTI; XGROUP what; EXEC; MULTI; XINFO GROUPS; EXEC
CLIENT LIST TYPE what; CLIENT LIST ID x; CLIENT LIST what; CLIENT LIST TYPE master; INFO keyspace nothing
`

// compareCorners runs redisCorners in a database of both servers, in both protocols.
func compareCorners(t *testing.T, ourPort, theirPort int, database string) {
	for _, protocol := range []string{"2", "3"} {
		var servers [2]map[byte]*respConn
		for i, port := range []int{ourPort, theirPort} {
			servers[i] = map[byte]*respConn{}
			for _, name := range []byte("abcd") {
				c := dialRESP(t, port)
				c.do("auth", apiKey)
				c.do("hello", protocol)
				c.do("select", database)
				servers[i][name] = c
			}
		}
		for script := range strings.Lines(strings.TrimSpace(redisCorners)) {
			for step := range strings.SplitSeq("FLUSHDB;"+script, ";") {
				if ours, theirs := runStep(servers[0], step), runStep(servers[1], step); ours != theirs {
					t.Fatalf("RESP%s: %s\nat %s\nlocation:     %s\nredis-server: %s", protocol, script, step, ours, theirs)
				}
			}
		}
	}
}

func runStep(connections map[byte]*respConn, step string) string {
	words := strings.Fields(step)
	c := connections[words[0][0]]
	switch {
	case c == nil:
		return connections['a'].do(words...).String()
	case words[0][1:] == "":
		return c.do(words[1:]...).String()
	case words[0][1:] == "<": // both servers hold back the reply to the PING until the command waits
		_, _ = c.Write([]byte("PING\r\n" + strings.Join(words[1:], " ") + "\r\n"))
	}
	_ = c.SetDeadline(time.Now().Add(patience))
	return c.read().String()
}
