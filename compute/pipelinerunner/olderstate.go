package pipelinerunner

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// Before feature.Repairs, a pipeline recorded no subjects for a value that several had supplied, or that it had joined from another shard.
// Its rows do not show that. So an erasure waits for all state and messages that could have such a value, unless they are marked as
// newer: the state by Definition.tracedFor, and a message by fabric.SubjectsEnd.

// RecordTracing marks a new definition if no older version can have stored such values in its state.
func (d *Definition) RecordTracing(parent *fabric.Fabric, previous *Definition) {
	d.markJoins(parent, previous)
	if d.Scope.Regional() && !feature.Lacks(parent.FeatureLevel(), feature.Repairs) && (previous == nil || !previous.hasUntracedState(parent)) {
		d.tracedFor = d.Scope.firstDeployedAt
	}
}

// hasUntracedState reports whether the state of a regional pipeline may have such values. It can outlast the query that supplied them.
func (d *Definition) hasUntracedState(parent *fabric.Fabric) bool {
	if d.tracedFor == d.Scope.firstDeployedAt {
		return false
	}
	if d.Scope.shards != "" && d.mayHaveLostJoin(parent) {
		return true
	}
	return slices.ContainsFunc(append(d.earlierPrograms(), d.Text), func(text string) bool {
		program, err := pipeline.Read(text)
		return err != nil || storesWindowResults(program) || d.hasBareKeys(parent) && storesEvents(program) ||
			slices.ContainsFunc(d.Scope.JoinedAcrossShards(parent, program), func(table string) bool { return storesJoined(program, table) })
	})
}

// storesEvents reports whether values of the input may reach the state of a program.
func storesEvents(program *pipeline.Program) bool {
	return slices.ContainsFunc(program.Queries, func(q *pipeline.Query) bool {
		return q.Window != nil || q.Rate != nil || q.UsesCache || q.Pattern != nil || q.StreamJoin != nil
	})
}

// storesWindowResults reports whether the result of a window or total may reach the state of a program.
func storesWindowResults(program *pipeline.Program) bool {
	return storesDerived(program, func(*pipeline.Query) bool { return false }, func(q *pipeline.Query) bool { return q.Window != nil })
}

// hasAlwaysListedSubjects reports whether older versions have also listed all subjects in the messages of a pipeline. That takes its
// first program, because a definition does not keep all earlier ones.
func (d *Definition) hasAlwaysListedSubjects(parent *fabric.Fabric) bool {
	program, err := pipeline.Read(d.Text)
	return err == nil && d.DeployedAt == d.createdMs() && !d.hasBareKeys(parent) && len(d.Scope.JoinedAcrossShards(parent, program)) == 0 &&
		!slices.ContainsFunc(program.Queries, func(q *pipeline.Query) bool { return q.Window != nil || q.Pattern != nil || q.UsesCache })
}

// ownStreamMembers has, for the suffix of each stream of a pipeline, a member that all its messages have. The faults of a function, and
// dead letters, can be in a stream with such a name too.
func ownStreamMembers() map[string]string {
	return map[string]string{FaultsSuffix: "pipeline", OutboxSuffix: "url", LogSuffix: "sink"}
}

// IsUnlisted returns a fabric.Erasure.IsUnlisted for a region.
func IsUnlisted(f *fabric.Fabric) (func(stream string, publishedMs int64, properties, payload []byte) bool, error) {
	parent, err := scope.DefiningFabric(f)
	if err != nil {
		return nil, err
	}
	all, err := List(parent)
	listedSince, members := map[string]int64{}, ownStreamMembers()
	for i := range all {
		if all[i].hasAlwaysListedSubjects(parent) {
			listedSince[all[i].Name] = all[i].createdMs()
		}
	}
	return func(stream string, publishedMs int64, properties, payload []byte) bool {
		for suffix, member := range members {
			name, isOwn := strings.CutSuffix(stream, suffix)
			if since, listed := listedSince[name]; !isOwn || listed && publishedMs >= since {
				continue
			}
			if slices.Contains(fabric.ListedSubjects(properties), fabric.SubjectsEnd) || !json.Valid(payload) {
				return false
			}
			_, found := value.Lazy(payload).Get(member)
			return found
		}
		return false
	}, err
}
