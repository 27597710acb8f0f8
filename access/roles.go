package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Roles that were set by hand (for the others, see deployedroles.go) are documents in the system fabric. They are keyed by fabric
// name, and a name can be reused: a location that is cut off may set a role for "shop" while another drops "shop" and creates it again.
// That late write must grant nothing in the new fabric. So writes carry a marker with the creation ids of the fabric that they were
// meant for, and a role with the marker of a dropped fabric is stale: it counts as missing.

// Role is a named role of a fabric. Rules has the form that package policy defines.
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

// IsBuiltInRole reports whether every fabric has a role of this name.
func IsBuiltInRole(role string) bool {
	return role == RoleRead || role == RoleWrite || role == RoleAdmin
}

// builtInRules returns the rules of a built-in role.
func builtInRules(role string) value.Value {
	rules, _ := policy.Builtin(role)
	return rules.Value()
}

// maxRoleNameBytes lets a role's name fit into a key after the tenant and the fabric.
const maxRoleNameBytes = 64

// CheckRole validates the name of a role.
func CheckRole(name string) error {
	if len(name) > maxRoleNameBytes {
		return fmt.Errorf("%w: the name of a role has at most %d bytes", ErrBadArgument, maxRoleNameBytes)
	}
	return checkName("role", name, "_-.")
}

func roleKey(tenant, fabric, name string) string { return tenant + ":" + fabric + ":" + name }

// parse validates a role that is to be stored.
func (r Role) parse() (policy.Role, error) {
	if err := CheckRole(r.Name); err != nil {
		return policy.Role{}, err
	}
	if IsBuiltInRole(r.Name) {
		return policy.Role{}, fmt.Errorf("%w: the role %s is the same in every fabric; choose another name", ErrBadArgument, r.Name)
	}
	rules, err := policy.ParseRole(r.Rules)
	if err != nil {
		return rules, fmt.Errorf("%w: %w", ErrBadArgument, err)
	}
	return rules, nil
}

// SetRole creates or replaces a role of a fabric. It overrides the deployed rules until a deploy changes the role again.
func (b *rolebook) SetRole(ctx context.Context, tenant, fabricName string, r Role) error {
	return b.setRole(ctx, tenant, fabricName, r, nil)
}

func (b *rolebook) setRole(ctx context.Context, tenant, fabricName string, r Role, versions []value.Member) error {
	rules, err := r.parse()
	if err != nil {
		return err
	}
	doc := value.Object(field("tenant", value.String(tenant)), field("fabric", value.String(fabricName)), field("role", value.String(r.Name)), field("rules", rules.Value()))
	target, err := b.fabrics.current(tenant, fabricName)
	if err != nil {
		return err
	}
	// The upsert removes earlier markers and versions, so setting a stale role again repairs it.
	for _, m := range slices.Concat(target.newMarker(), b.newVersion(value.Path{rulesMember}, rules.Value()), versions) {
		doc = doc.With(m.Name, m.Value)
	}
	w := fabric.NewWrite(fabric.Upsert, rolesCollection, roleKey(tenant, fabricName, r.Name), doc)
	if err := b.collections(ctx, rolesCollection, configCollection); err != nil { // a version without roles may have created the planet
		return err
	}
	b.editing.Lock()
	defer b.editing.Unlock()
	edit, replaced, err := b.newEdit(tenant, fabricName, r.Name)
	if err == nil {
		err = b.clearRemoved(ctx, w.Collection, w.Key)
	}
	if err == nil {
		_, err = b.system.Commit(ctx, fabric.Transaction{Writes: append([]fabric.Write{w, edit}, replaced...)})
	}
	return err
}

func roleOf(doc value.Value) Role {
	rules, _ := doc.Get("rules")
	return Role{Name: text(doc, "role"), Rules: rules}
}

// Role returns one role of a fabric. If fabricName names a geo-partition (region) of a fabric, that fabric's roles apply.
func (b *rolebook) Role(tenant, fabricName, name string) (Role, error) {
	fabricName, _ = region.SplitFabric(fabricName)
	if name == RoleMonitor {
		return Role{}, errMonitorRole
	}
	if IsBuiltInRole(name) {
		return Role{Name: name, Rules: builtInRules(name)}, nil
	}
	doc, found, err := b.effectiveRole(b.currentApplication(tenant, fabricName), tenant, fabricName, name)
	if err != nil {
		return Role{}, err
	}
	if !found {
		return Role{}, fmt.Errorf("%w: %s", ErrRoleNotFound, name)
	}
	stale, err := b.fabrics.isStale(tenant, fabricName, fabricMarkersOf(doc))
	if stale {
		return Role{}, fmt.Errorf("%w: %s %w", ErrRoleNotFound, name, errStaleRole)
	}
	return roleOf(doc), err
}

var errStaleRole = errors.New("has received a write for a dropped fabric of the same name, so its holders have no access; set the role again")

// Roles returns the built-in roles and then the fabric's own, sorted by name.
func (b *rolebook) Roles(tenant, fabricName string) ([]Role, error) {
	var out []Role
	for _, name := range []string{RoleRead, RoleWrite, RoleAdmin} {
		out = append(out, Role{Name: name, Rules: builtInRules(name)})
	}
	current, err := b.fabrics.current(tenant, fabricName)
	if err != nil {
		return nil, err
	}
	app := b.currentApplication(tenant, fabricName)
	names, err := b.deployedNames(app, tenant, fabricName)
	if err == nil {
		err = b.scanPrefix(rolesCollection, roleKey(tenant, fabricName, ""), func(doc value.Value) { names = append(names, text(doc, "role")) })
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		doc, found, err := b.effectiveRole(app, tenant, fabricName, name)
		if err != nil {
			return nil, err
		}
		if found && !current.isStale(fabricMarkersOf(doc)) {
			out = append(out, roleOf(doc))
		}
	}
	return out, nil
}

// CheckRoleUnused fails with ErrRoleInUse if a user or key holds a role.
func (b *rolebook) CheckRoleUnused(tenant, fabricName, name string) error {
	var holders []string
	err := b.eachHolder(tenant, func(h Holder, stored *privileges) {
		if slices.Contains(stored.roles[fabricName], name) {
			holders = append(holders, h.String())
		}
	})
	if err != nil {
		return err
	}
	if len(holders) > 0 {
		const maxListed = 5
		more := ""
		if n := len(holders) - maxListed; n > 0 {
			holders, more = holders[:maxListed], fmt.Sprintf(" and %d more", n)
		}
		return fmt.Errorf("%w: %s is assigned to %s%s", ErrRoleInUse, name, strings.Join(holders, ", "), more)
	}
	return nil
}

// DropRole removes a role that no user or key holds.
func (b *rolebook) DropRole(ctx context.Context, tenant, fabricName, name string) error {
	if IsBuiltInRole(name) {
		return fmt.Errorf("%w: every fabric has the role %s", ErrBadArgument, name)
	}
	if _, err := b.Role(tenant, fabricName, name); err != nil && !errors.Is(err, errStaleRole) {
		return err
	}
	err := b.CheckRoleUnused(tenant, fabricName, name)
	if err == nil {
		err = b.recordDeployedRole(ctx, tenant, fabricName, name) // salvage finds a removal only in the record
	}
	if err != nil {
		return err
	}
	return b.removeRole(ctx, tenant, fabricName, name)
}

// removeRole removes a role by hand, even if it has holders.
func (b *rolebook) removeRole(ctx context.Context, tenant, fabricName, name string) error {
	b.editing.Lock()
	defer b.editing.Unlock()
	edit, replaced, err := b.newEdit(tenant, fabricName, name)
	if err == nil {
		err = b.commitRemovals(ctx, []fabric.Write{edit, removal(rolesCollection, roleKey(tenant, fabricName, name))})
	}
	if err != nil {
		return err
	}
	return b.commitExisting(context.WithoutCancel(ctx), replaced)
}

// eachHolder visits the users and API keys of a tenant.
func (b *rolebook) eachHolder(tenant string, visit func(Holder, *privileges)) error {
	err := b.scan(usersCollection, tenant, func(doc value.Value) {
		stored := privilegesOf(doc)
		visit(Holder{Tenant: tenant, Name: text(doc, "user")}, &stored)
	})
	if err != nil {
		return err
	}
	return b.scan(keysCollection, tenant, func(doc value.Value) {
		stored := privilegesOf(doc)
		visit(Holder{Tenant: tenant, Name: text(doc, "keyid"), IsAPIKey: true}, &stored)
	})
}
