package settest

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestQueueRunsOnceAcrossSetsAndMoves(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra/a1", "fra/b1")
		p.Call("fra/a1", "_system", `POST /collection {"name": "c", "placement": {"shardBy": "_key", "shards": 2}, "crdt": {"n": {"type": "counter"}}}`)
		shard := "_system." + field(p.Call("fra/a1", "_system", `POST /document/c {"_key": "k", "n": 0}`), "_key").Str()[:5]
		pin := field(p.Call("fra/b1", "_system", `POST /queue/device-1 {}`), "pin").Str()
		entries := ""
		for i, set := range []string{"fra/b", "fra/a"} { // each request repeats the earlier entries
			p.Move(shard, set)
			entries += fmt.Sprintf(`,{"seq": %d, "writes": [{"op": "insert", "collection": "c", "document": {"_key": "k", "n": 1}, "options": {"overwriteMode": "increment"}}]}`, i+1)
			for _, machine := range []string{"fra/a1", "fra/b1"} {
				p.Eventually(func() error {
					reply, err := p.Try(machine, "_system", fmt.Sprintf(`POST /queue/device-1 {"pin": %q, "entries": [%s]}`, pin, entries[1:]))
					if err == nil && field(reply, "results").Len() <= i {
						err = fmt.Errorf("outcomes are missing from %s", reply)
					}
					return err
				})
			}
		}
		if got := p.Query("fra/b1", "_system", "FOR d IN c RETURN d.n"); got != "[2]" {
			t.Errorf("two increments have given %s", got)
		}
	})
}
