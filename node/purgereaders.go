package node

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// feedGrace lets a feed that is only a moment behind pass the cut of the history, instead of failing.
const feedGrace = 200 * time.Millisecond

// endFeeds fails the change feeds that are still behind the cut of a pass.
func endFeeds(ctx context.Context, pass *fabric.Purge) error {
	err := env.Sleep(ctx, env.RealClock(), feedGrace)
	if err == nil {
		pass.EndFeeds()
	}
	return err
}

// endResults ends the cursors, jobs and exports that have read a scope. It does so once for the same subjects, and always without any.
func endResults(h *hosted, subjects []string) {
	h.node.purges.Add(h.reg.ref(), h.fabric, subjects)
}

// awaitReaders returns when no reader passes on what it has read before a pass. Readers elsewhere are not told, because one that is cut
// off could not be. They ask about anything that they have held for fabric.MaxHold.
func awaitReaders(ctx context.Context, pass *fabric.Purge) error {
	if err := endFeeds(ctx, pass); err != nil {
		return err
	}
	return env.Sleep(ctx, env.RealClock(), fabric.MaxHold)
}
