package pipelinerunner

import (
	"context"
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

// RecordTracing marks a new definition if no older version can have stored such values in its state. It must follow scope.EnsureDefinitions.
func (d *Definition) RecordTracing(ctx context.Context, parent *fabric.Fabric, previous *Definition) {
	if feature.Lacks(parent.FeatureLevel(), feature.Repairs) || HadOlder(parent) && !parent.AllUpgraded() {
		return
	}
	d.markJoins(ctx, parent, previous)
	if d.Scope.Regional() && (previous == nil || !previous.hasUntracedState(parent)) {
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

// CombinesIn returns the regions in which a pipeline can make one row from the events of several subjects of a region. An erasure at
// 0.4.0 deletes such a row even if it is undelivered.
func (d *Definition) CombinesIn(parent *fabric.Fabric, name string) []string {
	if p := scope.Placement(parent, d.Scope.input); p == nil || !p.Includes(name) {
		return nil
	}
	if !slices.ContainsFunc(append(d.earlierPrograms(), d.Text), func(text string) bool {
		program, err := pipeline.Read(text)
		return err != nil || storesEvents(program) || slices.ContainsFunc(program.Queries, func(q *pipeline.Query) bool { return q.Join != nil })
	}) {
		return nil
	}
	if d.Scope.gatherer != "" {
		return []string{name, d.Scope.gatherer}
	}
	return []string{name}
}

// ownStreamMembers has, for the suffix of each stream of a pipeline, a member that all its messages have. The faults of a function, and
// dead letters, can be in a stream with such a name too.
func ownStreamMembers() map[string]string {
	return map[string]string{FaultsSuffix: "pipeline", OutboxSuffix: "url", LogSuffix: "sink"}
}

// IsUnlisted is the fabric.Erasure.IsUnlisted of a region. It does not ask for the pipeline's program, because a lagging location can still
// run an earlier pipeline of that name.
func IsUnlisted(stream string, properties, payload []byte) bool {
	for suffix, member := range ownStreamMembers() {
		if !strings.HasSuffix(stream, suffix) {
			continue
		}
		if slices.Contains(fabric.ListedSubjects(properties), fabric.SubjectsEnd) || !json.Valid(payload) {
			return false
		}
		_, found := value.Lazy(payload).Get(member)
		return found
	}
	return false
}
