package pipelinerunner

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// A pipeline with the placement "everywhere" has its log, faults and requests in local streams. If it joins a sharded table, an erasure waits
// until their messages are gone (ShardJoins.StreamHoldup). It does not wait for a location that failover has evicted, and that location
// keeps its local streams. So the erasure leaves a note in the parent, and the location empties those streams when it returns.

// missedOption and a replica id make an option of reserved.Gatherers. It says that such an erasure has not waited for that replica.
const missedOption = "missed/"

// NoteMissedErasure precedes the confirmation of an erasure in a shard that a pipeline of the parent has joined.
func NoteMissedErasure(ctx context.Context, parent *fabric.Fabric) error {
	joins, exists := parent.Collection(reserved.Gatherers)
	if !exists {
		return nil
	}
	_, members := parent.Membership()
	options := map[string]string{}
	for _, m := range slices.Concat(members.Leaving(), members.Closed()) {
		hasReturned := slices.ContainsFunc(members.Remaining(), func(other member.Member) bool { return other.Name == m.Name })
		if option := missedOption + m.Origin.String(); (m.Failed || members.Failover().On()) && !hasReturned && joins.Extra[option] == "" {
			options[option] = "1"
		}
	}
	if len(options) == 0 {
		return nil
	}
	return parent.SchemaUpdate(ctx, fabric.SetProperties(joins.Name, fabric.Properties{Extra: options}))
}

// missedErasureTasks returns the task that empties the streams, if an erasure has not waited for this location.
func (r *Runner) missedErasureTasks() []compute.Task {
	f := r.cfg.Fabric
	joins, exists := f.Collection(reserved.Gatherers)
	if !exists {
		return nil
	}
	var missed []clock.Origin
	_, members := f.Membership()
	for _, m := range members.Closed() {
		if m.Name == r.cfg.Location && joins.Extra[missedOption+m.Origin.String()] != "" {
			missed = append(missed, m.Origin)
		}
	}
	if missed == nil {
		return nil
	}
	return []compute.Task{{Name: "missed erasures", Version: missed[len(missed)-1], Run: func(ctx context.Context, _ func()) error {
		if f.WritesRefused() != nil {
			return compute.ErrRestart
		}
		streams, err := streamsWithJoinedValues(f, missed)
		for _, name := range streams {
			if err := f.Truncate(ctx, name); err != nil {
				return err
			}
			r.cfg.Log.Warn("a local stream of a pipeline was emptied, because it may have shown a data subject that was erased while this location was evicted",
				"fabric", f.Name(), "stream", name)
		}
		return err
	}}}
}

// streamsWithJoinedValues lists the local streams of the pipelines that have joined shards, if they have messages of some replicas.
func streamsWithJoinedValues(parent *fabric.Fabric, origins []clock.Origin) (names []string, err error) {
	v := parent.View()
	defer closeView(v)
	scanErr := v.Each(reserved.Gatherers, "", false, func(d fabric.Document) bool {
		var j ShardJoin
		if err = json.Unmarshal(d.Text, &j); j.Shards == 0 || len(j.Readers) > 0 {
			return err == nil
		}
		for _, name := range j.ownStreams() {
			coll, exists := v.FindStream(name)
			if err != nil || !exists || !coll.Local || coll.Stream == nil || slices.Contains(names, coll.Name) {
				continue
			}
			err = v.EachStamp(coll, func(stamp clock.Stamp, _ uint64) bool {
				found := slices.Contains(origins, stamp.Origin)
				if found {
					names = append(names, coll.Name)
				}
				return !found
			})
		}
		return err == nil
	})
	return names, cmp.Or(err, scanErr)
}
