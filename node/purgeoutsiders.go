package node

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
)

// absentOutsiders returns the former locations of a parent that may have data of a region in their copy of it, or in its salvage files.
// No purge reaches them, so receipts name them.
func absentOutsiders(parent *fabric.Fabric, regionName string) ([]string, error) {
	holders, err := absentFilterHolders(parent, regionName)
	if err != nil {
		return nil, err
	}
	members := parent.Status().Members
	present := namesOfMembers(members.Remaining())
	former := slices.DeleteFunc(namesOfMembers(members.Members()), func(name string) bool { return slices.Contains(present, name) })
	if len(former) == 0 {
		return holders, nil
	}
	if reached, err := hasReachedParent(parent, regionName); err != nil || !reached {
		return holders, err
	}
	return slices.Compact(slices.Sorted(slices.Values(append(holders, former...)))), nil
}

// hasReachedParent reports whether data of a region may ever have been in its parent.
func hasReachedParent(parent *fabric.Fabric, regionName string) (bool, error) {
	sources := subject.SourcesOf(parent, regionName)
	if len(sources.Existing)+len(sources.Dropped) > 0 || matview.MayHaveCopied(parent, regionName) {
		return true, nil
	}
	joins, joinsErr := pipelinerunner.JoinsOf(parent, regionName)
	requests, err := outbox.FindGlobalRequests(parent)
	hadActions, actionsErr := function.HadActionWithHosts(parent) // a call at a former location may have queued a request that nobody else has
	return joins.InParent() || len(requests.All) > 0 || hadActions, cmp.Or(joinsErr, err, actionsErr)
}
