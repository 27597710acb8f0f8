package settest

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// incrementer adds to a plain field through several machines. It repeats each request with its idempotency key until it succeeds.
type incrementer struct {
	count   atomic.Int64
	stopped atomic.Bool
	writers sync.WaitGroup
}

func increment(p *testplanet.Planet, fabric, collection, key string, machines ...string) *incrementer {
	in := new(incrementer)
	request := fmt.Sprintf(`POST /cursor {"query": "FOR d IN %s FILTER d._key == '%s' UPDATE d WITH {n: d.n + 1} IN %[1]s"}`, collection, key)
	for _, machine := range machines {
		in.writers.Go(func() {
			for i := 0; !in.stopped.Load() && !p.Failed(); i++ {
				p.Eventually(func() error {
					_, err := p.Try(machine, fabric, request, fmt.Sprintf("Idempotency-Key: %s-%s-%d", collection, machine, i))
					return err
				})
				in.count.Add(1)
			}
		})
	}
	p.Cleanup(func() { in.Stop() })
	return in
}

func (in *incrementer) Stop() string {
	in.stopped.Store(true)
	in.writers.Wait()
	return fmt.Sprintf("[%d]", in.count.Load())
}

func TestIncrementsCountExactlyThroughMovesAndCrashes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		machines := []string{"fra/a1", "fra/b1", "fra/c1"}
		p := testplanet.New(t, machines...)
		p.Call("fra/c1", "_system", `POST /database {"name": "shop"}`)
		p.Call("fra/a1", "shop", `POST /collection {"name": "global"}`)
		p.Call("fra/b1", "shop", `POST /collection {"name": "sharded", "placement": {"shardBy": "_key", "shards": 3}}`)
		p.Call("fra/c1", "shop", `POST /document/global {"_key": "k", "n": 0}`)
		stored := field(p.Call("fra/c1", "shop", `POST /document/sharded {"_key": "k", "n": 0}`), "_key").Str()
		global, sharded := increment(p, "shop", "global", "k", machines...), increment(p, "shop", "sharded", stored, machines...)

		next := map[string]string{"a": "fra/b", "b": "fra/c", "c": "fra/a"}
		for _, crashAt := range []string{"", "copying", "closed", "handed-over", "applied", "serving"} {
			for _, scope := range []string{"shop", "shop." + stored[:5]} {
				var crashed atomic.Bool
				hook := func(_, step string) bool { return step == crashAt && !crashed.Swap(true) }
				p.MoveHook.Store(&hook)
				p.Move(scope, next[p.SetOf("fra", scope)])
				if crashed.Load() != (crashAt != "") {
					t.Fatalf("%s has moved without the step %s", scope, crashAt)
				}
			}
		}
		for collection, want := range map[string]string{"global": global.Stop(), "sharded": sharded.Stop()} {
			for _, machine := range machines {
				if got := p.Query(machine, "shop", "FOR d IN "+collection+" RETURN d.n"); got != want || want == "[0]" {
					t.Errorf("%s at %s: %s, want %s", collection, machine, got, want)
				}
			}
		}
	})
}

func TestSetWithoutMajorityFailsOnlyItsScopes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1", "fra/b2", "fra/c1")
		p.Call("fra/b2", "_system", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 3}}`)
		keyOf := map[string]string{}
		for i := range 20 {
			stored := field(p.Call("fra/b2", "_system", fmt.Sprintf(`POST /document/c {"_key": "k%d"}`, i)), "_key").Str()
			keyOf[stored[:5]] = stored
		}
		for shard, set := range map[string]string{"s1of3": "fra/a", "s2of3": "fra/b", "s3of3": "fra/c"} {
			p.Move("_system."+shard, set)
		}
		for _, down := range []struct{ machine, set, shard, other string }{{"fra/b2", "b", "s2of3", "s1of3"}, {"fra/a1", "a", "s1of3", "s2of3"}} {
			p.Stop(down.machine)
			p.Stop("fra/c1") // it must start without the other set
			p.Start("fra/c1")
			var err error
			p.Eventually(func() error { // on a busy host the deadline can end before the request is routed
				_, err = p.Try("fra/c1", "_system", "GET /document/c/"+keyOf[down.shard], "Selvedge-Deadline: 300ms")
				if strings.Contains(fmt.Sprint(err), "set "+down.set) {
					return nil
				}
				return err
			})
			p.WantError(err, " 503 ", "set "+down.set, down.shard)
			p.Call("fra/c1", "_system", "PATCH /document/c/"+keyOf["s3of3"]+` {"n": 1}`)
			p.Call("fra/c1", "_system", "PATCH /document/c/"+keyOf[down.other]+` {"n": 1}`)
			p.Start(down.machine)
			if got := p.Query("fra/b2", "_system", "RETURN LENGTH(c)"); got != "[20]" {
				t.Fatal(got)
			}
		}
	})
}
