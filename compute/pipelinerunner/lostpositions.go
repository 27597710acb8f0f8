package pipelinerunner

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
	"github.com/selvedge-db/selvedge/value"
)

// The drop of a stream leaves the documents of its subscriptions in fabric.PartitionsCollection, and with them a pipeline's positions in
// its other inputs. This file turns those into start positions. Each partition gets its own, because they advance independently.

// HasLostSharedPositions reports whether a stored pipeline has lost its subscription, and other locations may have used that to advance
// in further inputs.
func (d *Definition) HasLostSharedPositions(f *fabric.Fabric) (bool, error) {
	plan, err := Compile(d.Text)
	if err != nil || isSoleWriter(f) || !slices.ContainsFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Target != d.SubscribedStream(plan) }) {
		return false, nil
	}
	lost, err := lostSubscription(f, d, plan)
	return lost, stream.Translate(err)
}

// partitionStartID takes the place of InputPosition.StreamID in the start of one partition. Retention and older releases know no such
// stream, and use the start of the pipeline, which is never later.
func partitionStartID(streamID, partitionName string) string { return streamID + "/" + partitionName }

func indexOfPosition(positions []fabric.InputPosition, id string) int {
	return slices.IndexFunc(positions, func(p fabric.InputPosition) bool { return p.StreamID == id })
}

// partitionStarts selects the starts of single partitions in a stream.
func partitionStarts(starts []fabric.InputPosition, streamID string) []fabric.InputPosition {
	return slices.DeleteFunc(slices.Clone(starts), func(p fabric.InputPosition) bool {
		return !strings.HasPrefix(p.StreamID, partitionStartID(streamID, ""))
	})
}

// recoverStarts returns the pipeline's start in a stream, followed by the furthest position that each partition has reached in it.
func (d *Definition) recoverStarts(v *fabric.View, start fabric.InputPosition) ([]fabric.InputPosition, error) {
	furthest := map[string]partition.Checkpoint{}
	advance := func(id string, reached partition.Checkpoint) {
		known, found := furthest[id]
		if reached.Done.Dominates(start.Checkpoint.Done) && (!found || !hasPassed(known, reached)) { // a dropped namesake ends before the start
			furthest[id] = reached
		}
	}
	for _, p := range partitionStarts(d.startPositions(), start.StreamID) {
		advance(p.StreamID, p.Checkpoint)
	}
	err := d.eachStoredPartition(v, func(name string, positions []fabric.InputPosition) {
		if i := indexOfPosition(positions, start.StreamID); i >= 0 {
			advance(partitionStartID(start.StreamID, name), positions[i].Checkpoint)
		}
	})
	starts := []fabric.InputPosition{start}
	for _, id := range slices.Sorted(maps.Keys(furthest)) {
		starts = append(starts, fabric.InputPosition{StreamID: id, Checkpoint: furthest[id]})
	}
	return starts, err
}

// hasPassed reports whether a is at least as far as b. Both must be checkpoints of one reader.
func hasPassed(a, b partition.Checkpoint) bool {
	pending := func(c partition.Checkpoint) (n int64) {
		for _, run := range c.Pending {
			n += int64(run.Last-run.First) + 1
		}
		return n
	}
	if a.Done.Equal(b.Done) {
		return pending(a) <= pending(b)
	}
	return a.Done.Dominates(b.Done)
}

// eachStoredPartition visits the partitions of all subscriptions of the pipeline's name, also those of dropped streams.
func (d *Definition) eachStoredPartition(v *fabric.View, visit func(name string, positions []fabric.InputPosition)) error {
	return eachWithPrefix(v, declarationPrefix, func(_ string, declaration value.Value) error {
		text := func(path ...string) string { field, _ := declaration.At(path); return field.Str() }
		if text("spec", "pipeline") != d.Name || text("name") != d.Scope.Subscription(d.Name) {
			return nil
		}
		return eachWithPrefix(v, fabric.PartitionKey(text("id"), ""), func(name string, doc value.Value) error {
			state, err := fabric.StateIn(doc)
			if err != nil {
				return err
			}
			positions, _, err := fabric.SplitInputPositions(state)
			visit(name, positions)
			return err
		})
	})
}

// declarationPrefix begins each fabric.SubscriptionKey.
const declarationPrefix = "d:"

func eachWithPrefix(v *fabric.View, prefix string, visit func(rest string, doc value.Value) error) (failure error) {
	if _, exists := v.Collection(fabric.PartitionsCollection); !exists {
		return nil
	}
	err := v.Each(fabric.PartitionsCollection, prefix, false, func(d fabric.Document) bool {
		rest, found := strings.CutPrefix(d.Key, prefix)
		if found {
			failure = visit(rest, value.Lazy(d.Text))
		}
		return found && failure == nil
	})
	return cmp.Or(failure, err)
}
