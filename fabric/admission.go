package fabric

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric/priority"
	"github.com/selvedge-db/selvedge/rows"
)

// Admission decides when a commit may enter the queue. The request path refuses new writes of clients while the queue is full (Check),
// before they cost any work. A commit that has begun waits for room instead, so background runners slow down and lose nothing.
type Admission struct {
	queueSlots     semaphore // a permit for each queued request
	bulkLane       semaphore // admits one bulk commit at a time while the fabric is contended
	throttled      semaphore // a permit for each commit that waits for the throttle
	throttle       priority.Throttle
	searchThrottle priority.Throttle // counts documents
}

func newAdmission(queueLimit int) *Admission {
	return &Admission{queueSlots: make(semaphore, queueLimit), bulkLane: make(semaphore, 1), throttled: make(semaphore, queueLimit),
		searchThrottle: priority.Throttle{NoBurst: true}}
}

// minBulkPuts is the minimum number of written keys for which a chunk of a bulk request counts as bulk work, which yields to other commits.
const minBulkPuts = 256

// Check fails with Overloaded while the commit queue is full.
func (a *Admission) Check() error {
	if len(a.queueSlots) == cap(a.queueSlots) {
		return a.queueFullError()
	}
	return nil
}

func (a *Admission) queueFullError() error {
	return failure(Overloaded, "%d transactions are waiting to be committed: try again in a moment", cap(a.queueSlots))
}

// admit takes a slot in the queue, and with inLane also the bulk lane. After an error the caller holds neither.
func (a *Admission) admit(ctx context.Context, inLane bool) error {
	if !a.queueSlots.acquire(ctx) {
		return a.queueFullError()
	}
	if inLane && !a.bulkLane.acquire(ctx) {
		a.queueSlots.release()
		return failure(Overloaded, "other bulk requests are waiting to be committed: try again in a moment")
	}
	return nil
}

// semaphore holds one element for each permit in use. Waiters are served in order.
type semaphore chan struct{}

// acquire takes a permit. It returns false if none is free before the context ends.
func (s semaphore) acquire(ctx context.Context) bool {
	if s.tryAcquire() {
		return true
	}
	select {
	case s <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s semaphore) tryAcquire() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s semaphore) release() { <-s }

// admitPoints waits while a time series of the transaction is throttled. It gives up turn, the caller's share of the processor, during the wait.
func (a *Admission) admitPoints(ctx context.Context, t *Prepared, turn rows.Turn) error {
	for _, g := range t.points {
		if !a.takeTokens(ctx, &a.throttle, g.collection.Number, g.Points, turn) {
			return failure(Overloaded, "points arrive faster than they are compacted, and these were not written: try again in a moment").in(g.collection.Name, "")
		}
	}
	return nil
}

// admitSearchable is admitPoints for documents with search indexes.
func (a *Admission) admitSearchable(ctx context.Context, t *Prepared, turn rows.Turn) error {
	for from, to := 0, 0; from < len(t.docs); from = to {
		coll := t.docs[from].collection
		for to < len(t.docs) && t.docs[to].collection == coll {
			to++
		}
		if coll.HasSearchIndex() && !a.takeTokens(ctx, &a.searchThrottle, coll.Number, to-from, turn) {
			return failure(Overloaded, "documents arrive faster than they are indexed, and these were not written: try again in a moment").in(coll.Name, "")
		}
	}
	return nil
}

// takeTokens waits until the throttle admits points. It returns false if too many commits already wait, or when the context ends.
func (a *Admission) takeTokens(ctx context.Context, throttle *priority.Throttle, collection uint32, points int, turn rows.Turn) bool {
	refilled := throttle.Take(collection, points)
	if refilled == nil {
		return true
	}
	if !a.throttled.tryAcquire() {
		return false
	}
	defer a.throttled.release()
	if turn != nil {
		turn.Pause()
		defer turn.Resume(ctx)
	}
	for ; refilled != nil; refilled = throttle.Take(collection, points) {
		select {
		case <-refilled:
		case <-ctx.Done():
			return false
		}
	}
	return true
}
