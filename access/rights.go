package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/value"
)

// rolebook knows who may do what: the roles of fabrics, and who has which.
type rolebook struct {
	records
	Operations policy.Operations // as in Config
}

// standing is what an identity has in a fabric.
type standing struct {
	all    bool // it may do everything, also in the tenant's other fabrics
	roles  []string
	denies []string         // roles that a ticket leaves out: what they deny stays denied
	levels map[string]Level // what its grants come to, by thing; nil when they do not count
	// attributes of user, key and ticket, the later before the earlier
	attributes value.Value
}

// asked is what rights are cached by.
type asked struct {
	id     Identity
	fabric string
}

// known are rights that were worked out: nil for who may do everything.
type known struct{ rights *policy.Rights }

// rightsMost bounds how many are kept; those of tickets come and go.
const rightsMost = 20_000

// Rights says what an identity may do in a fabric of its tenant; nil is everything. What they are made of is followed as
// everything in the system fabric is, so that they are those of what this location has applied.
func (b *rolebook) Rights(id Identity, fabric string) (*policy.Rights, error) {
	if id.User == RootUser && id.KeyID == "" && id.Scope == "" {
		return nil, nil
	}
	at := asked{id, fabric}
	b.cache.mu.RLock()
	r, there := b.cache.rights[at]
	turn := b.cache.turn
	b.cache.mu.RUnlock()
	if there {
		return r.rights, nil
	}
	has, err := b.standing(id, fabric)
	if err != nil {
		return nil, err
	}
	if !has.all {
		if r.rights, err = b.make(id.Tenant, fabric, has); err != nil {
			return nil, err
		}
	}
	b.cache.keep(turn, func() {
		if len(b.cache.rights) >= rightsMost {
			clear(b.cache.rights)
		}
		b.cache.rights[at] = r
	})
	return r.rights, nil
}

// administers tells whether somebody with a standing may do everything in the fabric.
func (b *rolebook) administers(tenant, fabric string, has standing) (bool, error) {
	if has.all {
		return true, nil
	}
	r, err := b.make(tenant, fabric, has)
	return err == nil && r.Fabric().Has(policy.Admin), err
}

// standing finds out what an identity has in a fabric.
func (b *rolebook) standing(id Identity, fabric string) (standing, error) {
	u, err := b.findUser(id.Tenant, id.User)
	if err != nil || u == nil {
		return standing{}, err
	}
	has := standing{attributes: over(value.Object(one("user", value.String(id.User))), u.held.attributes)}
	by := &u.held
	if id.KeyID != "" {
		k, err := b.findKey(id.Tenant, id.KeyID)
		if err != nil || k == nil {
			return standing{}, err
		}
		has.attributes = over(has.attributes, k.held.attributes)
		if k.held.limited() {
			by = &k.held
		}
	}
	switch {
	case !by.limited():
		has.all = true
	default:
		has.roles = by.roles[fabric]
		if by.roles == nil || len(by.grants) > 0 {
			has.levels = by.grants.in(fabric, by.roles == nil)
		}
	}
	if id.Scope != "" {
		return b.scoped(id, fabric, has)
	}
	return has, nil
}

// scoped is what a ticket leaves of its maker's standing.
func (b *rolebook) scoped(id Identity, fabric string, maker standing) (standing, error) {
	s, err := parseScope(id.Scope)
	if err != nil || s.Fabric != fabric {
		return standing{}, err
	}
	admin, err := b.administers(id.Tenant, fabric, maker)
	if err != nil {
		return standing{}, err
	}
	if !admin && s.Attributes.Len() > 0 { // its maker set them as an administrator, and is none any more
		return standing{}, nil
	}
	has := standing{attributes: over(maker.attributes, s.Attributes), denies: maker.roles}
	switch {
	case s.Roles == nil && maker.all:
		has.roles = []string{RoleAdmin}
	case s.Roles == nil:
		has.roles, has.levels = maker.roles, maker.levels
	case admin:
		has.roles = s.Roles
	default: // what the maker has lost since is lost here as well
		has.roles = slices.DeleteFunc(slices.Clone(s.Roles), func(name string) bool { return !slices.Contains(maker.roles, name) })
	}
	return has, nil
}

// over is an object with the members of another instead of its own. Either may be null.
func over(object, first value.Value) value.Value {
	switch {
	case object.Len() == 0:
		return first
	case first.Len() == 0:
		return object
	}
	return value.MergePatch(object, first, true, false)
}

// make works out the rights of a standing. A role that does not exist, or not here yet, gives none.
func (b *rolebook) make(tenant, fabric string, has standing) (*policy.Rights, error) {
	roles := make([]policy.Role, 0, len(has.roles)+1)
	for i, name := range slices.Concat(has.roles, has.denies) {
		r, found, err := b.parsed(tenant, fabric, name)
		if err != nil {
			return nil, err
		}
		if i >= len(has.roles) {
			r, found = r.Denials()
		}
		if found {
			roles = append(roles, r)
		}
	}
	attributes := has.attributes.With("tenant", value.String(tenant))
	rights, err := rightsWithLevels(roles, has.levels, attributes)
	levels := streamLevels(has.levels)
	if err != nil || levels == nil {
		return rights, err
	}
	streams, err := rightsWithLevels(roles, levels, attributes)
	if err != nil {
		return nil, err
	}
	return rights.WithStreams(streams), nil
}

// rightsWithLevels adds access levels, which may be nil, to roles.
func rightsWithLevels(roles []policy.Role, levels map[string]Level, attributes value.Value) (*policy.Rights, error) {
	if levels != nil {
		r, err := policy.ParseRole(roleOfLevels(levels))
		if err != nil {
			return nil, fmt.Errorf("grants: %w", err)
		}
		roles = append(slices.Clip(roles), r)
	}
	return policy.Make(roles, attributes)
}

// parsed reads a role of a fabric; false when there is none.
func (b *rolebook) parsed(tenant, fabric, name string) (policy.Role, bool, error) {
	if r, built := policy.Builtin(name); built {
		return r, true, nil
	}
	doc, found, err := b.read(rolesCollection, roleKey(tenant, fabric, name))
	if err != nil || !found {
		return policy.Role{}, false, err
	}
	r, err := policy.ParseRole(roleOf(doc).Rules)
	if err != nil {
		return r, false, fmt.Errorf("the role %s: %w", name, err)
	}
	return b.Operations.Expand(r), true, nil
}

// roleOfLevels says as a role what levels come to. Whoever has "rw" on the fabric administers it, unless there are exceptions:
// then only each collection that is none.
func roleOfLevels(levels map[string]Level) value.Value {
	whole := levels[""]
	if len(levels) == 1 && whole == ReadWrite {
		return builtIn(RoleAdmin)
	}
	rights := func(l Level, things ...string) value.Value {
		var out []value.Value
		for _, name := range things {
			out = append(out, value.String(name))
		}
		if l == NoAccess || l == "" {
			out = nil
		}
		return value.Array(out...)
	}
	full := []string{"read", "write"}
	if whole == ReadWrite {
		full = []string{"admin"}
	}
	of := func(l Level) value.Value {
		if l == ReadWrite {
			return rights(l, full...)
		}
		if l == WriteOnly {
			return rights(l, "write")
		}
		return rights(l, "read")
	}
	collections := map[string]value.Value{Default: of(whole)}
	workers := map[string]value.Value{}
	for thing, l := range levels {
		switch kind, name, _ := strings.Cut(thing, "/"); kind {
		case KindCollection:
			collections[name] = of(l)
		case KindWorker:
			workers[name] = rights(l, "run")
		}
	}
	inFabric := rights(whole, "read")
	if whole == ReadWrite {
		inFabric = rights(whole, "read", "write")
	}
	return value.Object(one("fabric", inFabric), one("collections", objectOf(collections)), one("workers", objectOf(workers)))
}

func objectOf(of map[string]value.Value) value.Value {
	out := make([]value.Member, 0, len(of))
	for name, v := range of {
		out = append(out, one(name, v))
	}
	return value.Object(out...)
}
