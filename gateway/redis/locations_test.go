package redis_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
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
		lon.Expect("SET lock lon XX", "-TRYAGAIN")
		lon.Expect("GET lock", "-TRYAGAIN")
		fra.Expect("DEL lock", "1")
		heal()
		lon.Await("SET lock lon NX", "OK")

		p.Call("fra", "_system", "DELETE /collection/redis0")
		fra.Expect("GET lock; SET lock fra NX", "nil; -ERR")
		p.Call("fra", "_system", `POST /collection {"name":"redis0"}`)
		p.Call("fra", "_system", "DELETE /collection/redis0")
		fra.Expect("SET lock fra NX", "OK")
	})
}
