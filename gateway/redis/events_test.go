package redis_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/redistest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

const setFlags, getFlags = "CONFIG SET notify-keyspace-events ", "CONFIG GET notify-keyspace-events"

func listenToAll(p *testplanet.Planet, location, credential string) *redistest.Client {
	c := logIn(p, location, credential)
	c.Expect("PSUBSCRIBE *", "[psubscribe * 1]")
	return c
}

// expectEvents reads events of the form "DATABASE NAME KEY" from a subscriber of all channels.
func expectEvents(t *testing.T, c *redistest.Client, events ...string) {
	t.Helper()
	for _, event := range events {
		database, rest, _ := strings.Cut(event, " ")
		receive(t, c, "[pmessage * __keyevent@"+database+"__:"+rest+"]")
	}
}

// expectNoEvent checks that a publication is the next message of each subscriber.
func expectNoEvent(t *testing.T, publisher *redistest.Client, subscribers ...*redistest.Client) {
	t.Helper()
	publisher.Do("PUBLISH end now")
	for _, c := range subscribers {
		receive(t, c, "[pmessage * end now]")
	}
}

func TestSettingOfEvents(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		root := logIn(p, "fra", rootKey)
		app := logIn(p, "fra", keyWith(p, "app", `{"collections":{"redis0":["admin","read","write"]}}`))
		app.Expect(getFlags+";"+setFlags+"Egx", "[notify-keyspace-events ]; -NOPERM")
		root.Expect(setFlags+"Em;"+setFlags+"En;"+setFlags+"E?", "-ERR; -ERR; -ERR")
		root.Expect("MULTI;"+setFlags+"Egx; EXEC;"+setFlags+"Egx", "OK; -ERR Command not allowed; -EXECABORT; OK")
		app.Expect(setFlags+"xgE;"+setFlags+"EA;"+getFlags, "OK; -NOPERM; [notify-keyspace-events gxE]")
		logIn(p, "lon", rootKey).Await(getFlags, "[notify-keyspace-events gxE]")

		p.Restart("lon")
		lon, listener := logIn(p, "lon", rootKey), listenToAll(p, "lon", rootKey)
		lon.Expect("SET a 1; DEL a", "OK; 1")
		expectEvents(t, listener, "0 del a")
		write(t, root, setFlags+`""`+"\r\n")
		receive(t, root, "OK")
		lon.Await(getFlags, "[notify-keyspace-events ]")
		lon.Expect("SET a 1; DEL a", "OK; 1")
		expectNoEvent(t, lon, listener)
	})
}

func TestEventsAreRefusedBesideTheLastRelease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Redis.Listen = p.Network.Address() }
		p.Define("fra")
		p.Define("lon")
		p.SetLevel("", feature.Oldest)
		p.Start("fra")
		p.Start("lon")
		p.AwaitContact()
		logIn(p, "fra", rootKey).Expect(setFlags+"EA;"+getFlags, "-ERR upgrade-needed; [notify-keyspace-events ]")
	})
}

func TestEventsFollowTheirCommits(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /collection {"name":"redis1","strong":true}`)
		p.Call("fra", "_system", `POST /collection {"name":"redis2","isLocal":true}`)
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		fra.Expect(setFlags+"EA", "OK")
		lon.Await(getFlags, "[notify-keyspace-events AE]")
		here, there := listenToAll(p, "fra", rootKey), listenToAll(p, "lon", rootKey)
		for i := range 20 {
			fra.Expect(fmt.Sprint("SET a ", i), "OK")
			expectEvents(t, there, "0 set a")
			lon.Expect("GET a", fmt.Sprint(i))
			expectEvents(t, here, "0 set a")
		}

		// These run several times: the first for a home, the second for a count of subscribers.
		fra.Expect("SELECT 1; SET lock fra", "OK; OK")
		expectEvents(t, here, "1 set lock")
		expectEvents(t, there, "1 set lock")
		lon.Expect("SELECT 1; SET lock lon NX; DEL lock", "OK; nil; 1")
		lon.Expect("MULTI; INCR n; PUBSUB NUMSUB a; EXEC", "OK; QUEUED; QUEUED; [1 [a 0]]")
		expectEvents(t, here, "1 del lock", "1 incrby n")
		expectEvents(t, there, "1 del lock", "1 incrby n")

		lon.Block("BLPOP queue 0")
		fra.Expect("RPUSH queue job", "1")
		receive(t, lon, "[queue job]")
		expectEvents(t, here, "1 rpush queue", "1 lpop queue", "1 del queue")
		for range 3 { // those of two locations have no order
			receive(t, there, "[pmessage * __keyevent@1__:")
		}

		fra.Expect("SELECT 2; SET local 1", "OK; OK")
		expectEvents(t, here, "2 set local")
		writer := logIn(p, "fra", keyWith(p, "writer", `{"collections":{"redis0":["read","write"]}}`))
		writer.Expect("MULTI; SET a 1; FLUSHDB; EXEC", "OK; QUEUED; QUEUED; -NOPERM")
		expectNoEvent(t, fra, here, there)
	})
}

func TestEventsReachAllMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Configure = func(c *node.Config) { c.Redis.Listen = p.Network.Address() }
		p.Define("fra/a1")
		p.Define("fra/a2")
		p.Start("fra")
		p.MakeOwner("fra/a1")
		follower, listener := logIn(p, "fra/a2", rootKey), listenToAll(p, "fra/a2", rootKey)
		follower.Expect(setFlags+"E$x;"+getFlags+"; SET a 1 PX 50", "OK; [notify-keyspace-events $xE]; OK")
		expectEvents(t, listener, "0 set a", "0 expired a")
	})
}

func TestEventsOfConcurrentWritersAreInOrder(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		c, listener := logIn(p, "fra", rootKey), listenToAll(p, "fra", rootKey)
		c.Expect("SET n 0;"+setFlags+"E$", "OK; OK")
		var writers []*redistest.Client
		for range 32 {
			writers = append(writers, logIn(p, "fra", rootKey))
		}
		for i, w := range writers {
			w.Send(fmt.Sprintf("MULTI; SET k%d 1; INCR n; EXEC", i))
		}
		keys := map[string]int{}
		for i, w := range writers {
			w.Receive()
			w.Receive()
			w.Receive()
			keys[w.Receive()] = i
		}
		for n := range writers {
			expectEvents(t, listener, fmt.Sprint("0 set k", keys[fmt.Sprintf("[OK %d]", n+1)]), "0 incrby n")
		}
	})
}

func TestEachExpiryHasOneEvent(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /collection {"name":"redis1","strong":true}`)
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		fra.Expect(setFlags+"Ex; SADD s 1", "OK; 1")
		lon.Await("SCARD s", "1")
		here, there := listenToAll(p, "fra", rootKey), listenToAll(p, "lon", rootKey)
		expectAtBoth := func(event string) {
			t.Helper()
			expectEvents(t, here, event)
			expectEvents(t, there, event)
		}
		lon.Expect("PEXPIRE s 50", "1")
		expectAtBoth("0 expired s")
		lon.Expect("SELECT 1; SET lock 1 PX 50; SELECT 0", "OK; OK; OK")
		expectAtBoth("1 expired lock")

		// Each location starts the key anew before it learns that the other has.
		fra.Expect("SET n 1 PX 500; WAIT 1 0", "OK; 1")
		lon.Await("GET n", "1")
		undo := p.Delay("fra", "lon", 300*time.Millisecond)
		lon.Await("GET n", "nil")
		fra.Expect("INCR n", "1")
		lon.Expect("INCR n", "1")
		expectAtBoth("0 expired n")
		undo()
		fra.Await("GET n", "2")
		lon.Await("GET n", "2")

		fra.Expect("SET a 1 PX 500; WAIT 1 0", "OK; 1")
		heal := p.Cut("fra", "lon")
		fra.Await("GET a", "nil")
		p.Pass(2 * time.Second)
		expectNoEvent(t, fra, here)
		heal()
		expectAtBoth("0 expired a")
		expectNoEvent(t, fra, here, there)
	})
}

func TestEventsNeedTheRightToListKeys(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /tenant {"name":"acme","passwd":"haystack1"}`)
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		const reader = `{"collections":{"redis0":["read"],"redis1":["read"]}`
		root, key := logIn(p, "fra", rootKey), keyWith(p, "reader", reader+"}")
		allowed := listenToAll(p, "fra", key)
		var refused []*redistest.Client
		for i, role := range []string{`{"collections":{"redis0":["read"],"redis1":["write"]}`, reader + `,"rows":{"redis1":"d.owner == @user"}`,
			reader + `,"fields":{"redis1":{"hide":["key"]}}`, reader + `,"operations":{"deny":["exportCollection"]}`} {
			refused = append(refused, listenToAll(p, "fra", keyWith(p, fmt.Sprint("role", i), role+"}")))
		}
		acme, shop := listenToAll(p, "fra", "acme/root haystack1"), listenToAll(p, "fra", "shop:apikey "+rootKey)
		root.Expect(setFlags+"EA; SELECT 1; SET secret 1", "OK; OK; OK")
		expectEvents(t, allowed, "1 set secret")
		expectNoEvent(t, root, append(refused, allowed)...)
		expectNoEvent(t, logIn(p, "fra", "acme/root haystack1"), acme)
		expectNoEvent(t, logIn(p, "fra", "shop:apikey "+rootKey), shop)
		logIn(p, "fra", "shop:apikey "+rootKey).Expect(getFlags, "[notify-keyspace-events ]")

		logIn(p, "fra", rootKey).Expect("SUBSCRIBE __keyspace@1__:secret", "[subscribe __keyspace@1__:secret 1]")
		logIn(p, "fra", key).Expect("PUBSUB CHANNELS", "[__keyspace@1__:secret]")
		p.Call("fra", "_system", `PUT /role/reader {"collections":{"redis0":["read"]}}`)
		root.Expect("DEL secret; SELECT 0; SET open 1", "1; OK; OK")
		expectEvents(t, allowed, "0 set open")
		logIn(p, "fra", key).Expect("PUBSUB CHANNELS", "[]")
	})
}
