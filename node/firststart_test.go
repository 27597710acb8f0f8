package node_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// A location that joins while the first one is still creating the cluster accepts the root key as soon as it has started.
func TestJoinDuringTheFirstStart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 0, "fra", "syd")
		const syncLatency = 100 * time.Millisecond // so that the join arrives between two commits of the start; no result depends on it
		slow := disk.NewFault(disk.Real())
		slow.Plan(func(_ int64, op disk.Op) error {
			if op.Kind == "sync" && strings.HasSuffix(op.Path, ".log") {
				return env.Sleep(t.Context(), env.RealClock(), syncLatency)
			}
			return nil
		})
		var first *node.Node
		var starting sync.WaitGroup
		starting.Go(func() {
			var err error
			if first, err = node.StartOnDisk(within(t), s.config("fra"), slow); err != nil {
				t.Error(err)
			}
			slow.Plan(nil)
		})
		defer func() {
			if starting.Wait(); first != nil {
				s.nodes["fra"] = first
			}
		}()
		c, err := client.New(client.Config{URL: s.start("syd").URL(), APIKey: key})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Collections(within(t), false); err != nil {
			t.Errorf("the root key at the location that joined: %v", err)
		}
	})
}
