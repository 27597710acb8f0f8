package replicated

import (
	"context"
	"fmt"
	"math"

	"github.com/hashicorp/raft"

	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Purge truncates this machine's log before index, which its store must have applied. It then removes deleted data from the
// files of the log's store, and from the given ranges of the replicated store (see pebble.Purge). A machine that still lacks
// the truncated entries will need a full copy of the store.
func (r *Replica) Purge(ctx context.Context, index uint64, ranges ...pebble.Range) error {
	log := r.cfg.Log
	if log.snapshot.Load().Meta.Index < index {
		if err := r.await(ctx, func() raft.Future { return r.raft.Snapshot() }); err != nil {
			return err
		}
	}
	if at := log.snapshot.Load().Meta.Index; at < index {
		return fmt.Errorf("this machine has applied the shared log up to entry %d of %d", at, index)
	}
	if err := (guardedLog{log, r}).write(func() error { return log.truncateBefore(index) }); err != nil {
		return err
	}
	entries := pebble.Purge{Store: log.db, Ranges: []pebble.Range{{Lower: entryKey(0), Upper: entryKey(math.MaxUint64)}}}
	if err := entries.Run(ctx); err != nil {
		return err
	}
	return pebble.Purge{Store: r.cfg.Store, Ranges: ranges}.Run(ctx)
}
