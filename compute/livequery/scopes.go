package livequery

import (
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/compute/scopelog"
)

// errScopeChanged makes a leader attach to another execution.
var errScopeChanged = errors.New("the scope of a live query has changed")

// RegionalCaller is a Caller whose query may read other change logs than that of Scope.Fabric: those of regions and shards or, in a
// region, that of the global collections.
type RegionalCaller interface {
	Caller
	// Inputs returns what the last Run depends on outside Scope.Fabric, given the collections that the query has read.
	Inputs(collections []string) []scopelog.Input
}

// watchOtherScopes follows the other logs that a run has read.
func (e *execution) watchOtherScopes(q *Query, read map[string]bool) {
	if caller, ok := q.caller.(RegionalCaller); ok && read != nil {
		e.otherScopes.Add(q.clock, caller.Inputs(slices.Collect(maps.Keys(read))), e.reads)
	}
}
