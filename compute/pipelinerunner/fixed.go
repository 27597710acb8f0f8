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

// With @App:state('local'), state tables are not replicated. Each partition holds the messages of one origin (one incarnation
// of a location), and is pinned, or "fixed", to that origin. Once the origin is closed, because it has left or was evicted,
// another location processes the remaining messages with an empty state.

// hasFixedPartitions reports whether the partitions of the program's subscription have local state.
func (p *Program) hasFixedPartitions() bool { return p.subscribed != "" && p.plan.Program.LocalState }

// localPrefix returns the name prefix of the local tables that an incarnation writes. A later incarnation must not reuse them,
// because they can contain the effects of commits that the fabric has discarded.
func localPrefix(writer clock.Origin) string { return writer.String() + "/" }

// CheckLocations refuses a list of locations for a pipeline whose partitions cannot move.
func (d *Definition) CheckLocations() error {
	if d.Scope.Regional() && d.Locations != "" {
		return d.Scope.refuse("cannot be limited to a list of locations")
	}
	if program, err := pipeline.Read(d.Text); err == nil && d.Locations != "" && program.LocalState && program.Placement != pipeline.Everywhere {
		return errcode.Fail(errcode.BadParameter, "a pipeline with @App:state('local') runs where its messages are published: remove the annotation or the list of locations")
	}
	return nil
}

// fixedAssignment makes each origin that is not closed the owner (home) of its own partition.
func fixedAssignment(members member.Table) *partition.Assignment {
	a := &partition.Assignment{Homes: map[string]clock.Origin{}, Fixed: true}
	for _, m := range members.Members() {
		if m.State != member.Closed {
			a.Homes[fabric.OriginPartition(m.Origin)], a.Allowed = m.Origin, append(a.Allowed, m.Origin)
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
	origin, _ := members.ByOrigin(part.Origin)
	return part.Origin == self || origin.State == member.Closed
}

// dropEarlierTables drops the local state tables that earlier incarnations of this location have left behind.
func (s *subscriptionRun) dropEarlierTables(ctx context.Context) error {
	self, _ := s.Fabric.Membership()
	v := s.Fabric.View()
	defer closeView(v)
	var drops []fabric.CellsWrite
	err := s.core.Streams().Tables().Each(v, fabric.LocalSubscriptionTable(s.subscriptionKey, s.subscription.ID, ""), func(id fabric.TableID, _ int64) bool {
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
