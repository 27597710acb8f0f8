package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// PartitionInfo describes a partition of a global subscription (a consumer group that spans all locations). One location at a time owns each partition.
type PartitionInfo struct {
	Name          string
	Home          string // the location that owns it
	Backlog       int64  // messages that are not acknowledged, as far as this location knows
	BlockedReason string // why no location can handle it now; empty if one can

	State pipelinerunner.Status // set only for pipelines
	ID    string                // its stored name; for the partition of one location's messages, Name is that location's name instead
}

// appendGlobalSubscriptions adds the global subscription of that name, or all if name is empty, to a list of local ones.
func (s Streams) appendGlobalSubscriptions(c *Call, v *fabric.View, coll *fabric.Collection, name string, list []SubscriptionInfo) ([]SubscriptionInfo, error) {
	add := func(g *partition.Subscription) error {
		if g.Spec.Pipeline != "" && !readsWorker(c, g.Spec.Pipeline) {
			return nil
		}
		info, err := s.DescribeGlobal(c, v, coll, g)
		list = append(list, info)
		return err
	}
	l := stream.NewLog(c.Fabric, coll.Name, coll.ID())
	var g *partition.Subscription
	var err error
	if name == "" {
		err = partition.Each(l, add)
	} else if g, err = partition.Lookup(l, name); err == nil && g != nil {
		err = add(g)
	}
	slices.SortFunc(list, func(a, b SubscriptionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return list, err
}

// DescribeGlobal describes a global subscription. It checks no rights.
func (s Streams) DescribeGlobal(c *Call, v *fabric.View, coll *fabric.Collection, g *partition.Subscription) (SubscriptionInfo, error) {
	out := SubscriptionInfo{Name: g.Name, SubscriptionSpec: g.Spec}
	skipped, err := g.Skipped(v, coll)
	if err != nil {
		return out, err
	}
	out.Skipped = int64(skipped)
	state, err := s.service.planet.MeshState(c.Tenant, c.FabricName)
	if err != nil {
		return out, err
	}
	coordinator, err := s.service.delivery(c.Tenant, c.FabricName)
	if err != nil {
		return out, err
	}
	all := g.Partitions()
	_, members := c.Fabric.Membership()
	backlogs, err := g.Backlogs(v, coll, all)
	if err != nil {
		return out, err
	}
	for i, p := range all {
		status, err := g.Status(v, p)
		if err != nil {
			return out, err
		}
		out.Backlog += backlogs[i]
		out.Consumers += coordinator.Subscriptions().Consumers(status.Key)
		if status.Term == "" && backlogs[i] == 0 {
			continue // the partition is empty, and no location has claimed it yet
		}
		home, _ := members.ByOrigin(status.Home)
		info := PartitionInfo{Name: p.Name, ID: p.Name, Home: state.Names[status.Home], Backlog: backlogs[i], BlockedReason: blockedReason(&state, &home)}
		if p.Origin != 0 { // the partition holds the messages that one location published
			info.Name = state.Names[p.Origin]
		}
		out.Partitions = append(out.Partitions, info)
	}
	return out, nil
}

// blockedReason explains why the location that owns a partition (its home) cannot
// hand it over, or returns "". Messages for users call a partition a slice.
func blockedReason(state *MeshState, home *member.Member) string {
	name := state.Names[home.Origin]
	i := slices.IndexFunc(state.Locations, func(l Location) bool { return l.Name == home.Name && l.Incarnation == home.Incarnation })
	switch {
	case i < 0:
		return fmt.Sprintf("%s has left the fabric, and its successor is not named yet", name)
	case state.Locations[i].Local || state.Locations[i].State == "up":
		return ""
	case state.Locations[i].State == "evicting":
		return fmt.Sprintf("%s is being evicted: another location continues when that is complete", name)
	}
	return fmt.Sprintf("%s is unreachable from here: check the location and its links; the slice continues when it is reachable again", name)
}
