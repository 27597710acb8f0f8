package pipelinerunner

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/stream"
)

// A pipeline with the placement "everywhere" has its log, faults and requests in local streams. If it joins a sharded table, an erasure waits
// until their messages are gone (ShardJoins.StreamHoldup). It does not wait for an evicted location, which with failover
// keeps its local streams. So the erasure leaves a note in the parent (stream.MissedErasureOption). When the location returns, it
// refuses reads of those streams until it has emptied them. The note also keeps its unsent messages out of global streams and conflicts.

// NoteMissedErasure precedes the confirmation of an erasure in a shard that a pipeline of the parent has joined.
func NoteMissedErasure(ctx context.Context, parent *fabric.Fabric) error {
	joins, exists := parent.Collection(reserved.Gatherers)
	if !exists {
		return nil
	}
	streams, err := streamsWithJoinedValues(parent)
	if err != nil || streams == "" {
		return err
	}
	_, members := parent.Membership()
	options := map[string]string{}
	for _, m := range slices.Concat(members.Leaving(), members.Closed()) {
		hasReturned := slices.ContainsFunc(members.Remaining(), func(other member.Member) bool { return other.Name == m.Name })
		if option := stream.MissedErasureOption + m.Origin.String(); !hasReturned && joins.Extra[option] != streams {
			options[option] = streams
		}
	}
	if len(options) == 0 {
		return nil
	}
	return parent.SchemaUpdate(ctx, fabric.SetProperties(joins.Name, fabric.Properties{Extra: options}))
}

// streamsWithJoinedValues lists the own streams of the pipelines that have joined shards in the parent, separated by spaces.
func streamsWithJoinedValues(parent *fabric.Fabric) (_ string, err error) {
	v := parent.View()
	defer closeView(v)
	var names []string
	scanErr := v.Each(reserved.Gatherers, "", false, func(d fabric.Document) bool {
		var j ShardJoin
		if err = json.Unmarshal(d.Text, &j); j.Shards > 0 && len(j.Readers) == 0 {
			names = append(names, j.ownStreams()...)
		}
		return err == nil
	})
	slices.Sort(names)
	return strings.Join(slices.Compact(names), " "), cmp.Or(err, scanErr)
}

// missedErasureTasks returns a task for each local stream that must be emptied.
func (r *Runner) missedErasureTasks() (tasks []compute.Task, err error) {
	f := r.cfg.Fabric
	if joins, exists := f.Collection(reserved.Gatherers); !exists || len(joins.Extra) == 0 {
		return nil, nil
	}
	v := f.View()
	defer closeView(v)
	for _, coll := range v.Collections() {
		if coll.Stream == nil {
			continue
		}
		oldest, readErr := stream.MissedErasure(v, &coll)
		if err = cmp.Or(err, readErr); oldest.IsZero() {
			continue
		}
		tasks = append(tasks, compute.Task{Name: "missed erasure in " + coll.Name, Version: oldest, Run: func(ctx context.Context, _ func()) error {
			if f.WritesRefused() != nil {
				return compute.ErrRestart
			}
			if err := f.Truncate(ctx, coll.Name); err != nil {
				return err
			}
			r.cfg.Log.Warn("a local stream of a pipeline was emptied, because it may have shown a data subject that was erased while this location was evicted",
				"fabric", f.Name(), "stream", coll.Name)
			return nil
		}})
	}
	return tasks, err
}
