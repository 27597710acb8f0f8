package testplanet

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// Dev is the planet of selvedge dev. It is for tests of what only that has, such as emulated links, and for benchmarks, because it also
// runs in real time.
type Dev struct {
	*node.Dev
	tb    testing.TB
	close func() error
}

// TryDev starts the locations of a list such as fra,syd in a folder, and stops them when the test ends. The empty list means those
// that the folder remembers.
func TryDev(tb testing.TB, locations, folder string, changes ...func(*node.DevConfig)) (*Dev, error) {
	places, err := node.DevPlaces(locations, folder)
	if err != nil {
		return nil, err
	}
	c := node.DevConfig{Places: places, Data: folder, APIKey: Key, Fixture: Fixture(tb), Limits: node.DefaultConfig().Limits,
		Logger: slog.New(slog.NewTextHandler(tb.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))}
	for _, change := range changes {
		change(&c)
	}
	if c.Port == 0 {
		c.Port = testnet.Ports(tb, len(places)*max(c.Sets, 1)*max(c.Machines, 1))
	}
	started, err := node.StartDev(Ctx(tb), c)
	if err != nil {
		return nil, err
	}
	d := &Dev{started, tb, sync.OnceValue(func() error { return started.Close(context.Background()) })}
	tb.Cleanup(d.Stop)
	return d, nil
}

// NewDev is TryDev, and fails the test on an error.
func NewDev(tb testing.TB, locations, folder string, changes ...func(*node.DevConfig)) *Dev {
	tb.Helper()
	d, err := TryDev(tb, locations, folder, changes...)
	if err != nil {
		tb.Fatal(err)
	}
	return d
}

// Stop stops all locations.
func (d *Dev) Stop() {
	d.tb.Helper()
	if err := d.close(); err != nil {
		d.tb.Error(err)
	}
}

// Fabric is as that of a Planet.
func (d *Dev) Fabric(location, name string) *fabric.Fabric {
	d.tb.Helper()
	return awaitFabric(d.tb, d.Node, location, name)
}
