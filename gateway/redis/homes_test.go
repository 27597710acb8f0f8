package redis_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
)

func TestCommandsWaitThroughAShortPartitionInEdition2(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		p.Call("fra", "_system", `PUT /database/edition {"edition":2}`)
		p.Settle("_system")
		fra, writer, reader, gone := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey), logIn(p, "lon", rootKey), logIn(p, "lon", rootKey)
		fra.Expect("MSET n 0 text a", "OK")
		p.Settle("_system")

		heal := p.Cut("fra", "lon")
		writer.Send("INCR n; INCR n")
		reader.Send("GET text")
		gone.Send("INCRBY n 100")
		p.Pass(5 * time.Second)
		_ = gone.Close()
		p.Pass(5 * time.Second)
		heal()
		receive(t, writer, "1")
		receive(t, writer, "2")
		receive(t, reader, "a")
		p.Pass(time.Minute)
		fra.Expect("INCR n", "3")
		p.Settle("_system")

		// The first try has ended the watch, so a repeat must not commit unwatched.
		writer.Expect("WATCH n; MULTI; INCR n", "OK; OK; QUEUED")
		heal = p.Cut("fra", "lon")
		writer.Expect("EXEC", "nil")
		heal()
		p.Settle("_system")
		fra.Expect("GET n", "3")

		// After one wait in vain, the next command does not wait for the end of the partition.
		heal = p.Cut("fra", "lon")
		writer.Expect("INCR n", "-TRYAGAIN")
		writer.Send("INCR n")
		p.Pass(10 * time.Second)
		heal()
		receive(t, writer, "-TRYAGAIN")
	})
}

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

func TestReadOfANewDatabaseWaitsForItsCreationInEdition2(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := withRedis(t, "fra", "lon")
		fra, lon := logIn(p, "fra", rootKey), logIn(p, "lon", rootKey)
		heal := p.Cut("fra", "lon")
		lon.Expect("GET a", "nil") // edition 1 asks no other location
		heal()
		p.Call("fra", "_system", `PUT /database/edition {"edition":2}`)
		p.Settle("_system")

		undo := p.Delay("fra", "lon", 100*time.Millisecond)
		lon.Expect("GET a", "nil")
		fra.Expect("SET a 1", "OK")
		lon.Expect("GET a", "1")
		p.Call("lon", "_system", `POST /collection {"name":"redis1","strong":true}`)
		lon.Expect("SELECT 1; SET a 2", "OK; OK")
		fra.Expect("SELECT 1; GET a", "OK; 2")
		undo()

		heal = p.Cut("fra", "lon")
		fra.Expect("SELECT 2; GET a; SET a 3", "OK; nil; OK")
		lon.Expect("SELECT 2; PUBLISH channel text; GET a", "OK; 0; -TRYAGAIN")
		p.Call("lon", "_system", `POST /collection {"name":"redis3","strong":true}`)
		lon.Expect("SELECT 3; SET a 4; SELECT 2", "OK; -TRYAGAIN; OK") // or the next read would be wrong
		fra.Expect("SELECT 3; GET a", "OK; nil")
		heal()
		p.Settle("_system")
		lon.Expect("GET a", "3")
	})
}
