package api

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query"
)

// Applications has what package apply needs besides the verbs.
type Applications struct {
	Service *Service
	Call    *Call
}

// Pin makes this machine, the owner of the location, run the fabric until unpin. Only the owner can write roles.
func (a Applications) Pin(ctx context.Context) (unpin func(), err error) {
	if a.Service.PinFabric == nil {
		return func() {}, nil
	}
	c := a.Call
	c.work.Wait(ctx, func() { unpin = a.Service.PinFabric(c.Tenant, c.FabricName) })
	f, err := a.Service.planet.Fabric(c.Tenant, c.FabricName) // a recall opens it again
	if err != nil {
		unpin()
		return nil, AsError(err)
	}
	c.Fabric = f
	return unpin, nil
}

// RolesFabric returns the fabric that stores the roles of all others.
func (a Applications) RolesFabric() (*fabric.Fabric, error) {
	return a.Service.planet.Fabric(a.Service.access.Home(), SystemFabric)
}

// Limits returns the limits of the tenant and of queries.
func (a Applications) Limits() (TenantLimits, query.Limits) {
	return a.Service.tenants.LimitsOf(a.Call.Tenant), a.Service.queries.Limits()
}

// Fabrics lists all fabrics of the tenant, which count towards its limit.
func (a Applications) Fabrics() []FabricInfo { return a.Service.planet.ListFabrics(a.Call.Tenant) }

// CheckDropRole returns the error of DropRole for a role that a user or API key has.
func (a Applications) CheckDropRole(name string) error {
	return orNil(a.Service.access.CheckUnheld(a.Call.Tenant, a.Call.FabricName, name))
}

// CheckLocations returns the error that a deployment gives for the locations of a pipeline.
func (a Applications) CheckLocations(text string, locations []string) error {
	list, err := PipelinesOf(a.Service).locationList(a.Call, locations)
	d := pipelinerunner.Definition{Text: text, Locations: list}
	return cmp.Or(err, d.CheckLocations())
}
