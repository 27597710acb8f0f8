package partition

import (
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/messages"
)

// This file computes consumer lag. A subscription, like a Kafka consumer group, reads a stream in partitions. A partition has all
// messages, those published at one location (their origin), or those of one hash bucket of keys (a key group).
//
// Locations receive messages in different orders, so a partition's progress, its checkpoint, uses a version vector instead of an offset.
// The messages of one commit form a batch, which its commit timestamp (stamp) identifies everywhere.

// Backlog counts the messages of partition p of the stream coll that are unhandled at checkpoint c. It reads from the snapshot v.
func Backlog(v *fabric.View, coll *fabric.Collection, p Partition, c Checkpoint) (int64, error) {
	counts, err := countBacklogs(v, coll, []Partition{p}, []Checkpoint{c})
	if err != nil {
		return 0, err
	}
	return counts[0], nil
}

// Backlogs is Backlog for several partitions at their stored checkpoints. It includes their parked (delayed or failed) messages.
func (s *Subscription) Backlogs(v *fabric.View, coll *fabric.Collection, all []Partition) ([]int64, error) {
	checkpoints := make([]Checkpoint, len(all))
	for i, p := range all {
		r, _, err := s.readHeader(v, p)
		if err != nil {
			return nil, err
		}
		checkpoints[i] = r.Checkpoint
	}
	counts, err := countBacklogs(v, coll, all, checkpoints)
	for i := range counts {
		parked, err := s.parkedTable(all[i]).Summary(v, coll)
		if err != nil {
			return nil, err
		}
		counts[i] += parked.Messages
	}
	return counts, err
}

// CountDelayed counts the messages of a partition that are not due yet, up to limit. It knows those that the owner has parked.
func (s *Subscription) CountDelayed(v *fabric.View, coll *fabric.Collection, p Partition, nowMs, limit int64) (int64, error) {
	return s.parkedTable(p).CountDelayed(v, coll, nowMs, limit)
}

// countBacklogs counts the unhandled messages of each partition. A checkpoint covers the messages up to its version vector
// Done, except for the ranges in Pending, so the count is the messages after Done plus those pending ones.
func countBacklogs(v *fabric.View, coll *fabric.Collection, all []Partition, checkpoints []Checkpoint) ([]int64, error) {
	var uncovered fabric.MessageCount
	pending := map[clock.Stamp]bool{} // the batches that a checkpoint covers in part
	for i, p := range all {
		if p.groups != 0 && p.groups != messages.KeyGroups {
			return nil, fmt.Errorf("a subscription has %d key groups, want %d", p.groups, messages.KeyGroups)
		}
		uncovered.Selections = append(uncovered.Selections, messages.Selection{Origin: p.Origin, ByGroup: p.groups != 0, Group: int(p.group), After: checkpoints[i].Done})
		for _, run := range checkpoints[i].Pending {
			pending[run.Stamp] = true
		}
	}
	counts, err := uncovered.Run(v, coll)
	if err != nil {
		return nil, err
	}
	for _, stamp := range slices.SortedFunc(maps.Keys(pending), clock.Stamp.Compare) {
		err := eachKey(v, coll, stamp, func(index uint32, key []byte) bool {
			if i := indexOf(all, stamp.Origin, key); i >= 0 && checkpoints[i].Done.Covers(stamp) {
				if done, _ := checkpoints[i].IsHandled(stamp, index); !done {
					counts[i]++
				}
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return counts, nil
}

// eachKey visits the keys of a batch's messages that are still in the stream, until visit returns false.
func eachKey(v *fabric.View, coll *fabric.Collection, stamp clock.Stamp, visit func(index uint32, key []byte) bool) error {
	number, found, err := v.BatchOf(coll, stamp)
	if err != nil || !found {
		return err
	}
	return v.Batches(coll, number, func(b fabric.Batch) bool {
		r, m, more := codec.ReadMessages(b.Data), codec.Message{}, b.Number == number
		for index := b.First; more && r.Next(&m); index++ {
			more = visit(index, m.Key)
		}
		return more && b.Divided() // another fragment of the batch may follow
	})
}

// indexOf returns the index of the partition that holds a message, or -1.
func indexOf(all []Partition, origin clock.Origin, key []byte) int {
	group := messages.KeyGroup(key)
	return slices.IndexFunc(all, func(p Partition) bool { return p.includesOrigin(origin) && (p.groups == 0 || int(p.group) == group) })
}
