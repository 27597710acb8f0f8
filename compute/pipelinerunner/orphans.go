package pipelinerunner

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// A location that has not received a deployment can drop the pipeline or its input without CheckDrop objecting. That deletes the state
// which remembers the provisional rows. Each location then finds these orphans in the output streams, and retracts those that it wrote.

// orphanTasks returns the task that retracts the orphans of a pipeline, if it can have any.
func (r *Runner) orphanTasks(d Definition) []compute.Task {
	plan, err := r.Plan(&d)
	if err != nil || plan.Program.ProvisionalDelay == 0 || d.Scope.Regional() || d.SubscribedStream(plan) == "" {
		return nil
	}
	f := r.cfg.Fabric
	inputID := func() string {
		if coll, exists := f.FindStream(d.SubscribedName(f, plan)); exists {
			return coll.ID()
		}
		return ""
	}
	listedID := inputID()
	run := func(ctx context.Context, _ func()) error {
		seen := f.Seen()
		if lost, err := lostSubscription(f, &d, plan); err != nil || !lost {
			return err
		}
		if err := r.cfg.AwaitStable(ctx); err != nil { // another location may have replaced some rows
			return err
		}
		return r.retractOrphans(ctx, &d, plan, seen)
	}
	// The cleanup covers a dropped pipeline, and one that is resumed before run has finished.
	cleanup := r.cfg.CleanupWhenStable(func(ctx context.Context, seen clock.Vector) error {
		all, complete, err := listComplete(f)
		if !complete {
			return cmp.Or(err, compute.ErrRestart)
		}
		if inputID() == listedID && slices.ContainsFunc(all, func(next Definition) bool { return next.Name == d.Name && next.tag() == d.tag() }) {
			return nil
		}
		return r.retractOrphans(ctx, &d, plan, seen)
	})
	return []compute.Task{{Name: d.Name + "/orphans", Version: [3]string{d.tag(), d.Text, listedID}, Run: run, Cleanup: cleanup}}
}

// retractOrphans retracts the open provisional rows among some commits. The anchor stands in for locations that have left.
func (r *Runner) retractOrphans(ctx context.Context, d *Definition, plan *flow.Plan, commits clock.Vector) error {
	r.retracting.Lock()
	defer r.retracting.Unlock()
	f := r.cfg.Fabric
	self, members := f.Membership()
	isOrphan := func(stamp clock.Stamp) bool {
		writer, known := members.ByOrigin(stamp.Origin)
		return commits.Covers(stamp) && (stamp.Origin == self || self == members.Anchor() && (!known || writer.State == member.Closed))
	}
	for _, s := range plan.Program.Streams {
		if !s.Output {
			continue
		}
		name := d.Resolve(f, s).Target
		retractions, err := findRetractions(f, d.Name, name, isOrphan)
		for err == nil && len(retractions) > 0 {
			out, n := Output{maxMessageBytes: f.Limits().DocumentBytes}, 0
			for size := 0; n < min(len(retractions), retractionsPerCommit) && size < out.maxMessageBytes; n++ {
				size += len(retractions[n].Payload)
				err = errors.Join(err, out.publish(name, &retractions[n]))
			}
			if err == nil {
				_, err = f.Commit(ctx, fabric.Transaction{Messages: out.Messages(), Certain: true})
			}
			retractions = retractions[n:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findRetractions returns a retraction for each orphan of a pipeline in a stream that no later message has replaced.
func findRetractions(f *fabric.Fabric, name, streamName string, isOrphan func(clock.Stamp) bool) (retractions []codec.Message, err error) {
	v := f.View()
	defer closeView(v)
	coll, exists := v.FindStream(streamName)
	if !exists || coll.Stream == nil {
		return nil, nil
	}
	open := map[string]codec.Message{}
	err = stream.EachBatch(v, coll, 0, math.MaxUint64, func(_ uint64, messages []delivery.Message) bool {
		for _, m := range messages {
			if len(m.Properties) == 0 {
				continue
			}
			properties := value.Lazy(m.Properties)
			id, _ := properties.Get(rowIDProperty)
			kind, _ := properties.Get(revisionProperty)
			delete(open, id.Str())
			if kind.Str() == string(flow.Provisional) && strings.HasPrefix(id.Str(), name+"/") && isOrphan(m.Stamp) {
				open[strings.Clone(id.Str())] = codec.Message{Key: slices.Clone(m.Key), EventTime: m.EventTime, Payload: slices.Clone(m.Payload), JSON: m.JSON,
					Properties: value.AppendJSON(nil, properties.With(revisionProperty, value.String(string(flow.Retracted))))}
			}
		}
		return true
	})
	for _, id := range slices.Sorted(maps.Keys(open)) {
		retractions = append(retractions, open[id])
	}
	return retractions, err
}
