package node

import (
	"context"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/mesh"
)

// StartOnClockAndDisk starts a location with a given clock and disk.
func StartOnClockAndDisk(ctx context.Context, cfg Config, c env.Clock, fs disk.FS) (*Node, error) {
	e, _ := cfg.Fixture.hardware(cfg)
	e.Clock = c
	return startOn(ctx, cfg, e, fs)
}

// Links returns the location's own table of links, in which a test can cut them.
func (n *Node) Links() *mesh.Links { return n.transport.Links() }

// WriteStalls counts the write stalls of the store, including one that has not ended.
func (n *Node) WriteStalls() float64 { return float64(n.db.Metrics().Stalls) }
