package sim

import (
	"fmt"
	"math"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
	"github.com/selvedge-db/selvedge/value"
)

// worker takes the messages that arrive at its location, and writes a document for each in the transaction that acknowledges it. So at any
// time exactly the messages that the stored position has as done have a document.
type worker struct {
	s       *site
	rng     random
	core    *fabric.Core // another one after a start, or after a snapshot
	round   int          // a snapshot gives messages other numbers: then the subscription begins anew
	machine *subscription.Machine
	busy    bool
	slow    bool // it rests for longer than messages are kept
}

const (
	resultsName = "local"
	workerID    = 1 // of the only consumer
)

// planWorkers gives each location a worker.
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

func (k *worker) act() {
	pause := k.rng.between(50_000, 500_000)
	if k.slow && k.s.w.now < k.s.w.cfg.Duration.Microseconds()-10_000_000 && k.hasLeft() && k.rng.chance(50) {
		k.s.w.after(30_000_000, k.act) // and is back before all is judged
		return
	}
	defer k.s.w.after(pause, k.act)
	if !k.s.serves() || k.s.timing.bad || k.core == k.s.core && k.busy {
		return
	}
	if k.core != k.s.core && !k.load() {
		return
	}
	k.take()
}

// hasLeft tells whether the stored position has messages that were passed over. The judge can tell when these are gone.
func (k *worker) hasLeft() bool {
	if !k.s.serves() {
		return false
	}
	v, in, ok := k.view()
	if !ok {
		return false
	}
	defer func() { _ = v.Close() }()
	p, _, valid := k.stored(v, in)
	return valid && len(p.Left) > 0
}

func (k *worker) name() string { return fmt.Sprint("work", k.round) }

func (k *worker) result(id subscription.ID) string {
	return fmt.Sprintf("%s-%d-%d", k.name(), id.Number, id.Index)
}

// view gives the stream as the location shows it, if it has what a worker needs.
func (k *worker) view() (v *fabric.View, in *fabric.Collection, ok bool) {
	v = k.s.core.NewView(k.s.wall())
	in, ok = v.Collection(streamName)
	if _, there := v.Collection(resultsName); !there || !ok {
		_ = v.Close()
		return nil, nil, false
	}
	return v, in, true
}

// stored gives the stored position. It is not valid when a snapshot has given messages other numbers.
func (k *worker) stored(v *fabric.View, in *fabric.Collection) (p subscription.Position, at fabric.Position, valid bool) {
	valid = true
	err := v.Positions(in, func(one fabric.Position) bool {
		if one.Name == k.name() {
			var err error
			if p, err = subscription.DecodePosition(one.Data); err != nil {
				k.s.w.fail(check.Delivery, k.s, "the position of %s: %v", k.name(), err)
			}
			at, valid = one, one.Passed != 0
		}
		return true
	})
	if err != nil {
		k.s.w.fail(check.Delivery, k.s, "reading positions: %v", err)
	}
	return p, at, valid
}

// load begins where the stored position is.
func (k *worker) load() bool {
	v, in, ok := k.view()
	if !ok {
		return false
	}
	defer func() { _ = v.Close() }()
	p, _, valid := k.stored(v, in)
	if !valid {
		k.round++
		p = subscription.Position{}
	}
	k.core, k.busy = k.s.core, false
	k.machine = subscription.New(subscription.Config{Mode: subscription.Shared, Backoff: time.Second, BackoffMost: time.Second, Window: 50}, p)
	if err := k.machine.Join(workerID, 20); err != nil {
		k.s.w.fail(check.Delivery, k.s, "joining: %v", err)
	}
	return true
}

// take handles what there is.
func (k *worker) take() {
	k.judge(false)
	v, in, ok := k.view()
	if !ok {
		return
	}
	k.machine.Tick(time.Duration(k.s.mono()) * time.Millisecond)
	k.offer(v, in)
	_ = v.Close()
	var done []subscription.ID
	failed := false
	for d, ok := k.machine.Next(); ok; d, ok = k.machine.Next() {
		if !k.s.w.healed && k.rng.chance(10) {
			failed = true
			if err := k.machine.Fail(d.ID, 0); err != nil {
				k.s.w.fail(check.Delivery, k.s, "failing %v: %v", d.ID, err)
			}
		} else if k.machine.Settle(workerID, d.ID) {
			done = append(done, d.ID)
		}
	}
	if failed || len(done) > 0 {
		k.commit(done)
	}
}

// offer gives the machine the messages that it wants.
func (k *worker) offer(v *fabric.View, in *fabric.Collection) {
	these, after, most := k.machine.Wanted()
	from, wanted := after.Number, map[subscription.ID]bool{}
	for _, id := range these {
		from, wanted[id] = min(from, id.Number), true
	}
	var list []subscription.Message
	err := v.Batches(in, from, func(b fabric.Batch) bool {
		for i := range messagesOf(&b) {
			id := subscription.ID{Number: b.Number, Index: uint32(i)}
			if len(these) > 0 && wanted[id] || len(these) == 0 && after.Less(id) && len(list) < most {
				list = append(list, subscription.Message{ID: id})
			}
		}
		return len(these) > 0 || len(list) < most
	})
	if err != nil {
		k.s.w.fail(check.Delivery, k.s, "reading messages: %v", err)
	}
	k.machine.Offer(list)
}

func messagesOf(b *fabric.Batch) int {
	r := codec.ReadMessages(b.Data)
	return r.Messages
}

// commit stores the results of messages and the position in one transaction.
func (k *worker) commit(done []subscription.ID) {
	position, change := k.machine.Position()
	needed := position.Upto.Number
	if len(position.Left) > 0 {
		needed = min(needed, position.Left[0].ID.Number)
	}
	if k.s.w.mutant == "forgotten-readers" {
		needed = math.MaxUint64
	}
	stored := []fabric.PositionWrite{{Stream: streamName, Name: k.name(), Passed: needed, Data: position.Append(nil)}}
	writes := []fabric.Write{fabric.NewWrite(fabric.Upsert, resultsName, "busy", value.Object(value.Member{Name: "at", Value: value.Int(k.s.w.now)}))}
	for _, id := range done {
		writes = append(writes, fabric.NewWrite(fabric.Insert, resultsName, k.result(id), value.Object()))
	}
	core := k.core
	k.busy = true
	all := fabric.Transaction{Writes: writes, Positions: stored}
	switch {
	case k.s.w.mutant == "early-position":
		all.Writes = writes[:1]
	case k.s.w.mutant == "late-position" && k.rng.chance(20):
		all.Positions = nil
	}
	k.s.submit(&commit{prepare: func() (*fabric.Prepared, error) { return k.s.core.Prepare(all, k.s.wall()) }, done: func(ok bool, _ clock.Stamp) {
		if core != k.core || core != k.s.core {
			return
		}
		k.busy = false
		for _, id := range done {
			k.machine.Settled(id, ok)
		}
		if ok {
			k.s.w.count.Handled += uint64(len(done))
			k.machine.Stored(max(change, k.machine.Change()))
		}
	}})
}

// judge compares the results with the stored position. In the end every message has to be done.
func (k *worker) judge(end bool) {
	v, in, ok := k.view()
	if !ok {
		return
	}
	defer func() { _ = v.Close() }()
	k.s.w.report.Now = k.s.w.now
	p, at, valid := k.stored(v, in)
	if !valid {
		return // it begins anew soon
	}
	left := map[subscription.ID]bool{}
	for _, l := range p.Left {
		left[l.ID] = true
	}
	first, _, err := v.Bounds(in)
	if len(p.Left) > 0 && p.Left[0].ID.Number < first && at.Skipped == 0 && k.s.w.count.Truncates == 0 {
		k.s.w.fail(check.Delivery, k.s, "%v went before it was done, and nobody was told", p.Left[0].ID)
	}
	if err == nil {
		err = v.Batches(in, 0, func(b fabric.Batch) bool {
			for i := range messagesOf(&b) {
				id := subscription.ID{Number: b.Number, Index: uint32(i)}
				done := !p.Upto.Less(id) && !left[id]
				if _, has, _ := v.Get(resultsName, k.result(id)); has != done || end && !done {
					k.s.w.fail(check.Delivery, k.s, "%v of %s: done %v, with a result %v", id, k.name(), done, has)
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

func (w *world) judgeWorkers() {
	for _, k := range w.workers {
		if k.s.serves() && k.core == k.s.core {
			k.judge(true)
		}
	}
}
