package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Role is a role of a fabric: its name, and what it allows in the form of package policy.
type Role struct {
	Name  string
	Rules value.Value
}

// The roles that every fabric has. They cannot be changed.
const (
	RoleRead  = "read"
	RoleWrite = "write"
	RoleAdmin = "admin"
)

// BuiltIn tells whether every fabric has a role of this name.
func BuiltIn(role string) bool { return role == RoleRead || role == RoleWrite || role == RoleAdmin }

// builtIn is what such a role allows.
func builtIn(role string) value.Value {
	return value.Object(one("fabric", value.Array(value.String(role))))
}

// roleMost bounds the name of a role, so that it fits into a key behind tenant and fabric.
const roleMost = 64

// CheckRole tells whether the name of a role has the right form.
func CheckRole(name string) error {
	if len(name) > roleMost {
		return fmt.Errorf("%w: the name of a role has at most %d bytes", ErrBadArgument, roleMost)
	}
	return checkName("role", name, "_-.")
}

func roleKey(tenant, fabric, name string) string { return tenant + ":" + fabric + ":" + name }

// SetRole makes or replaces a role of a fabric.
func (b *rolebook) SetRole(ctx context.Context, tenant, in string, r Role) error {
	if err := CheckRole(r.Name); err != nil {
		return err
	}
	if BuiltIn(r.Name) {
		return fmt.Errorf("%w: the role %s is the same in every fabric; choose another name", ErrBadArgument, r.Name)
	}
	rules, err := policy.ParseRole(r.Rules)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadArgument, err)
	}
	doc := value.Object(one("tenant", value.String(tenant)), one("fabric", value.String(in)), one("role", value.String(r.Name)), one("rules", rules.Value()))
	w := fabric.NewWrite(fabric.Upsert, rolesCollection, roleKey(tenant, in, r.Name), doc)
	_, err = b.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	if fabric.CodeOf(err) == fabric.CollectionNotFound { // the planet is from before there were roles
		if err = b.collections(ctx); err == nil {
			_, err = b.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
		}
	}
	return err
}

func roleOf(doc value.Value) Role {
	rules, _ := doc.Get("rules")
	return Role{Name: text(doc, "role"), Rules: rules}
}

// Role describes one role of a fabric.
func (b *rolebook) Role(tenant, in, name string) (Role, error) {
	if BuiltIn(name) {
		return Role{Name: name, Rules: builtIn(name)}, nil
	}
	doc, found, err := b.read(rolesCollection, roleKey(tenant, in, name))
	if err == nil && !found {
		err = fmt.Errorf("%w: %s", ErrRoleNotFound, name)
	}
	return roleOf(doc), err
}

// Roles lists the roles of a fabric: those that every fabric has, then its own by name.
func (b *rolebook) Roles(tenant, in string) ([]Role, error) {
	var out []Role
	for _, name := range []string{RoleRead, RoleWrite, RoleAdmin} {
		out = append(out, Role{Name: name, Rules: builtIn(name)})
	}
	err := b.scanPrefix(rolesCollection, roleKey(tenant, in, ""), func(doc value.Value) { out = append(out, roleOf(doc)) })
	return out, err
}

// DropRole removes a role that nobody has.
func (b *rolebook) DropRole(ctx context.Context, tenant, in, name string) error {
	if BuiltIn(name) {
		return fmt.Errorf("%w: every fabric has the role %s", ErrBadArgument, name)
	}
	if _, err := b.Role(tenant, in, name); err != nil {
		return err
	}
	var having []string
	err := b.eachHolder(tenant, func(h Holder, held *held) {
		if slices.Contains(held.roles[in], name) {
			having = append(having, h.String())
		}
	})
	if err != nil {
		return err
	}
	if len(having) > 0 {
		const most = 5
		more := ""
		if n := len(having) - most; n > 0 {
			having, more = having[:most], fmt.Sprintf(" and %d more", n)
		}
		return fmt.Errorf("%w: %s is had by %s%s", ErrRoleInUse, name, strings.Join(having, ", "), more)
	}
	key := roleKey(tenant, in, name)
	_, err = b.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Remove, rolesCollection, key, value.Null())}})
	if fabric.CodeOf(err) == fabric.NotFound {
		return fmt.Errorf("%w: %s", ErrRoleNotFound, name)
	}
	return err
}

// eachHolder visits the users and API keys of a tenant.
func (b *rolebook) eachHolder(tenant string, visit func(Holder, *held)) error {
	err := b.scan(usersCollection, tenant, func(doc value.Value) {
		held := heldOf(doc)
		visit(Holder{Tenant: tenant, Name: text(doc, "user")}, &held)
	})
	if err != nil {
		return err
	}
	return b.scan(keysCollection, tenant, func(doc value.Value) {
		held := heldOf(doc)
		visit(Holder{Tenant: tenant, Name: text(doc, "keyid"), Key: true}, &held)
	})
}

// ForgetFabric removes the roles of a fabric that is gone, and who had them: a later fabric of that name is another one.
// Whoever had roles in it alone has none then, and whoever had grants in it alone stays limited to fabrics.
func (b *rolebook) ForgetFabric(ctx context.Context, tenant, in string) error {
	var writes []fabric.Write
	err := b.scanPrefix(rolesCollection, roleKey(tenant, in, ""), func(doc value.Value) {
		w := fabric.NewWrite(fabric.Remove, rolesCollection, roleKey(tenant, in, text(doc, "role")), value.Null())
		w.IgnoreAbsent = true
		writes = append(writes, w)
	})
	if err != nil {
		return err
	}
	err = b.eachHolder(tenant, func(h Holder, held *held) {
		var patch []value.Member
		if _, ok := held.roles[in]; ok {
			patch = append(patch, one(rolesMember, value.Object(one(in, value.Null()))))
		}
		if _, ok := held.grants[in]; ok {
			left := []value.Member{one(in, value.Null())}
			if held.roles == nil && len(held.grants) == 1 { // who has no grant at all is not limited any more
				left = append(left, one(Default, value.Object(one(fabricMember, value.String(string(ReadWrite))))))
			}
			patch = append(patch, one(grantsMember, value.Object(left...)))
		}
		if patch != nil {
			collection, key := h.place()
			w := fabric.NewWrite(fabric.Update, collection, key, value.Object(patch...))
			w.KeepNull = false
			writes = append(writes, w)
		}
	})
	if err != nil || len(writes) == 0 {
		return err
	}
	_, err = b.system.Commit(ctx, fabric.Transaction{Writes: writes})
	return err
}
