package access

import (
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Profile returns an identity's roles in a fabric and the attributes that their conditions
// see. An unrestricted identity has the role admin.
func (b *rolebook) Profile(id Identity, fabric string) (roles []string, attributes value.Value, err error) {
	fabric, _ = region.SplitFabric(fabric) // a region has the roles of its parent fabric
	member, err := b.entitlementsOf(id, fabric)
	if member.unrestricted || id.Root() {
		member.roles = []string{RoleAdmin}
	}
	return member.roles, overlay(value.Object(field("user", value.String(id.User))), member.attributes), err
}
