package partition

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Tracker lets this location continue a partition of a subscription where another location has stopped. Each location numbers the batches
// of a stream in order of arrival, so a position, which uses these numbers, means nothing elsewhere. Locations share a Checkpoint
// instead, which identifies batches by commit timestamp (stamp): all messages up to the version vector Done are handled, except those in
// Pending. A Tracker converts between positions and checkpoints. It is immutable.
type Tracker struct {
	Partition
	start        Checkpoint   // the checkpoint at which this location began
	done         clock.Vector // the last message of each origin (publishing location) before batch number next
	next         uint64
	pendingAhead []numberedRun // the runs of start.Pending that the position has not reached
}

// numberedRun is a run, a range of consecutive messages of one batch, with the number of that batch at this location.
type numberedRun struct {
	number uint64
	run    fabric.MessageRun
}

// Begin returns the position at which this location continues from a checkpoint, and the failed attempts of the messages after it.
func Begin(v *fabric.View, coll *fabric.Collection, p Partition, start Checkpoint) (*Tracker, subscription.Position, map[subscription.ID]uint16, error) {
	t := &Tracker{Partition: p, start: start, done: start.Done}
	first, next, err := v.Bounds(coll)
	visited, highest := uint64(0), uint64(0)
	if t.next = next; err == nil {
		err = v.EachStamp(coll, func(stamp clock.Stamp, number uint64) bool {
			if number < t.next && p.includesOrigin(stamp.Origin) && !start.IsBatchHandled(stamp) {
				t.next = number
			}
			visited, highest = visited+1, max(highest, number)
			// The scan is in stamp order and looks for the lowest unhandled batch number. It can stop once it has found one and the
			// visited numbers have no gap, because no lower number can follow.
			return t.next == next || first+visited <= highest
		})
	}
	if err != nil {
		return nil, subscription.Position{}, nil, err
	}
	failed := map[subscription.ID]uint16{}
	for _, run := range start.Pending {
		number, found, err := v.BatchOf(coll, run.Stamp)
		if err != nil {
			return nil, subscription.Position{}, nil, err
		}
		if !found {
			if v.IsDiscarded(run.Stamp) { // it stays pending for HasHandled
				t.pendingAhead = append(t.pendingAhead, numberedRun{math.MaxUint64, run})
			}
			continue
		}
		t.pendingAhead = append(t.pendingAhead, numberedRun{number, run})
		for i := uint64(run.First); run.Failed > 0 && i <= uint64(run.Last); i++ {
			failed[subscription.ID{Number: number, Index: uint32(i)}] = run.Failed
		}
	}
	return t, subscription.Position{Upto: subscription.Before(t.next)}, failed, nil
}

// Wanted reports whether a message belongs to the partition and was not handled when the tracker began.
func (t *Tracker) Wanted(stamp clock.Stamp, index uint32, key []byte) bool {
	if !t.Contains(stamp.Origin, key) {
		return false
	}
	done, _ := t.start.IsHandled(stamp, index)
	return !done
}

// HasHandled reports whether one of some messages was handled when the tracker began.
func (t *Tracker) HasHandled(ids []messages.ID) bool {
	return slices.ContainsFunc(ids, func(id messages.ID) bool { done, _ := t.start.IsHandled(id.Stamp, id.Index); return done })
}

// Advance returns the checkpoint for a position, and the tracker to use once that checkpoint is committed.
func (t *Tracker) Advance(v *fabric.View, coll *fabric.Collection, p *subscription.Position) (Checkpoint, *Tracker, error) {
	advanced := *t
	var last fabric.Batch // the batch that the position has reached
	end := uint64(0)      // the index after its last message
	err := v.Batches(coll, min(t.next, p.Upto.Number), func(b fabric.Batch) bool {
		if b.Number > p.Upto.Number {
			return false
		}
		if t.includesOrigin(b.Stamp.Origin) {
			advanced.done = advanced.done.With(b.Stamp.Origin, max(b.Stamp.Time, advanced.done.At(b.Stamp.Origin)))
		}
		if advanced.next = b.Number + 1; b.Number == p.Upto.Number {
			last, end = b, max(end, uint64(b.End()))
		}
		return true
	})
	if err != nil {
		return Checkpoint{}, nil, err
	}
	var pending []fabric.MessageRun
	stamp, found := clock.Stamp{}, false
	for i, l := range p.Left { // the unacknowledged messages up to p.Upto
		if i == 0 || l.ID.Number != p.Left[i-1].ID.Number {
			if stamp, found, err = stampOf(v, coll, l.ID.Number); err != nil {
				return Checkpoint{}, nil, err
			}
		}
		if found {
			pending = append(pending, fabric.MessageRun{Stamp: stamp, First: l.ID.Index, Last: l.ID.Index, Failed: l.Failed})
		}
	}
	if uint64(p.Upto.Index)+1 < end && t.includesOrigin(last.Stamp.Origin) {
		pending = t.appendUnhandled(pending, fabric.MessageRun{Stamp: last.Stamp, First: p.Upto.Index + 1, Last: uint32(end - 1)})
	}
	advanced.pendingAhead = slices.DeleteFunc(slices.Clone(t.pendingAhead), func(a numberedRun) bool { return a.number <= p.Upto.Number })
	for _, a := range advanced.pendingAhead {
		pending = append(pending, a.run)
	}
	return Checkpoint{Done: advanced.done, Pending: mergeRuns(pending)}, &advanced, nil
}

// appendUnhandled appends the parts of a run that were not handled when the tracker began.
func (t *Tracker) appendUnhandled(runs []fabric.MessageRun, run fabric.MessageRun) []fabric.MessageRun {
	if !t.start.Done.Covers(run.Stamp) {
		return append(runs, run)
	}
	for _, r := range t.start.Pending {
		if r.First, r.Last = max(r.First, run.First), min(r.Last, run.Last); r.Stamp == run.Stamp && r.First <= r.Last {
			runs = append(runs, r)
		}
	}
	return runs
}

// CheckpointAt returns the checkpoint that covers all messages up to an offset.
func CheckpointAt(v *fabric.View, coll *fabric.Collection, after subscription.ID) (Checkpoint, error) {
	t := Tracker{}
	c, _, err := t.Advance(v, coll, &subscription.Position{Upto: after})
	return c, err
}

// StartAt returns the checkpoint for a start position; see stream.Seek for the values of from.
func StartAt(v *fabric.View, coll *fabric.Collection, from string) (Checkpoint, error) {
	after, err := stream.Seek(v, coll, from)
	if err != nil {
		return Checkpoint{}, err
	}
	c, err := CheckpointAt(v, coll, after)
	if from == stream.FromLatest { // other locations may still have messages that this one has deleted
		c.Done = c.Done.Max(v.Vector())
	}
	return c, err
}

func stampOf(v *fabric.View, coll *fabric.Collection, number uint64) (stamp clock.Stamp, found bool, err error) {
	err = v.Batches(coll, number, func(b fabric.Batch) bool {
		stamp, found = b.Stamp, b.Number == number
		return false
	})
	return stamp, found, err
}

// mergeRuns sorts runs and merges adjacent ones.
func mergeRuns(runs []fabric.MessageRun) (out []fabric.MessageRun) {
	slices.SortFunc(runs, func(a, b fabric.MessageRun) int {
		return cmp.Or(a.Stamp.Compare(b.Stamp), cmp.Compare(a.First, b.First))
	})
	for _, r := range runs {
		if n := len(out) - 1; n >= 0 && out[n].Stamp == r.Stamp && out[n].Failed == r.Failed && out[n].Last+1 == r.First {
			out[n].Last = r.Last
			continue
		}
		out = append(out, r)
	}
	return out
}
