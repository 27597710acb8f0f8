package access

import (
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Profile returns an identity's roles in a fabric and the attributes that their conditions
// see. An unrestricted identity has the role admin.
func (b *rolebook) Profile(id Identity, fabric string) (roles []string, attributes value.Value, err error) {
	fabric, _ = region.SplitFabric(fabric) // a region has the roles of its parent fabric
	entitled, err := b.entitlementsOf(id, fabric)
	if entitled.unrestricted || id.Root() {
		entitled.roles = []string{RoleAdmin}
	}
	return entitled.roles, overlay(value.Object(field("user", value.String(id.User))), entitled.attributes), err
}
