package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func blocked(p *testplanet.Planet, location, command string) *redistest.Client {
	p.Helper()
	c := logIn(p, location, rootKey)
	c.Block(command)
	return c
}

func TestWaitersAreServedInTheOrderOfRedis(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c := logIn(p, "fra", rootKey)

		// The pop that follows each push shares no request with it, but is already at the server.
		first := blocked(p, "fra", "BLPOP k 0")
		c.Expect("RPUSH k 1; BLPOP j k 0.01", "1; nil")
		receive(t, first, "[k 1]")
		first.Block("BLPOP k 0")
		c.Expect("RPUSH k 2; PING; LPOP k", "1; PONG; nil")
		receive(t, first, "[k 2]")

		first.Block("BLPOP k 0")
		second := blocked(p, "fra", "BLPOP j k 0")
		c.Expect("MULTI; RPUSH k 3 4; RPUSH j 5; EXEC; LPOP j", "OK; QUEUED; QUEUED; [2 1]; 5")
		receive(t, first, "[k 3]")
		receive(t, second, "[k 4]")

		first.Block("BLPOP j k 0")
		second.Block("BZPOPMIN k 0")
		c.Expect("SET j text; ZADD k 1 m", "OK; 1")
		receive(t, second, "[k m 1]")
		c.Expect("BLPOP j 0; RPUSH k 6", "-WRONGTYPE; 1")
		receive(t, first, "[k 6]")
	})
}

// The replies are those of redis-server.
func TestPipelinesDoNotOvertakeWaiters(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c, waiter := logIn(p, "fra", rootKey), logIn(p, "fra", rootKey)
		for _, step := range []struct{ blocks, commands, replies, gets string }{
			{"BLPOP k 0", "INCR n; RPUSH k 1; LPOP k; INCR n", "1; 1; nil; 2", "[k 1]"},
			{"BLPOP j k 0", "RPUSH k 1 2; LLEN k; LMPOP 2 j k LEFT", "2; 1; [k [2]]", "[k 1]"},
			{"BZPOPMIN k 0", "ZADD k 1 a 2 b; ZPOPMIN k", "2; [b 2]", "[k a 1]"},
			{"BLPOP k 0", "RPUSH j 1; LMOVE j k LEFT LEFT; DEL k", "1; 1; 0", "[k 1]"},
			{"BLPOP k 0", "MULTI; RPUSH k 1; LPOP k; EXEC; RPUSH k 2", "OK; QUEUED; QUEUED; [1 1]; 1", "[k 2]"},
			{"BLPOP k 0", "EVAL redis.call('rpush','k',1)return(redis.call('lpop','k')) 0; RPUSH k 2", "1; 1", "[k 2]"},
		} {
			waiter.Block(step.blocks)
			c.Expect(step.commands, step.replies)
			receive(t, waiter, step.gets)
		}
	})
}

func TestPopsDoNotOvertakeWaitersInASharedCommit(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		pusher, popper, waiter := logIn(p, "fra", rootKey), logIn(p, "fra", rootKey), logIn(p, "fra", rootKey)
		for _, step := range []struct{ commands, replies string }{
			{"LPOP k", "nil"},
			{"LMPOP 2 j k LEFT", "nil"},
			{"BLPOP j k 0.01", "nil"},
			{"MULTI; INCR n; RPUSH k 2; LPOP k; EXEC", "OK; QUEUED; QUEUED; QUEUED; [1 1 2]"},
			{"EVAL return{redis.call('incr','n'),redis.call('lpop','k')} 0", "[2 nil]"},
		} {
			waiter.Block("BLPOP k 0")
			go func() { // it holds up the writes of the collection, so the next two share a commit
				_, _ = p.Fabric("fra", "_system").Keys().Write(t.Context(), "redis0", fabric.KeyWrite{Run: func(*fabric.KeyTx) error {
					p.Pass(300 * time.Millisecond)
					return nil
				}})
			}()
			p.Pass(100 * time.Millisecond)
			pusher.Send("RPUSH k 1")
			p.Pass(100 * time.Millisecond)
			popper.Expect(step.commands, step.replies)
			receive(t, pusher, "1")
			receive(t, waiter, "[k 1]")
		}
	})
}

func TestWatchOfAnExpiredKeyOutlastsItsDeletion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c := logIn(p, "fra", rootKey)
		c.Expect("SET k 1 PX 1; BLPOP j 0.01; WATCH k", "OK; nil; OK")
		logIn(p, "fra", rootKey).Expect("FLUSHDB", "OK")
		c.Expect("MULTI; SET k 2; EXEC", "OK; QUEUED; [OK]")
	})
}

func TestStrongPopsWaitThroughAPartition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /collection {"name":"redis0","strong":true}`)
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		for _, partition := range []func(a, b string) func(){p.Network.Drop, p.Cut} {
			fra.Expect("DEL q; RPUSH q 1 2 3", fra.Do("EXISTS q")+"; 3")
			p.Settle("_system")
			heal := partition("fra", "lon")
			gone := blocked(p, "lon", "BLPOP q 0")
			lon.Send("BLPOP q 1.5")
			p.Pass(100 * time.Millisecond)
			patient := blocked(p, "lon", "BLMOVE q done LEFT LEFT 0")
			p.Must(gone.Close())
			p.Pass(2 * time.Second)
			heal()
			receive(t, lon, "nil")
			receive(t, patient, "1")
			fra.Await("LRANGE q 0 -1", "[2 3]")
			fra.Expect("RPUSH q 4", "3")
		}
		defer p.Delay("fra", "lon", 100*time.Millisecond)()
		lon.Expect("BLPOP none q 0.001", "[q 2]") // a short timeout does not hide an element
	})
}

func TestFirstWritesAtTwoLocationsTakeOneLock(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `PUT /database/edition {"edition":2}`)
		p.Settle("_system")
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		undo := p.Delay("fra", "lon", 100*time.Millisecond)
		fra.Send("SET lock fra NX")
		lon.Send("SET lock lon NX")
		if got := fra.Receive() + " " + lon.Receive(); got != "OK nil" && got != "nil OK" {
			t.Errorf("the locations answer %s", got)
		}
		undo()

		heal := p.Cut("fra", "lon")
		for database, order := range [][]*redistest.Client{{fra, lon}, {lon, fra}} {
			var granted int
			for _, c := range order {
				c.Expect(fmt.Sprint("SELECT ", database+1), "OK")
				if reply := c.Do("SET lock held NX"); reply == "OK" {
					granted++
				} else if !strings.HasPrefix(reply, "-TRYAGAIN") {
					t.Errorf("got %s", reply)
				}
			}
			if granted != 1 {
				t.Errorf("%d locations have granted the lock", granted)
			}
		}
		heal()
		p.Settle("_system")
		lon.Await("SET lock again NX; GET lock", "nil; held")

		p.Call("fra", "_system", "DELETE /collection/redis2")
		fra.Expect("SET lock anew NX", "OK")
	})
}
