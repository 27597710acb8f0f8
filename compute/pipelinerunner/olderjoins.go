package pipelinerunner

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/value"
)

// Older versions store no ShardJoin, so nothing tells of a join that ended before the upgrade. In a fabric whose pipelines they may have
// run, an erasure in a shard therefore assumes that the parent and all shards have joined it.

// HadOlder reports whether a version before feature.Repairs may have run pipelines in a fabric.
func HadOlder(parent *fabric.Fabric) bool { return scope.HadOlder(parent, Collection) }

// markJoins marks a new definition if all its joins with shards will have a ShardJoin, and no location still runs an earlier pipeline of its name.
func (d *Definition) markJoins(ctx context.Context, parent *fabric.Fabric, previous *Definition) {
	if !HadOlder(parent) || previous != nil && previous.mayHaveLostJoin(parent) {
		return
	}
	var sinceMs int64
	if previous != nil {
		sinceMs = previous.joinsKnownSince()
	} else if arrived, err := Find(parent, d.Name); arrived != nil || err != nil { // scope.EnsureDefinitions waits for the logs of others
		return
	}
	if sinceMs == 0 {
		sinceMs = parent.UpgradedSince(ctx, Collection, d.Name)
	}
	d.joinsKnown = scope.TraceMark(d.createdMs(), sinceMs)
}

// joinsKnownSince returns the time from which the pipeline's streams get no values of unrecorded joins, or 0.
func (d *Definition) joinsKnownSince() int64 { return scope.TracedSince(d.joinsKnown, d.createdMs()) }

// mayHaveLostJoin reports whether a pipeline may have joined a shard without a ShardJoin. A definition does not keep all its earlier
// programs, and any table may once have had shards.
func (d *Definition) mayHaveLostJoin(parent *fabric.Fabric) bool {
	if !HadOlder(parent) || d.joinsKnownSince() > 0 {
		return false
	}
	program, err := pipeline.Read(d.Text)
	if err != nil || d.DeployedAt != d.createdMs() {
		return true
	}
	return (!d.Scope.Regional() || d.Scope.shards != "") && slices.ContainsFunc(program.Streams, func(s *pipeline.Stream) bool {
		writes := func(q *pipeline.Query) bool { return q.Into.Target == s.Target }
		return s.Table && (!slices.ContainsFunc(program.Queries, writes) || joinsOrUpdates(program, s.Target))
	})
}

// LostJoinHoldup says which pipeline keeps all erasures in a shard waiting, or returns "". Other regions do not wait.
func LostJoinHoldup(f *fabric.Fabric) (string, error) {
	if _, isShard := region.CutShard(f.Scope.Region); !isShard {
		return "", nil
	}
	parent, err := scope.DefiningFabric(f)
	if err != nil || !HadOlder(parent) {
		return "", err
	}
	return lostJoinHoldup(parent)
}

func lostJoinHoldup(parent *fabric.Fabric) (string, error) {
	all, err := List(parent)
	for i := range all {
		if all[i].mayHaveLostJoin(parent) {
			return "pipeline " + all[i].Name + ": an older version has run it, and may have joined values of the data subject from a sharded table; " +
				"drop it and deploy it again" + scope.OnceUpgraded, err
		}
	}
	return "", err
}

// olderStreamHoldup says which stream of the parent has messages of a pipeline that may have lost a join, or returns "".
func olderStreamHoldup(parent *fabric.Fabric) (reason string, err error) {
	all, err := List(parent)
	knownSince := map[string]int64{}
	for i := range all {
		knownSince[all[i].Name] = all[i].joinsKnownSince()
	}
	v := parent.View()
	defer closeView(v)
	for _, coll := range v.Ground().Schema.All() {
		for suffix, member := range ownStreamMembers() {
			name, isOwn := strings.CutSuffix(coll.Name, suffix)
			if !isOwn || coll.Stream == nil || coll.Placement != nil {
				continue
			}
			found, scanErr := hasMessageBefore(v, coll, max(cmp.Or(knownSince[name], math.MaxInt64), recommittedUntil(coll)), member)
			if err = cmp.Or(err, scanErr); found {
				return "the stream " + coll.Name + " has messages of an older version or an earlier pipeline, which may have joined values of the data subject: " +
					"let them expire, or drop the stream and deploy its pipeline again" + scope.OnceUpgraded, err
			}
		}
	}
	return "", err
}

// hasMessageBefore reports whether a stream has a message from before a time whose payload has some member.
func hasMessageBefore(v *fabric.View, coll *fabric.Collection, ms int64, member string) (found bool, err error) {
	err = stream.EachBatch(v, coll, 0, math.MaxUint64, func(_ uint64, messages []delivery.Message) bool {
		found = slices.ContainsFunc(messages, func(m delivery.Message) bool {
			if m.Stamp.Time.Millis() >= ms || !json.Valid(m.Payload) {
				return false
			}
			_, has := value.Lazy(m.Payload).Get(member)
			return has
		})
		return !found
	})
	return found, err
}
