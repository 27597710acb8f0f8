package api

import (
	"cmp"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// Tree is the planned route of one location's writes to the other members of a fabric (the locations that hold it).
// A large fabric has no full mesh, so members relay each other's writes.
type Tree struct {
	Origin string     // the writing location
	Direct bool       // the fabric is a full mesh: the writing location sends to every member itself
	Nodes  []TreeNode // each node comes after its parent, the Feeder
}

// TreeNode is a member that receives the writes of the location at the tree's root.
type TreeNode struct {
	Name   string
	Feeder string        // the neighbour that sends them
	Hops   int           // links between the origin and this member
	Delay  time.Duration // one way over these links, estimated from distances
}

// TreeOf computes the replication tree of a location from the locally known membership. An empty name means this location. Like the replication plan, the tree
// ignores failed links and locations.
func TreeOf(s *Service, c *Call, location string) (Tree, error) {
	f, err := s.planet.Fabric(c.Tenant, c.FabricName)
	if err != nil {
		return Tree{}, AsError(err)
	}
	location = cmp.Or(location, s.planet.Local().Name)
	members := f.Status().Members
	origin, found := members.ByName(location)
	if !found {
		return Tree{}, Fail(LocationNotFound, "%s is not a member of fabric %s", quote(location), quote(c.FabricName))
	}
	plan := s.plans.Of(members)
	children := map[clock.Origin][]member.Member{}
	for _, m := range members.Remaining() {
		if m.Origin != origin.Origin {
			feeder := plan.Feeder(origin.Origin, m.Origin)
			children[feeder] = append(children[feeder], m)
		}
	}
	tree := Tree{Origin: location, Direct: plan.Complete()}
	var descend func(feeder member.Member, parent TreeNode)
	descend = func(feeder member.Member, parent TreeNode) {
		for _, m := range children[feeder.Origin] {
			delay := parent.Delay + mesh.RoundTrip(memberPlace(feeder), memberPlace(m))/2
			node := TreeNode{Name: m.Name, Feeder: feeder.Name, Hops: parent.Hops + 1, Delay: delay}
			tree.Nodes = append(tree.Nodes, node)
			descend(m, node)
		}
	}
	descend(origin, TreeNode{})
	return tree, nil
}

func memberPlace(m member.Member) mesh.Place {
	return mesh.Place{ID: m.Name, Latitude: m.Latitude, Longitude: m.Longitude}
}
