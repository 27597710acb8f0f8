package partition

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// Backlog counts the messages of a partition that a checkpoint does not cover, in at most stream.MaxCountedBatches batches.
func Backlog(v *fabric.View, coll *fabric.Collection, p Partition, c Checkpoint) (int64, error) {
	counts, err := countBacklogs(v, coll, []Partition{p}, []Checkpoint{c})
	return counts[0], err
}

// Backlogs is Backlog for several partitions at their stored checkpoints.
func (s *Subscription) Backlogs(v *fabric.View, coll *fabric.Collection, all []Partition) ([]int64, error) {
	checkpoints := make([]Checkpoint, len(all))
	for i, p := range all {
		r, _, err := s.header(v, p)
		if err != nil {
			return nil, err
		}
		checkpoints[i] = r.Checkpoint
	}
	return countBacklogs(v, coll, all, checkpoints)
}

func countBacklogs(v *fabric.View, coll *fabric.Collection, all []Partition, checkpoints []Checkpoint) ([]int64, error) {
	counts := make([]int64, len(all))
	pending := map[uint64]bool{} // numbers of the batches with unhandled messages
	first, last := uint64(math.MaxUint64), uint64(0)
	err := v.EachStamp(coll, func(s clock.Stamp, number uint64) bool {
		for i := range all {
			if all[i].spans(s.Origin) && !checkpoints[i].HasAll(s) {
				pending[number], first, last = true, min(first, number), max(last, number)
				break
			}
		}
		return len(pending) < stream.MaxCountedBatches
	})
	if err != nil || len(pending) == 0 {
		return counts, err
	}
	err = v.Batches(coll, first, func(b fabric.Batch) bool {
		if !pending[b.Number] {
			return b.Number <= last
		}
		r, m := codec.ReadMessages(b.Data), codec.Message{}
		for index := b.First; r.Next(&m); index++ {
			if i := indexOf(all, b.Stamp.Origin, m.Key); i >= 0 {
				if done, _ := checkpoints[i].Has(b.Stamp, index); !done {
					counts[i]++
				}
			}
		}
		return true
	})
	return counts, err
}

// indexOf returns the index of the partition that holds a message, or -1. The origin identifies the location that published it.
func indexOf(all []Partition, origin clock.Origin, key []byte) int {
	return slices.IndexFunc(all, func(p Partition) bool { return p.Holds(origin, key) })
}
