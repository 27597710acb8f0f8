package redis_test

import (
	"context"
	"net"
	"testing"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/redis"
)

func TestTwoLocations(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		fra.Expect("SET a 1; WAIT 1 0; WAIT 2 20", "OK; 1; 1")
		lon.Await("GET a", "1")

		lon.Expect("WATCH a", "OK")
		fra.Expect("SET a 2", "OK")
		lon.Await("GET a", "2")
		lon.Expect("MULTI; SET a 3; EXEC", "OK; QUEUED; nil")

		lon.Block("BRPOP q 0")
		fra.Expect("LPUSH q job", "1")
		receive(t, lon, "[q job]")

		heal := p.Cut("fra", "lon")
		fra.Expect("SELECT 1; INCR n; SADD s fra; WAIT 1 20", "OK; 1; 1; 0") // both create the database
		lon.Expect("SELECT 1; INCR n; SADD s lon", "OK; 1; 1")
		heal()
		fra.Await("GET n; SCARD s", "2; 2")
		lon.Await("GET n; SCARD s", "2; 2")
	})
}

func TestChainedCommandsKeepTheirSession(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, sessions := testplanet.New(t), map[string]*dispatch.Session{}
		p.Configure = func(c *node.Config) {
			c.Protocols = append(c.Protocols, func(d *dispatch.Dispatcher) listen.Protocol {
				sessions[c.Location.Name] = d.NewSession("")
				return listen.Protocol{Name: "none", Detect: func(byte) bool { return false }, ServeConn: func(context.Context, net.Conn) {}}
			})
		}
		p.Add("fra")
		p.Add("lon")
		p.Settle("_system")
		run := func(s *dispatch.Session, args ...string) ([]redis.Reply, error) {
			s.Authorization, s.Deadline, s.Chained = "apikey "+rootKey, "2s", true
			return dispatch.Run(t.Context(), s, command.Redis{Collection: "redis0", Commands: [][]string{args}, Write: args[0] == "SET"})
		}
		fra, lon := sessions["fra"], sessions["lon"]
		heal := p.Cut("fra", "lon")
		for _, args := range [][]string{{"SET", "a", "1"}, {"SET", "a", "2"}, {"GET", "b"}} {
			if _, err := run(fra, args...); err != nil || fra.Session != "" {
				t.Fatalf("%v: the token is %q, %v", args, fra.Session, err)
			}
		}
		fra.RenewToken()
		lon.Session = fra.Session
		if replies, err := run(lon, "GET", "a"); err == nil {
			t.Errorf("a location that lacks the writes answers %v", replies)
		}
		heal()
		p.Settle("_system")
		if replies, err := run(lon, "GET", "a"); err != nil || replies[0].Text != "2" {
			t.Errorf("got %v, %v", replies, err)
		}
	})
}

func TestConnectionOutlivesItsFabric(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra")
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		c := logIn(p, "fra", "shop:apikey "+rootKey)
		c.Expect("SET a 1", "OK")
		p.Call("fra", "_system", "DELETE /database/shop")
		p.Call("fra", "_system", `POST /database {"name":"shop"}`)
		c.Expect("GET a", "nil")
		c.Expect("INCR a", "1")
	})
}

func TestStrongDatabase(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /collection {"name":"redis0","strong":true}`)
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		fra.Expect("SET ready 1", "OK")
		lon.Await("GET ready", "1")
		lon.Expect("SET lock lon NX", "OK")
		fra.Expect("GET lock", "lon")
		fra.Expect("SET lock fra NX", "nil")
		heal := p.Cut("fra", "lon")
		fra.Expect("SET lock fra XX", "-TRYAGAIN")
		fra.Expect("GET lock", "-TRYAGAIN")
		lon.Expect("DEL lock", "1")
		heal()
		lon.Await("SET lock lon NX", "OK")

		p.Call("fra", "_system", "DELETE /collection/redis0")
		fra.Expect("GET lock; SET lock fra NX", "nil; -ERR")
		p.Call("fra", "_system", `POST /collection {"name":"redis0"}`)
		p.Call("fra", "_system", "DELETE /collection/redis0")
		fra.Expect("SET lock fra NX", "OK")
	})
}
