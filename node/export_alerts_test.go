package node

import (
	"context"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
)

// StartOnClockAndDisk starts a location with a given clock and disk.
func StartOnClockAndDisk(ctx context.Context, cfg Config, c env.Clock, fs disk.FS) (*Node, error) {
	e := env.Real()
	e.Clock = c
	return startOn(ctx, cfg, e, fs)
}
