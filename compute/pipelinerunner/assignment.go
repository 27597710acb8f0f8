package pipelinerunner

import (
	"cmp"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// A pipeline (a streaming SQL program) reads a replicated stream in partitions, and one location at a time processes each. A user can
// limit the pipeline to a list of locations. Each partition is then assigned to one of them, which takes it as soon as it can. While
// that location is unreachable, another listed one takes over. Locations that are not on the list process nothing.

// LocationNames returns the locations that may run the pipeline, or nil when all may.
func (d *Definition) LocationNames() []string { return splitList(d.Locations) }

// RunsAt reports whether a location may run the pipeline.
func (d *Definition) RunsAt(location string) bool {
	return d.Locations == "" || slices.Contains(d.LocationNames(), location)
}

// Stranded reports whether the pipeline is limited to locations that have all left the fabric.
func (d *Definition) Stranded(members member.Table) bool {
	return d.Locations != "" && len(d.listedMembers(members)) == 0
}

// listedMembers returns the listed locations that are members of the fabric.
func (d *Definition) listedMembers(members member.Table) (listed []member.Member) {
	for _, name := range d.LocationNames() {
		if m, joined := members.ByName(name); joined {
			listed = append(listed, m)
		}
	}
	return listed
}

// updateAssignment recomputes which location should own each partition, because locations join and leave the fabric.
func (s *subscriptionRun) updateAssignment() {
	_, members := s.Fabric.Membership()
	// If the pipeline's state is not replicated, each partition stays at the location that published its messages.
	if s.program.hasFixedPartitions() {
		s.partitionSet.Assign(fixedAssignment(members))
		return
	}
	now := s.Clock.Monotonic()
	if now < s.nextAssign {
		return
	}
	s.nextAssign = now + partition.PollInterval
	s.partitionSet.Assign(s.program.def.assignment(s.subscription.Partitions(), members, s.RoundTrip))
}

// assignment chooses a listed location for each partition, or returns nil without a list. A partition that holds the messages
// published at one location (part.Origin is its replica id) goes to the listed location nearest to it. Other partitions are spread
// evenly. All locations compute the same assignment, since they know the same members.
func (d *Definition) assignment(parts []partition.Partition, members member.Table, roundTrip func(a, b *member.Member) time.Duration) *partition.Assignment {
	if d.Locations == "" {
		return nil
	}
	a, listed := &partition.Assignment{Homes: map[string]clock.Origin{}}, d.listedMembers(members)
	if len(listed) == 0 {
		return a
	}
	for _, m := range listed {
		a.Allowed = append(a.Allowed, m.Origin)
	}
	for i, part := range parts {
		owner := listed[i%len(listed)]
		if from, known := members.ByOrigin(part.Origin); known {
			owner = slices.MinFunc(listed, func(x, y member.Member) int { return cmp.Compare(roundTrip(&from, &x), roundTrip(&from, &y)) })
		}
		a.Homes[part.Name] = owner.Origin // the preferred owner; the others in Allowed take over while it is unreachable
	}
	return a
}
