package registry

import (
	"cmp"
	"strings"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
)

// SystemID is the id of the fabric that every location has.
const SystemID = "_system"

type FabricName struct{ Tenant, Name string }

// Region returns the name of a region of this fabric.
func (f FabricName) Region(name string) FabricName {
	return FabricName{f.Tenant, region.FabricName(f.Name, name)}
}

// RefOf splits a fabric's name into parent and region. Ref.Region is empty if the fabric is not a region.
func RefOf(tenant, name string) regional.Ref {
	parent, regionName := region.SplitFabric(name)
	return regional.Ref{Tenant: tenant, Fabric: parent, Region: regionName}
}

// Named is what never changes of a fabric's registration, for all to read.
type Named struct {
	ID, Tenant, Name string
	Number           uint32 // in store keys
}

func (n Named) Route() machineroute.Fabric {
	return machineroute.Fabric{Tenant: n.Tenant, Name: n.Name}
}

func (n Named) FabricName() FabricName { return FabricName{n.Tenant, n.Name} }

// Ref splits the name of a local fabric into parent and region.
func (n Named) Ref() regional.Ref { return RefOf(n.Tenant, n.Name) }

func (reg *Registration) FabricName() FabricName { return FabricName{reg.Tenant, reg.Name} }

func (reg *Registration) Named() Named { return Named{reg.ID, reg.Tenant, reg.Name, reg.Number} }

const FirstSet = machineroute.FirstSet

// EndpointOf returns the name of a replica set in the mesh, which for the first set is that of the location.
func EndpointOf(location, set string) string {
	if set == FirstSet {
		return location
	}
	return mesh.Endpoint(location, set)
}

// SetOfEndpoint reverses EndpointOf.
func SetOfEndpoint(endpoint string) string {
	_, set, _ := strings.Cut(endpoint, ".")
	return cmp.Or(set, FirstSet)
}

// ParentsFirst moves the regions to the end.
func ParentsFirst(regs []Registration) []Registration {
	var parents, regions []Registration
	for _, reg := range regs {
		if RefOf(reg.Tenant, reg.Name).Region == "" {
			parents = append(parents, reg)
		} else {
			regions = append(regions, reg)
		}
	}
	return append(parents, regions...)
}
