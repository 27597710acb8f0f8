package testplanet

import (
	"context"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/node"
)

// StartAlone starts a planet of one location in real time, on loopback and with its store in memory. It is for benchmarks, fuzz
// targets and tests whose time must pass while they compute. The location has a fixture of its own, which configure may change.
func StartAlone(tb testing.TB, name string, configure func(*node.Config)) *node.Node {
	tb.Helper()
	c := node.DefaultConfig()
	c.Location.Name, c.Data, c.RootKey, c.Fixture = name, tb.TempDir(), Key, shared.Fork()
	c.HTTP.Listen, c.Mesh = "127.0.0.1:0", node.MeshConfig{Listen: "127.0.0.1:0", Key: "a-key-for-all-of-them", Create: true}
	c.Limits.Memtable = 4 << 20
	c.Fixture.Hardware = func(node.Config) (env.Env, disk.FS) { return env.Real(), disk.Memory() }
	configure(&c)
	n, err := node.Start(tb.Context(), c)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := n.Close(context.Background()); err != nil {
			tb.Error(err)
		}
	})
	return n
}
