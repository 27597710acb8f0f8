package main

import (
	"context"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/node"
)

func TestSetCommands(t *testing.T) {
	t.Parallel()
	places, err := node.ParsePlaces("fra")
	if err != nil {
		t.Fatal(err)
	}
	d, err := node.StartDev(t.Context(), node.DevConfig{Places: places, Sets: 2, Port: testport.Take(t, 2), APIKey: testKey, Data: t.TempDir(),
		Limits: node.DefaultConfig().Limits})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = d.Close(context.Background()) }()
	l := devLocation{d.Locations()[0].URL, testKey}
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
}
