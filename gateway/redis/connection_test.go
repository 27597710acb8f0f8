package redis_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func write(t *testing.T, c *redistest.Client, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

func TestCommandsOfAConnection(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c := dial(p, "fra")
		c.Expect("PING; GET a; HELLO 3; COMMAND; CONFIG GET save; nothing", "-NOAUTH; -NOAUTH; -NOAUTH; -NOAUTH; -NOAUTH; -ERR unknown command")
		c.Expect("AUTH wrong; AUTH root wrong; HELLO 4; AUTH root secret; PING", "-WRONGPASS; -WRONGPASS; -NOPROTO; OK; PONG")
		c.Expect("AUTH wrong; SET a 0; SELECT 15; GET a; SET a 15; SELECT 16; GET a", "-WRONGPASS; OK; OK; nil; OK; -ERR DB index; 15")
		c.Expect("CLIENT GETNAME; CLIENT SETNAME me; CLIENT GETNAME; CLIENT TRACKING on", "nil; OK; me; -ERR")
		c.Expect("CONFIG GET append*; CONFIG SET save x", "[appendfsync always appendonly yes]; -ERR")
		if info := c.Do("INFO"); !strings.Contains(info, "redis_version:7.0.") || !strings.Contains(info, "\r\nloading:0\r\n") {
			t.Errorf("INFO: %s", info)
		}
		c.Expect("RESET; GET a", "RESET; -NOAUTH")
		if hello := c.Do("HELLO 3 AUTH default " + rootKey + " SETNAME you"); !strings.Contains(hello, "proto 3") {
			t.Errorf("HELLO: %s", hello)
		}
		c.Expect("GET a; CLIENT GETNAME; QUIT; PING", "0; you; OK; EOF")
	})
}

func TestInputIsBounded(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		large := strings.Repeat("v", 20_000)
		c := dial(p, "fra")
		write(t, c, "*2\r\n$4\r\nAUTH\r\n$20000\r\n")
		receive(t, c, "-ERR Protocol error")
		receive(t, c, "EOF")
		c = dial(p, "fra")
		c.Expect("AUTH "+rootKey+"; SET a "+large+"; STRLEN a", "OK; OK; 20000")
		c.Expect("WATCH"+strings.Repeat(" "+large, 20)+"; MULTI; SET a 1; EXEC", "-ERR resource-limit; OK; QUEUED; nil")
		c.Expect("SET b "+strings.Repeat(large, 25)+"; MGET"+strings.Repeat(" b", 300)+"; STRLEN b", "OK; -ERR resource-limit; 500000")
		c.Expect("RPUSH l"+strings.Repeat(" 1", 600)+"; SORT_RO l BY *"+strings.Repeat(large, 25), "600; -ERR the patterns of SORT")
		write(t, c, "SET a \"x y\"\r\nGET a\n*1\r\n?")
		for _, want := range []string{"OK", "x y", "-ERR Protocol error", "EOF"} {
			receive(t, c, want)
		}
	})
}

// The replies are larger than the buffers of the sockets, and the client reads none before it has sent everything.
func TestLongPipeline(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		c, text := logIn(withRedis(t, "fra"), "fra", rootKey), strings.Repeat("v", 10_000)
		for range 2000 {
			c.Send("ECHO " + text)
		}
		for range 2000 {
			receive(t, c, text)
		}
	})
}

// The pauses make each command arrive alone, as if its client waited for the reply.
func TestLongPipelineOfSingleCommands(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const count = 500 // more than the buffers of both directions hold
		p := withRedis(t, "fra")
		c, text := logIn(p, "fra", rootKey), strings.Repeat("v", 10_000)
		for i := range count {
			c.Send(fmt.Sprint("ECHO ", i, text))
			p.Pass(5 * time.Millisecond)
		}
		for i := range count {
			receive(t, c, fmt.Sprint(i, text))
		}
	})
}

func TestOpenLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		port := testnet.Ports(t, 1)
		url := testplanet.NewDev(t, "fra", t.TempDir(), func(c *node.DevConfig) { c.RootPassword, c.RedisPort = new(string), port }).Node("fra").URL()
		redis := fmt.Sprint("127.0.0.1:", port)
		redistest.Dial(t, redis).Expect("SET a 1; RESET; GET a", "OK; RESET; 1")
		page := redistest.Dial(t, redis)
		write(t, page, "POST / HTTP/1.1\r\nHost: localhost\r\n\r\nDEL a\r\n")
		receive(t, page, "EOF")
		redistest.Dial(t, strings.TrimPrefix(url, "http://")).Expect("GET a", "1")
		for request, want := range map[string]int{"GET /redis/redis0/DEL/a": 403, "GET /redis/redis0/GET/a": 200, "DELETE /redis/redis0/DEL/a": 405} {
			if status, body := sendREST(t, url, "", request); status != want {
				t.Errorf("%s: %d %s", request, status, body)
			}
		}
	})
}

func TestTransactions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c, other := logIn(p, "fra", rootKey), logIn(p, "fra", rootKey)
		c.Expect("EXEC; DISCARD; MULTI; MULTI; WATCH a; EXEC", "-ERR EXEC; -ERR DISCARD; OK; -ERR MULTI; -ERR WATCH; []")
		c.Expect("WATCH a; MULTI; GET a; EXEC", "OK; OK; QUEUED; [nil]") // the database does not exist yet
		c.Expect("WATCH a; MULTI; INCR a; PING; BLPOP none 0; EXEC", "OK; OK; QUEUED; QUEUED; QUEUED; [1 PONG nil]")
		c.Expect("MULTI; INCR a; GET; EXEC; MULTI; INCR a; SELECT 1; EXEC; MULTI; INCR a; DISCARD; GET a",
			"OK; QUEUED; -ERR; -EXECABORT; OK; QUEUED; -ERR; -EXECABORT; OK; QUEUED; OK; 1")
		for _, queued := range []string{"SET b 1", "GET b", "PING"} {
			c.Expect("WATCH a; WATCH b", "OK; OK")
			other.Expect("SET a 1", "OK")
			c.Expect("MULTI; "+queued+"; EXEC; EXISTS b", "OK; QUEUED; nil; 0")
		}
		c.Expect("WATCH a; SET a 2; UNWATCH; MULTI; GET a; EXEC", "OK; OK; OK; OK; QUEUED; [2]")
		c.Expect("WATCH a; AUTH "+rootKey+"; MULTI; GET a; EXEC", "OK; OK; OK; QUEUED; nil")

		for c.Do("SET brief 1 PX 200; WATCH brief; EXISTS brief") != "OK; OK; 1" {
			c.Expect("UNWATCH", "OK")
		}
		other.Await("EXISTS brief", "0")
		c.Expect("MULTI; SET b 1; EXEC", "OK; QUEUED; nil")
	})
}

func TestBlockingPops(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		producer := logIn(p, "fra", rootKey)
		producer.Expect("BLPOP q 0.01; BLMOVE q r LEFT LEFT 0.01; BLPOP q -1; RPUSH q 0; BLPOP q 0", "nil; nil; -ERR; 1; [q 0]")
		var consumers []*redistest.Client
		for range 4 {
			c := logIn(p, "fra", rootKey)
			c.Block("BLPOP other q 0")
			consumers = append(consumers, c)
		}
		p.Must(consumers[1].Conn.(interface{ CloseWrite() error }).CloseWrite())
		receive(t, consumers[1], "-UNBLOCKED")
		consumers[0].Send("ECHO next")
		producer.Expect("RPUSH q 1 2 3 4", "4")
		for i, c := range []*redistest.Client{consumers[0], consumers[2], consumers[3]} {
			receive(t, c, fmt.Sprintf("[q %d]", i+1))
		}
		receive(t, consumers[0], "next")
		producer.Expect("LRANGE q 0 -1", "[4]")

		revoked := logIn(p, "fra", keyWith(p, "consumer", `{"collections":{"redis0":["read","write"]}}`))
		revoked.Block("BZPOPMIN scores 0")
		p.Call("fra", "_system", "DELETE /key/consumer")
		receive(t, revoked, "-NOAUTH")
	})
}

func TestGoRedis(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, ctx := withRedis(t, "fra"), context.Background()
		for _, protocol := range []int{2, 3} {
			c := goredis.NewClient(&goredis.Options{Addr: address(p, "fra"), Dialer: testnet.Dial, Password: rootKey, DB: protocol, Protocol: protocol,
				ClientName: "test", ReadTimeout: time.Minute})
			defer c.Close()
			_, err := c.Pipelined(ctx, func(pipe goredis.Pipeliner) error {
				pipe.Set(ctx, "n", 1, time.Hour)
				pipe.HSet(ctx, "h", "a", "b")
				pipe.ZAdd(ctx, "z", goredis.Z{Score: 1.5, Member: "m"})
				return pipe.RPush(ctx, "l", "x").Err()
			})
			p.Must(err)
			double := func(interfere bool) error {
				return c.Watch(ctx, func(tx *goredis.Tx) error {
					n, _ := tx.Get(ctx, "n").Int()
					if interfere {
						c.Incr(ctx, "n")
					}
					_, err := tx.TxPipelined(ctx, func(pipe goredis.Pipeliner) error { return pipe.Set(ctx, "n", 2*n, 0).Err() })
					return err
				}, "n")
			}
			if err := double(true); !errors.Is(err, goredis.TxFailedErr) {
				t.Errorf("a changed key: %v", err)
			}
			p.Must(double(false))
			got := fmt.Sprintln(c.Get(ctx, "n").Val(), c.HGetAll(ctx, "h").Val(), c.ZRangeWithScores(ctx, "z", 0, -1).Val(), c.BLPop(ctx, 0, "l").Val(), c.Get(ctx, "l").Err())
			if want := "4 map[a:b] [{1.5 m}] [l x] redis: nil\n"; got != want {
				t.Errorf("RESP%d: got %s, want %s", protocol, got, want)
			}
		}
	})
}
