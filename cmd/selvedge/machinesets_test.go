package main

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

func TestSetCommands(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		d := testplanet.NewDev(t, "fra", t.TempDir(), func(c *node.DevConfig) { c.Sets = 2 })
		l := devLocation{d.Locations()[0].URL, testplanet.Key}
		l.command(t, "machine", "drain", "--set", "b").want(t, exitDone, "set b is drained")
		l.command(t, "fabric", "create", "shop").want(t, exitDone)
		l.command(t, "machine", "sets").want(t, exitDone, "up, draining", "/shop", "passive")
		l.command(t, "machine", "list").want(t, exitDone, "SET")
		l.command(t, "machine", "remove", "--set", "b").want(t, exitFailed, "selvedge dev")
		l.command(t, "machine", "add", "--set", "b").want(t, exitDone, "in service")
		l.command(t, "machine", "rebalance", "--dry-run").want(t, exitDone, "/shop", "count")
		l.command(t, "machine", "move", "shop", "--set", "b", "--cancel").want(t, exitDone, "is not moving")
		l.command(t, "machine", "rebalance").want(t, exitDone)
		l.command(t, "machine", "rebalance", "--dry-run").want(t, exitDone, "nothing to move")
		l.command(t, "machine", "move", "shop", "--set", "b").want(t, exitDone, "set b serves shop")
		l.command(t, "machine", "move", "shop", "--set", "b", "--cancel").want(t, exitFailed, "past its handover")
		l.command(t, "machine", "move", "shop", "--cancel").want(t, exitUsage, "--set")
		l.command(t, "machine", "drain", "--set", "b", "--timeout", "1s").want(t, exitUsage, "--timeout")
		l.command(t, "machine", "drain").want(t, exitUsage)
	})
}
