package sim

import (
	"fmt"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/stream/subscription"
	"github.com/selvedge-db/selvedge/value"
)

// worker checks exactly-once processing in the simulator. It consumes a stream at one location through a subscription (a durable
// consumer), and writes a result document for each message in the transaction that acknowledges it. At any time, a message must
// have a document if and only if the subscription's stored position marks it as acknowledged.
//
// Each location numbers a stream's batches of messages in their order of arrival. Installing a snapshot from another location
// renumbers them, which invalidates the position, so the worker then starts over with a new subscription.
type worker struct {
	s          *site // the simulated location; s.w is the whole simulation
	rng        random
	core       *fabric.Core // the database instance; differs from s.core after a restart or an installed snapshot
	round      int          // how often the worker has started over
	machine    *subscription.Machine
	committing bool // a commit is in flight
	slow       bool // it pauses for longer than the retention
}

const (
	resultsName = "local" // a collection that is not replicated
	workerID    = 1       // the ID of a subscription's only consumer
)

// planWorkers starts a worker at each location.
func (w *world) planWorkers() {
	if !w.cfg.Workers {
		return
	}
	for i, s := range w.sites {
		k := &worker{s: s, rng: w.rng.split(), slow: i == 0}
		w.workers = append(w.workers, k)
		w.after(k.rng.between(500_000, 1_000_000), k.act)
	}
}

// act handles the available messages, and schedules its next call. Times are in simulated microseconds.
func (k *worker) act() {
	pause := k.rng.between(50_000, 500_000)
	if k.slow && k.s.w.now < k.s.w.cfg.Duration.Microseconds()-10_000_000 && k.hasPending() && k.rng.chance(50) {
		k.s.w.after(30_000_000, k.act) // it resumes before the final check
		return
	}
	defer k.s.w.after(pause, k.act)
	// While timing.bad is set, the location distrusts its clock and refuses writes.
	if !k.s.serves() || k.s.timing.bad || k.core == k.s.core && k.committing {
		return
	}
	if k.core != k.s.core && !k.load() {
		return
	}
	k.consume()
}

// hasPending reports whether the stored position lists unacknowledged messages (Left) before its end (Upto). checkResults can
// detect when these are deleted.
func (k *worker) hasPending() bool {
	if !k.s.serves() {
		return false
	}
	v, coll, ok := k.openStream()
	if !ok {
		return false
	}
	defer func() { _ = v.Close() }()
	p, _, valid := k.readPosition(v, coll)
	return valid && len(p.Left) > 0
}

func (k *worker) subscriptionName() string { return fmt.Sprint("work", k.round) }

func (k *worker) resultKey(id subscription.ID) string {
	return fmt.Sprintf("%s-%d-%d", k.subscriptionName(), id.Number, id.Index)
}

// openStream returns a read view, which the caller must close, and the stream, once the location has the worker's collections.
func (k *worker) openStream() (v *fabric.View, coll *fabric.Collection, ok bool) {
	v = k.s.core.NewView(k.s.wall())
	coll, ok = v.Collection(streamName)
	if _, exists := v.Collection(resultsName); !exists || !ok {
		_ = v.Close()
		return nil, nil, false
	}
	return v, coll, true
}

// readPosition returns the stored position. It is invalid after a snapshot has renumbered the messages.
func (k *worker) readPosition(v *fabric.View, coll *fabric.Collection) (p subscription.Position, at fabric.Position, valid bool) {
	valid = true
	err := v.Positions(coll, func(position fabric.Position) bool {
		if position.Name == k.subscriptionName() {
			var err error
			if p, err = subscription.DecodePosition(position.Data); err != nil {
				k.s.w.fail(check.Delivery, k.s, "the position of %s: %v", k.subscriptionName(), err)
			}
			at, valid = position, position.FirstNeeded != 0 // FirstNeeded is 0 after renumbering
		}
		return true
	})
	if err != nil {
		k.s.w.fail(check.Delivery, k.s, "reading positions: %v", err)
	}
	return p, at, valid
}

// load resumes from the stored position.
func (k *worker) load() bool {
	v, coll, ok := k.openStream()
	if !ok {
		return false
	}
	defer func() { _ = v.Close() }()
	p, _, valid := k.readPosition(v, coll)
	if !valid {
		k.round++
		p = subscription.Position{}
	}
	k.core, k.committing = k.s.core, false
	k.machine = subscription.New(subscription.Config{Mode: subscription.Shared, Backoff: time.Second, MaxBackoff: time.Second, Window: 50}, p)
	if err := k.machine.Join(workerID, 20); err != nil {
		k.s.w.fail(check.Delivery, k.s, "joining: %v", err)
	}
	return true
}

// consume handles the available messages.
func (k *worker) consume() {
	k.checkResults(false)
	v, coll, ok := k.openStream()
	if !ok {
		return
	}
	k.machine.Tick(time.Duration(k.s.mono()) * time.Millisecond)
	k.offer(v, coll)
	_ = v.Close()
	var done []subscription.ID
	failed := false
	for d, ok := k.machine.Next(); ok; d, ok = k.machine.Next() {
		if !k.s.w.healed && k.rng.chance(10) { // some deliveries fail while faults are injected
			failed = true
			if err := k.machine.Fail(d.ID, 0); err != nil {
				k.s.w.fail(check.Delivery, k.s, "failing %v: %v", d.ID, err)
			}
		} else if k.machine.PrepareAck(workerID, d.ID) {
			done = append(done, d.ID)
		}
	}
	if failed || len(done) > 0 {
		k.commit(done)
	}
}

// offer reads the messages that the subscription's state machine requests, and passes them to it.
func (k *worker) offer(v *fabric.View, coll *fabric.Collection) {
	requested, after, limit := k.machine.Wanted()
	from, wanted := after.Number, map[subscription.ID]bool{}
	for _, id := range requested {
		from, wanted[id] = min(from, id.Number), true
	}
	var list []subscription.Message
	err := v.Batches(coll, from, func(b fabric.Batch) bool {
		for i := range messageCount(&b) {
			id := subscription.ID{Number: b.Number, Index: uint32(i)}
			if len(requested) > 0 && wanted[id] || len(requested) == 0 && after.Less(id) && len(list) < limit {
				list = append(list, subscription.Message{ID: id})
			}
		}
		return len(requested) > 0 || len(list) < limit
	})
	if err != nil {
		k.s.w.fail(check.Delivery, k.s, "reading messages: %v", err)
	}
	k.machine.Offer(list)
}

func messageCount(b *fabric.Batch) int {
	r := codec.ReadMessages(b.Data)
	return r.Unread
}

// commit stores the results of messages and the position in one transaction.
func (k *worker) commit(done []subscription.ID) {
	position, change := k.machine.Position()
	oldestNeeded := position.Upto.Number
	if len(position.Left) > 0 {
		oldestNeeded = min(oldestNeeded, position.Left[0].ID.Number)
	}
	if k.s.w.mutant == "forgotten-readers" { // a mutant is a deliberately injected bug
		oldestNeeded = math.MaxUint64
	}
	stored := []fabric.PositionWrite{{Stream: streamName, Name: k.subscriptionName(), FirstNeeded: oldestNeeded, Data: position.Append(nil)}}
	writes := []fabric.Write{fabric.NewWrite(fabric.Upsert, resultsName, "busy", value.Object(value.Member{Name: "at", Value: value.Int(k.s.w.now)}))}
	for _, id := range done {
		writes = append(writes, fabric.NewWrite(fabric.Insert, resultsName, k.resultKey(id), value.Object()))
	}
	core := k.core
	k.committing = true
	tx := fabric.Transaction{Writes: writes, Positions: stored}
	// Two injected bugs break atomicity: one commits the position without the results, the other the results without the position.
	switch {
	case k.s.w.mutant == "early-position":
		tx.Writes = writes[:1]
	case k.s.w.mutant == "late-position" && k.rng.chance(20):
		tx.Positions = nil
	}
	k.s.submit(&commit{prepare: func() (*fabric.Prepared, error) { return k.s.core.Prepare(tx, k.s.wall()) }, done: func(ok bool, _ clock.Stamp) {
		if core != k.core || core != k.s.core {
			return
		}
		k.committing = false
		for _, id := range done {
			k.machine.FinishAck(id, ok)
		}
		if ok {
			k.s.w.count.Handled += uint64(len(done))
			k.machine.MarkStored(max(change, k.machine.Change()))
		}
	}})
}

// checkResults compares the results with the stored position. If final is set, every message must be acknowledged.
func (k *worker) checkResults(final bool) {
	v, coll, ok := k.openStream()
	if !ok {
		return
	}
	defer func() { _ = v.Close() }()
	k.s.w.report.Now = k.s.w.now
	p, at, valid := k.readPosition(v, coll)
	if !valid {
		return // the subscription is about to restart
	}
	unacked := map[subscription.ID]bool{}
	for _, l := range p.Left {
		unacked[l.ID] = true
	}
	// The stream may delete an unacknowledged message only in a truncation, or if the position counts it as skipped.
	first, _, err := v.Bounds(coll)
	if len(p.Left) > 0 && p.Left[0].ID.Number < first && at.Skipped == 0 && k.s.w.count.Truncates == 0 {
		k.s.w.fail(check.Delivery, k.s, "%v was deleted before it was acknowledged, and was not counted as skipped", p.Left[0].ID)
	}
	if err == nil {
		err = v.Batches(coll, 0, func(b fabric.Batch) bool {
			for i := range messageCount(&b) {
				id := subscription.ID{Number: b.Number, Index: uint32(i)}
				done := !p.Upto.Less(id) && !unacked[id]
				if _, hasResult, _ := v.Get(resultsName, k.resultKey(id)); hasResult != done || final && !done {
					k.s.w.fail(check.Delivery, k.s, "%v of %s: done %v, with a result %v", id, k.subscriptionName(), done, hasResult)
					return false
				}
			}
			return true
		})
	}
	if err != nil {
		k.s.w.fail(check.Delivery, k.s, "reading messages: %v", err)
	}
}

func (w *world) checkWorkers() {
	for _, k := range w.workers {
		if k.s.serves() && k.core == k.s.core {
			k.checkResults(true)
		}
	}
}
