package pipelinerunner

import (
	"context"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline is a stream-processing job. Its input is split into partitions, each processed by one location at a time. With the
// annotation @App:state('local'), the job's state, such as a running count, is not replicated, so it cannot follow a partition to
// another location. This file therefore pins ("fixes") each partition to the location that published its messages.
//
// A location is identified by its replica ID (clock.Origin), and gets a new one if it rejoins. Once a replica has left or was
// evicted (member.Closed), another one processes the rest of its partition, starting with an empty state.

// hasFixedPartitions reports whether the pipeline consumes a stream through a subscription and has unreplicated state.
func (p *Program) hasFixedPartitions() bool {
	return p.subscribed != "" && p.plan.Program.LocalState && !p.def.Scope.Gathers()
}

// localPrefix returns the name prefix of a replica's state tables. A location that rejoins under a new ID must not reuse its old
// tables, because they can contain the effects of commits that the fabric has discarded.
func localPrefix(writer clock.Origin) string { return writer.String() + "/" }

// CheckLocations refuses to restrict a pipeline to d.Locations if its input already decides where it runs: the input is
// geo-partitioned, or the partitions are pinned. With pipeline.Everywhere each location runs on its own, so nothing is pinned.
func (d *Definition) CheckLocations() error {
	if d.Scope.Regional() && d.Locations != "" {
		return d.Scope.refuse("cannot be limited to a list of locations")
	}
	if program, err := pipeline.Read(d.Text); err == nil && d.Locations != "" && program.LocalState && program.Placement != pipeline.Everywhere {
		return errcode.Fail(errcode.BadParameter, "a pipeline with @App:state('local') runs where its messages are published: remove the annotation or the list of locations")
	}
	return nil
}

// fixedAssignment assigns to each current replica the partition of the messages that it publishes.
func fixedAssignment(members member.Table) *partition.Assignment {
	a := &partition.Assignment{Homes: map[string]clock.Origin{}, Fixed: true}
	for _, m := range members.Members() {
		if m.State != member.Closed {
			a.Homes[fabric.OriginPartition(m.Origin)] = m.Origin
			a.Allowed = append(a.Allowed, m.Origin)
		}
	}
	return a
}

// mayOwn reports whether this location may take a partition.
func (s *subscriptionRun) mayOwn(part partition.Partition) bool {
	if !s.program.hasFixedPartitions() {
		return true
	}
	self, members := s.Fabric.Membership()
	publisher, _ := members.ByOrigin(part.Origin)
	return part.Origin == self || publisher.State == member.Closed
}

// dropEarlierTables drops the pipeline's state tables that this location wrote under earlier replica IDs.
func (s *subscriptionRun) dropEarlierTables(ctx context.Context) error {
	self, _ := s.Fabric.Membership()
	v := s.Fabric.View()
	defer closeView(v)
	var drops []fabric.CellsWrite
	tables := s.core.Streams().Tables()
	ofSubscription := fabric.LocalSubscriptionTable(s.subscriptionKey, s.subscription.ID, "")
	err := tables.Each(v, ofSubscription, func(id fabric.TableID, _ int64) bool {
		if !strings.HasPrefix(id.Name, localPrefix(self)) {
			drops = append(drops, fabric.CellsWrite{Table: id, Drop: true})
		}
		return true
	})
	if err == nil && len(drops) > 0 {
		_, err = s.Fabric.Commit(ctx, fabric.Transaction{Cells: drops})
	}
	return err
}
