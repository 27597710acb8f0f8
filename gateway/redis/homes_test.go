package redis_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestRefusedWriteMovesNoHome(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `POST /collection {"name":"redis0","strong":true}`)
		holder, other := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		holder.Expect("SET ready 1; SET free 1; SET watched fra", "OK; OK; OK")
		other.Await("GET ready", "1")
		p.Settle("_system")

		// A transaction with a watch acquires the home, and sends it back.
		other.Expect("WATCH watched; MULTI; SET watched lon NX; EXEC", "OK; OK; QUEUED; [nil]")
		p.Settle("_system")

		// With the delay, lon's copy is stale at each attempt, and the cut would overtake a home on its way back.
		p.Delay("fra", "lon", 100*time.Millisecond)
		holder.Expect("DEL free", "1")
		other.Expect("SET free lon NX", "OK")
		holder.Expect("SET lock fra NX", "OK")
		other.Expect("SET lock lon NX", "nil")
		p.Cut("fra", "lon")
		holder.Expect("DEL lock", "1")
		holder.Expect("DEL watched", "1")
		other.Expect("DEL free", "1")
		other.Expect("SET lock lon NX", "-TRYAGAIN")
	})
}
