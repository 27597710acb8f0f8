package access

import "github.com/selvedge-db/selvedge/value"

// Profile gives the roles that an identity has in a fabric, and the attributes that their conditions see. An identity without
// limits has the role admin.
func (b *rolebook) Profile(id Identity, fabric string) (roles []string, attributes value.Value, err error) {
	has, err := b.standing(id, fabric)
	if has.all || id.Root() {
		has.roles = []string{RoleAdmin}
	}
	return has.roles, over(value.Object(one("user", value.String(id.User))), has.attributes), err
}
