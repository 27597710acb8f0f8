package erasure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/outbox"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// absentOutsiders returns the former locations of a parent. Each may have data of a region: in its copy of the parent, in salvage files,
// or in the memory of a query, of which nothing keeps a record. No purge reaches them, so receipts name them.
func (s *Service) absentOutsiders(parent *fabric.Fabric, regionName string) ([]string, error) {
	holders, err := s.absentFilterHolders(parent, regionName)
	if err != nil {
		return nil, err
	}
	members := parent.Status().Members
	present := directory.NamesOfMembers(members.Remaining())
	former := slices.DeleteFunc(directory.NamesOfMembers(members.Members()), func(name string) bool { return slices.Contains(present, name) })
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

// removedMachinesCall asks the parent at a location for the names of that location's former machines and sets.
var removedMachinesCall = call.Call[call.None, []string]{Method: "removed-machines.1", From: call.AnyLocation, To: call.Parent, Shows: region.NoData, Request: call.Empty()}

// removedMachines returns subject.Confirmation.RemovedMachines for some purged subjects. Only an erasure has a receipt, so a move asks no outsider.
func (p parentPurger) removedMachines(ctx context.Context, hashes []string) ([]string, error) {
	ref := p.region.Named().Ref()
	names, err := p.Sets.RemovedMachines(ctx)
	erasedAt, erasedErr := subject.ErasedAtWithAliases(p.region.Fabric(), hashes)
	if err = cmp.Or(err, erasedErr); err != nil || len(erasedAt) == 0 {
		return names, err
	}
	outsiders, err := p.outsidersWithData()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, location := range outsiders {
		removed, err := removedMachinesCall.SendAt(ctx, p.Regions, location, parentOf(ref), call.None{})
		if err != nil {
			return nil, fmt.Errorf("location %s must be up and upgraded, with all its replica sets: %w", location, err)
		}
		for _, name := range removed {
			names = append(names, subject.OutsiderMachine(location, name))
		}
	}
	return names, nil
}

// outsidersWithData returns the present outsiders whose copy of the parent may ever have had data of the region.
func (p parentPurger) outsidersWithData() ([]string, error) {
	name := p.region.Named().Ref().Region
	locations, err := p.registered(func(parent local.Copy) ([]string, error) {
		if reached, err := hasReachedParent(parent.Fabric(), name); err != nil {
			return nil, err
		} else if reached {
			return p.locations(parent)
		}
		holders, err := p.filterHolders(parent, name)
		readers, readersErr := local.InView(p.region.Fabric(), p.Readers.LiveReaders)
		return slices.Compact(slices.Sorted(slices.Values(append(holders, readers...)))), cmp.Or(err, readersErr)
	})
	return slices.DeleteFunc(locations, func(location string) bool { return location == p.Name }), err
}
