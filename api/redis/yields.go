package redis

import (
	"errors"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
)

// Redis serves blocked clients right after the command, EXEC or script that has pushed. Here a push can share its transaction with later
// commands of its pipeline, and of other clients. So a command that finds elements which waiters have yet to take does not run: its batch
// stops, and goes on when they are served. Further pushes do run, or each job for an idle worker would take two commits of its own.

// maxYields bounds how often one batch yields, because the pushes of other clients can get ahead of it each time.
const maxYields = 16

var errWaitersFirst = errors.New("blocked clients must be served first")

// yield is what a batch knows of the waiters on its keys.
type yield struct {
	// owed has the awaited keys that the current command, EXEC or script has used, and whether they had elements before that.
	owed  map[string]bool
	isDue bool   // the last attempt has stopped
	key   string // at which it has stopped
	count int
}

// yieldToWaiters lets blocked clients take what earlier writes have given them, before a batch sees their keys.
func (x *execution) yieldToWaiters() {
	keys := x.call.Fabric.Keys()
	if !keys.IsServing() || x.pop != nil && !x.pop.isFirst {
		return
	}
	if await := keys.Serving(x.Collection, x.keys()); await != nil {
		x.call.Work().Wait(x.ctx, func() { await(x.ctx) })
	}
}

// writeAfterWaiters runs a batch that may write, and repeats it while it stops without a reply.
func (x *execution) writeAfterWaiters() error {
	for ; ; x.yield.count++ {
		err := x.writeOrRefuse()
		if stopped := errors.Is(err, errWaitersFirst) || err == nil && x.yield.isDue && len(x.replies) == 0; !stopped {
			return err
		}
		x.call.Work().Wait(x.ctx, func() { x.call.Fabric.Keys().AwaitServed(x.ctx, x.Collection, x.yield.key) })
	}
}

// overtakesWaiters reports whether a command must not run yet. Blocking pops need no check, because they queue behind the waiters.
func (x *execution) overtakesWaiters(cmd *redis.Command, args []string) bool {
	keys, y := x.call.Fabric.Keys(), &x.yield
	if !x.Write || !keys.HasWaiters() || x.pop != nil || y.count == maxYields {
		return false
	}
	tx, stored := x.keyspace.Keyspace.(*fabric.KeyTx)
	if !stored {
		return false
	}
	for _, key := range cmd.Keys(args) {
		owes, awaited := y.owed[key]
		if !awaited {
			if awaited, owes = keys.OwesWaiters(tx, key); !awaited {
				continue
			}
			if y.owed == nil {
				y.owed = map[string]bool{}
			}
			y.owed[key] = owes
		}
		if owes && !cmd.Pushes() {
			y.isDue, y.key = true, key
			return true
		}
	}
	return false
}

// stopBefore ends an attempt at a command that has yielded. The commands before it commit, unless they are atomic with it.
func (x *execution) stopBefore(command int) {
	if x.replies = x.replies[:command]; command > 0 && !x.Pipelined {
		x.keyspace.fail(errWaitersFirst)
	}
}
