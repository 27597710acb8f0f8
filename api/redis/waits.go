package redis

import (
	"context"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/redis"
)

// A connection waits in short requests. So its rights are checked again, and no move or shutdown waits for long. Only the connection
// tries a pop, so one that has closed pops nothing. Its waiter keeps its place in between.

const (
	// maxWaitMs is below the age at which api.Request.Recheck refuses a caller whose rights have changed in any way.
	maxWaitMs = 900
	// waiterTTL is how long the waiter of a connection whose machine has failed can delay those behind it.
	waiterTTL = 5 * time.Second
)

// Pop is one try of a blocking command.
type Pop struct {
	Collection string
	Command    []string
	Waiter     string // the id of its place among the waiting connections; empty at first
}

// PopResult has a waiter if the try has found nothing. The reply is then that of a timeout.
type PopResult struct {
	Reply  redis.Reply
	Waiter string
}

type waiter struct {
	*fabric.KeyWaiter
	fabric *fabric.Fabric
	ready  bool // it stays set until the next try, in case a reply is lost
}

func (w *waiter) observed() *fabric.Fabric { return w.fabric }

// TryPop runs a blocking command without waiting.
func TryPop(ctx context.Context, s *api.Service, c *api.Call, p Pop) (PopResult, error) {
	cmd, _ := redis.Check(p.Command)
	if cmd == nil || !cmd.Blocking {
		return PopResult{}, api.Fail(api.BadParameter, "the command is no blocking pop")
	}
	keys, _, failure := cmd.Wait(p.Command)
	if failure.Failed() {
		return PopResult{Reply: failure}, nil
	}
	if err := countKeys(new(int), keys); err != nil {
		return PopResult{}, err
	}
	batch := Batch{Collection: p.Collection, Commands: [][]string{p.Command}, Write: true}
	held, w := take[*waiter](ctx, s, c, p.Waiter)
	if held == nil {
		var err error
		w = &waiter{KeyWaiter: c.Fabric.Keys().NewWaiter(p.Collection, keys, int64(s.Monotonic())), fabric: c.Fabric}
		if held, err = s.Connections.Hold(ownerOf(c), w, waiterTTL); err != nil {
			w.Close()
			return PopResult{}, errTooManyLeases()
		}
		// A caller without the rights gets its refusal from the try.
		if w.IsBehind() && (&execution{call: c, Batch: batch}).authorize() == nil {
			held.Return()
			return PopResult{Reply: redis.Reply{Kind: redis.KindNullArray}, Waiter: held.ID}, nil
		}
	}
	replies, err := Run(ctx, s, c, batch)
	if err != nil {
		held.Drop()
		return PopResult{}, err
	}
	if kind := replies[0].Kind; kind != redis.KindNull && kind != redis.KindNullArray {
		held.Drop()
		return PopResult{Reply: replies[0]}, nil
	}
	if w.Block(); w.ready {
		w.ready = false
		w.Pass()
	}
	held.Return()
	return PopResult{Reply: redis.Reply{Kind: redis.KindNullArray}, Waiter: held.ID}, nil
}

func waitContext(ctx context.Context, timeoutMs int64) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Duration(min(timeoutMs, maxWaitMs))*time.Millisecond)
}

// AwaitPush reports whether a waiter should try again.
func AwaitPush(ctx context.Context, s *api.Service, c *api.Call, id string, timeoutMs int64) bool {
	held, w := take[*waiter](ctx, s, c, id)
	if held == nil {
		return true
	}
	defer held.Return()
	if w.ready {
		return true
	}
	ctx, cancel := waitContext(ctx, timeoutMs)
	defer cancel()
	select {
	case <-w.Ready():
		w.ready = true
	case <-ctx.Done():
	}
	return w.ready
}

// AwaitCopies waits until a number of other locations store all writes of this one, and returns how many of those do.
func AwaitCopies(ctx context.Context, s *api.Service, c *api.Call, collection string, others, timeoutMs int64) (reached int64) {
	ctx, cancel := waitContext(ctx, timeoutMs)
	defer cancel()
	self, members := c.Fabric.Membership()
	possible := int64(len(members.Counted()) - 1)
	if coll, ok := c.Fabric.Collection(collection); ok && coll.Local {
		possible = 0
	}
	written := clock.VectorOf(clock.Row{Origin: self, Time: c.Fabric.Seen().At(self)})
	for ; reached < others; reached++ {
		if reached >= possible || s.AwaitCopies(ctx, c.Tenant, c.FabricName, c.Fabric, written, int(reached)+2) != nil {
			<-ctx.Done() // the connection asks again at once
			break
		}
	}
	return reached
}
