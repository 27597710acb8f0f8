package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

const (
	// scrubInterval is the time between two checks of all SSTables. The first check runs at startup.
	scrubInterval = 24 * time.Hour

	damageReason = "a file of the store is damaged, and requests that need it fail: " + datafolder.DamageAdvice
)

// damageWatch finds and reports damage in the store of a location.
type damageWatch struct{ node *Node }

// report logs a damaged file, and publishes an event (n.note). Every tenant can read events, so the details go only to the log.
func (w damageWatch) report(damage pebble.Damage) {
	n := w.node
	n.log.Error(damageReason, "file", damage.File, "error", damage.Err.Error()) // the error itself would print its stack
	n.note(api.EventError, "corruption", "", "file %s of the store is damaged: %s", damage.File, datafolder.DamageAdvice)
}

// reportDiscarded reports what opening the store has dropped.
func (w damageWatch) reportDiscarded() {
	n := w.node
	for _, tail := range n.db.Discarded() {
		if tail.Records > 0 {
			n.log.Error("the store has discarded records that may have been acknowledged: check the disk", "tail", tail.String())
			n.note(api.EventError, "corruption", "", "the store has discarded %s; they may have been acknowledged: check the disk", tail)
			continue
		}
		n.log.Warn("the store has discarded an incomplete record, which is normal after a crash", "tail", tail.String())
		n.note(api.EventWarn, "disk", "", "the store has discarded %s: an incomplete record, which is normal after a crash", tail)
	}
}

// scrub finds damage in data that no request reads.
func scrub(ctx context.Context, db *pebble.DB, clock env.Clock, log *slog.Logger) {
	for {
		if err := db.Scrub(ctx); err != nil && ctx.Err() == nil {
			log.Warn("the check of the store's tables ended early", "error", err)
		}
		if env.Sleep(ctx, clock, scrubInterval) != nil {
			return
		}
	}
}

// adviseOnDamage adds the next action to an error about a damaged data folder.
func adviseOnDamage(err error, data string) error {
	switch {
	case errors.Is(err, pebble.ErrLogDamaged):
		return fmt.Errorf("%w; starting would lose acknowledged writes: %s, or accept the loss with `selvedge restore %s --data NEW --discard-damaged-log`", err, datafolder.DamageAdvice, data)
	case errors.Is(err, kv.ErrCorrupt):
		return fmt.Errorf("%w; %s", err, datafolder.DamageAdvice)
	}
	return err
}

// Verification is the result of Verify. Tail is the unreadable end of a file, which opening the store discards.
type (
	Verification = pebble.Report
	Tail         = pebble.Tail
)
