package api

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/value"
)

// bulkWrite is a request that writes many documents (items), which succeed or fail independently. The items of a chunk share commits
// while that is cheaper than single commits. The rest, such as those whose constraints need another location, commit one by one.
type bulkWrite struct {
	service    *Service
	call       *Call
	op         Op
	collection string
	options    *WriteOptions
	items      []Item
	pending    fabric.Chunk      // the items of the current chunk that have no outcome yet
	undecided  map[string]*Error // by key, the errors of items that a retry of the call may still write
}

// maxTriesPerDecidedItem is how many items a shared commit may attempt for each
// item that gets an outcome. Beyond that, single commits are cheaper.
const maxTriesPerDecidedItem = 16

func (b *bulkWrite) run(ctx context.Context, elements []value.Value) {
	size := min(len(elements), fabric.ChunkItems)
	b.pending = fabric.Chunk{Idempotency: b.call.Idempotency, Async: b.options.Sync == SyncFalse, Turn: cpuShareOf(b.call)} // Turn: the call's CPU slot
	for first := 0; first < len(elements); first += size {
		b.call.work.GiveWay(ctx) // let other tenants use the CPU
		// A commit that ran into the deadline may still use the slices of its chunk.
		b.pending.Writes, b.pending.Positions = make([]fabric.Write, 0, size), make([]int, 0, size)
		for i := first; i < min(first+size, len(elements)); i++ {
			if err := b.add(i, elements[i]); err != nil {
				b.items[i].Err = AsError(err)
			}
		}
		lanes := b.commitBatched(ctx)
		b.commitIndividually(ctx, lanes)
	}
}

// add converts an element of the request to a pending write.
func (b *bulkWrite) add(position int, element value.Value) error {
	key, err := itemOf(b.op, b.collection, element)
	if err != nil {
		return err
	}
	if e := b.undecided[key]; e != nil {
		return e // this write must not overtake an earlier, undecided write of its key
	}
	w, err := prepare(b.call.Fabric, b.op.fabric(), b.collection, key, element, b.options)
	if err == nil && w.Key == "" {
		w.Fresh, err = b.call.Fabric.NewKey(b.collection) // generated here, so that the keys sort like the items
	}
	if err == nil {
		b.pending.Writes, b.pending.Positions = append(b.pending.Writes, w), append(b.pending.Positions, position)
	}
	return err
}

// commitBatched writes pending items in shared commits, unless the caller's roles restrict rows or fields (isRestricted). It returns how
// many goroutines (lanes) may commit the rest: 1 if a foreign key within the collection may make their order matter.
func (b *bulkWrite) commitBatched(ctx context.Context) (lanes int) {
	c, lanes := b.call, b.service.limits.Parallel
	if len(b.pending.Writes) == 0 || c.may(b.collection, policy.Write) != nil {
		return lanes
	}
	for batched := len(b.items) > 1 && !c.isRestricted(b.collection); batched; {
		before := len(b.pending.Writes)
		receipt, err := b.submit(ctx, c.Fabric.CommitChunk)
		if code := fabric.CodeOf(err); code == fabric.Timeout || code == fabric.Failed {
			b.failPending(err) // the items may have been committed
			return lanes
		} else if errors.Is(err, fabric.ErrNoDeputy) && (ctx.Err() != nil || b.isStrong()) {
			b.failWithoutDeputy(ctx, err) // no item could succeed alone
			return lanes
		} else if err != nil {
			break // each item gets its own error
		}
		if remaining := len(b.pending.Writes); remaining < before && b.removesAcrossScopes() {
			suspendable.Restart(ctx) // each level of a tree takes a round between the members
			if remaining > 0 {       // a single commit would take such a round too
				c.work.GiveWay(ctx)
				continue
			}
		}
		// Sharing stops once it completes too few items. The rest run in order if they may refer to each other. If that would cost
		// a round trip for each, only an actual reference counts.
		if remaining := len(b.pending.Writes); remaining == 0 || remaining == before || (before-remaining)*maxTriesPerDecidedItem < receipt.Tried {
			if coll, ok := c.Fabric.Collection(b.collection); ok && refersToItself(coll) && (!receipt.Remote || b.pending.DependsOnOrder(c.Fabric, coll)) {
				return 1
			}
			return lanes
		}
		c.work.GiveWay(ctx)
	}
	if c.Idempotency != "" { // an earlier attempt may have shared commits
		if _, err := b.submit(ctx, c.Fabric.ReplayChunk); err != nil {
			b.failPending(err)
		}
	}
	if coll, ok := c.Fabric.Collection(b.collection); ok && refersToItself(coll) && b.pending.DependsOnOrder(c.Fabric, coll) {
		return 1
	}
	return lanes
}

// failWithoutDeputy says that nothing was written, unless an earlier attempt of the request has committed some of the items.
func (b *bulkWrite) failWithoutDeputy(ctx context.Context, err error) {
	if b.call.Idempotency != "" {
		_, unconfirmed := b.submit(ctx, b.call.Fabric.ReplayChunk)
		err = cmp.Or(unconfirmed, err)
	}
	b.failPending(err)
}

func (b *bulkWrite) isStrong() bool {
	coll, ok := b.call.Fabric.Collection(b.collection)
	return ok && coll.Promises.Strong()
}

// removesAcrossScopes reports whether the request removes rows that rows of their collection in other scopes may refer to.
func (b *bulkWrite) removesAcrossScopes() bool {
	if b.op != OpRemove {
		return false
	}
	_, hasCrossings := b.call.Fabric.Collection(fabric.ReferencesCollection)
	coll, ok := b.call.Fabric.Collection(b.collection)
	return hasCrossings && ok && coll.Placement != nil && refersToItself(coll)
}

func refersToItself(coll *fabric.Collection) bool {
	return slices.ContainsFunc(coll.References, func(f *schema.ForeignKey) bool { return f.To.Number == coll.Number })
}

// submit passes the pending items to the fabric once, and keeps pending those that get no outcome.
func (b *bulkWrite) submit(ctx context.Context, do func(context.Context, *fabric.Chunk) (fabric.ChunkReceipt, error)) (fabric.ChunkReceipt, error) {
	c, chunk := b.call, b.pending
	if err := ctx.Err(); err != nil {
		b.failPending(err)
		return fabric.ChunkReceipt{}, nil
	}
	began := c.work.Now()
	receipt, err := do(ctx, &chunk)
	c.work.Exclude(c.work.Now() - began - time.Duration(len(chunk.Writes))*writeCPUEstimate) // do not charge the wait as CPU time
	if err != nil {
		return receipt, err
	}
	c.saw(receipt.Vector) // advances the session token
	b.pending.Writes, b.pending.Positions = chunk.Writes[:0], chunk.Positions[:0]
	for i := range receipt.Outcomes {
		if receipt.Outcomes[i].Decided {
			b.fillItem(ctx, &chunk.Writes[i], &receipt.Outcomes[i], &b.items[chunk.Positions[i]])
		} else {
			b.pending.Writes, b.pending.Positions = append(b.pending.Writes, chunk.Writes[i]), append(b.pending.Positions, chunk.Positions[i])
		}
	}
	return receipt, nil
}

// fillItem fills in an item from the outcome of its write.
func (b *bulkWrite) fillItem(ctx context.Context, w *fabric.Write, outcome *fabric.Outcome, item *Item) {
	c, result, err := b.call, &outcome.Result, b.call.RedactError(outcome.Err)
	if !outcome.Replayed.IsZero() { // an earlier attempt committed the write; Replayed is the timestamp of that commit
		c.recordCommit(&fabric.Receipt{Stamp: outcome.Replayed, Replayed: true})
		if c.isRestricted(b.collection) {
			redactRevisions(ctx, c, b.collection, result)
		}
	}
	if item.Reply, err = b.service.answerWrite(ctx, c, w, b.options, replyOf(b.collection, result), err); err != nil {
		item.Err = AsError(err)
	}
}

func (b *bulkWrite) failPending(err error) {
	e := AsError(b.call.RedactError(err))
	for _, position := range b.pending.Positions {
		b.items[position].Err = e
	}
	b.noteUndecided()
	b.pending.Writes, b.pending.Positions = nil, nil
}

// noteUndecided records the keys of pending items that a retry may still write, as after a timeout, so that later chunks cannot overtake them.
func (b *bulkWrite) noteUndecided() {
	for i, position := range b.pending.Positions {
		if e, key := b.items[position].Err, b.pending.Writes[i].Key; e != nil && e.Undecided() && key != "" {
			if b.undecided == nil {
				b.undecided = map[string]*Error{}
			}
			b.undecided[key] = e
		}
	}
}

// commitIndividually commits each pending item in its own transaction. Items with the same key share a lane, which keeps their order.
func (b *bulkWrite) commitIndividually(ctx context.Context, lanes int) {
	c, writes := b.call, b.pending.Writes
	if lanes = min(lanes, len(writes)); lanes == 0 {
		return
	}
	defer b.noteUndecided()
	queues := make([][]int, lanes)
	seed := maphash.MakeSeed()
	for i := range writes {
		lane := i % lanes
		if key := writes[i].Key; key != "" {
			lane = int(maphash.String(seed, key) % uint64(lanes))
		}
		queues[lane] = append(queues[lane], i)
	}
	if lanes == 1 {
		b.writeLane(ctx, c, queues[0])
		c.Idempotency = b.pending.Idempotency
		return
	}
	calls := make([]Call, lanes)
	var wait sync.WaitGroup
	for lane, queue := range queues {
		calls[lane] = Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric}
		wait.Go(func() {
			defer c.work.BeginPart(ctx, &calls[lane].work)()
			b.writeLane(ctx, &calls[lane], queue)
		})
	}
	c.work.Wait(ctx, wait.Wait)
	// The reply needs what all lanes recorded: the session token, the commits of earlier attempts, and the state of the consistency level.
	for i := range calls {
		part := &calls[i]
		c.saw(part.seen)
		c.replayed = c.replayed.Max(part.replayed)
		c.deputy.add(part.deputy)
		c.newest, c.stable = c.newest || part.newest, c.stable || part.stable
	}
}

func (b *bulkWrite) writeLane(ctx context.Context, c *Call, queue []int) {
	undecided := map[string]*Error{}
	for _, i := range queue {
		w, position := &b.pending.Writes[i], b.pending.Positions[i]
		item := &b.items[position]
		if item.Err = undecided[w.Key]; item.Err != nil {
			continue
		}
		err := ctx.Err()
		if err == nil {
			c.Idempotency = fabric.ItemKey(b.pending.Idempotency, position)
			item.Reply, err = b.service.commit(ctx, c, *w, b.options)
			item.Reply, err = b.service.answerWrite(ctx, c, w, b.options, item.Reply, err)
			c.work.GiveWay(ctx)
		}
		if err == nil {
			if b.removesAcrossScopes() {
				suspendable.Restart(ctx) // as in commitBatched
			}
			continue
		}
		if item.Err = AsError(err); item.Err.Undecided() && w.Key != "" {
			undecided[w.Key] = item.Err
		}
	}
}
