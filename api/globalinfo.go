package api

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// PartitionInfo shows an operator where a global subscription, a consumer group that spans all locations, is behind or stuck.
// Its messages are divided into partitions, for example by key or by publishing location. One location at a time owns and consumes each.
type PartitionInfo struct {
	Name          string // the publishing location if messages are divided that way, otherwise ID
	Home          string // the location that owns it
	Backlog       int64  // messages that are not acknowledged, as far as this location knows
	Delayed       int64  `json:",omitempty"` // the part of Backlog that is not due yet; only CountDelayed sets it
	BlockedReason string // why no location can handle it now; empty if one can

	State pipelinerunner.Status // set only if the consumer is a pipeline (a stream processing job)
	ID    string                // the name under which the partition is stored
}

// appendGlobalSubscriptions adds the global subscription of that name, or all if name is empty, to a list of local ones.
func (s Streams) appendGlobalSubscriptions(c *Call, v *fabric.View, coll *fabric.Collection, name string, list []SubscriptionInfo) ([]SubscriptionInfo, error) {
	add := func(sub *partition.Subscription) error {
		if sub.Spec.Pipeline != "" && !readsWorker(c, sub.Spec.Pipeline) {
			return nil // hide the subscription of a pipeline whose code the caller may not read
		}
		info, err := s.DescribeGlobal(c, v, coll, sub)
		list = append(list, info)
		return err
	}
	l := stream.NewLog(c.Fabric, coll.Name, coll.ID())
	var sub *partition.Subscription
	var err error
	if name == "" {
		err = partition.Each(l, add)
	} else if sub, err = partition.Lookup(l, name); err == nil && sub != nil {
		err = add(sub)
	}
	slices.SortFunc(list, func(a, b SubscriptionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return list, err
}

// DescribeGlobal reports a global subscription's backlog and partition owners. coll is its stream, and v a read snapshot. It checks no rights.
func (s Streams) DescribeGlobal(c *Call, v *fabric.View, coll *fabric.Collection, sub *partition.Subscription) (SubscriptionInfo, error) {
	out := SubscriptionInfo{Name: sub.Name, SubscriptionSpec: sub.Spec}
	skipped, err := sub.Skipped(v, coll) // messages that expired before they were consumed
	if err != nil {
		return out, err
	}
	out.Skipped = int64(skipped)
	mesh, err := s.service.planet.MeshState(c.Tenant, c.FabricName) // the locations' names and reachability
	if err != nil {
		return out, err
	}
	coordinator, err := s.service.delivery(c.Tenant, c.FabricName)
	if err != nil {
		return out, err
	}
	all := sub.Partitions()
	_, members := c.Fabric.Membership()
	backlogs, err := sub.Backlogs(v, coll, all)
	if err != nil {
		return out, err
	}
	for i, p := range all {
		status, err := sub.Status(v, p)
		if err != nil {
			return out, err
		}
		out.Backlog += backlogs[i]
		out.Consumers += coordinator.Subscriptions().Consumers(status.Key)
		if neverOwned := status.Term == ""; neverOwned && backlogs[i] == 0 {
			continue
		}
		owner, _ := members.ByOrigin(status.Home)
		info := PartitionInfo{Name: p.Name, ID: p.Name, Home: mesh.Names[status.Home], Backlog: backlogs[i], BlockedReason: blockedReason(&mesh, &owner)}
		if p.Origin != 0 { // the partition holds the messages that one location published
			info.Name = mesh.Names[p.Origin]
		}
		out.Partitions = append(out.Partitions, info)
	}
	return out, nil
}

// CountDelayed counts the messages in a subscription's backlog that are not due yet, up to limit, and notes them in its partitions.
func (s Streams) CountDelayed(c *Call, streamName string, info *SubscriptionInfo, limit int64) (total int64, _ error) {
	if info.Backlog == 0 {
		return 0, nil
	}
	v, coll, err := openStream(c, streamName, policy.Read)
	if err != nil {
		return 0, err
	}
	defer shut(v)
	l, now := stream.NewLog(c.Fabric, coll.Name, coll.ID()), s.service.Now()
	sub, err := partition.Lookup(l, info.Name)
	if err != nil {
		return 0, err
	}
	if sub == nil {
		total, err = l.CountDelayed(v, coll, info.Name, now, limit)
		return min(total, info.Backlog), err
	}
	for _, p := range sub.Partitions() {
		i := slices.IndexFunc(info.Partitions, func(one PartitionInfo) bool { return one.ID == p.Name && one.Backlog > 0 })
		if i < 0 {
			continue
		}
		n, err := sub.CountDelayed(v, coll, p, now, limit-total)
		if err != nil {
			return 0, err
		}
		info.Partitions[i].Delayed = min(n, info.Partitions[i].Backlog) // the backlog is of an earlier view
		total += info.Partitions[i].Delayed
	}
	return total, nil
}

// blockedReason explains why a partition is stuck with its owner, or returns "". Messages for users call a partition a slice.
func blockedReason(mesh *MeshState, owner *member.Member) string {
	name := mesh.Names[owner.Origin]
	i := slices.IndexFunc(mesh.Locations, func(l Location) bool { return l.Name == owner.Name && l.Incarnation == owner.Incarnation })
	switch {
	case i < 0: // it has left, or has rejoined as a new replica (incarnation)
		return fmt.Sprintf("%s has left the fabric, and its successor is not named yet", name)
	case mesh.Locations[i].Local || mesh.Locations[i].State == "up":
		return ""
	case mesh.Locations[i].State == "evicting":
		return fmt.Sprintf("%s is being evicted: another location continues when that is complete", name)
	}
	return fmt.Sprintf("%s is unreachable from here: check the location and its links; the slice continues when it is reachable again", name)
}
