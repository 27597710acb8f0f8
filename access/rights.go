package access

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file decides what a caller may do in a fabric. An administrator can give a user or an API key roles, which are named sets of
// rules, and grants, which each set an access level such as "ro" on the collection "orders". The grants are translated into one more
// role, and all roles are combined into a policy.Rights. A user is unrestricted until given roles or grants in some fabric.
//
// A caller can also issue a ticket: a short-lived token for one fabric, say for a browser. Its rights are computed from the issuer's
// current ones, and then narrowed by the restrictions in the ticket (Identity.Scope). An EndUser has only the roles in its Scope.
//
// Roles and grants refer to a fabric by name, and replicate asynchronously. If "shop" is dropped and created again, a write that was
// meant for the old "shop" can still arrive. The user, key or role that it changes is then called stale, and gives no rights in the
// new "shop". isStale detects this from the markers in the document, which say which creation of the fabric was meant.

// rolebook stores the roles of fabrics and their holders (users and API keys),
// and computes rights from them.
type rolebook struct {
	records
	random     random
	fabrics    fabricDirectory
	Operations policy.Operations                        // for each API operation, the operations that a role denies by naming it
	openFabric func(tenant, name string) *fabric.Fabric // Config.Fabric
	editing    waitlock.Mutex                           // orders the changes of roles by hand
}

// entitlements are the inputs from which an identity's rights in a fabric are computed.
type entitlements struct {
	app          application // the version whose roles apply
	unrestricted bool        // has all rights in all fabrics of the tenant
	roles        []string
	omittedRoles []string         // roles that a ticket omits, and contested ones; their denials still apply
	levels       map[string]Level // by resource, such as "collection/orders", or "" for the fabric; nil if grants do not apply
	caps         map[string]Level // upper bounds on levels, from grants for all fabrics
	// attributes are the values about the caller that rules can refer to. They are merged from the user, the key and the ticket; later
	// ones win.
	attributes value.Value
}

// rightsKey is the key of the rights cache.
type rightsKey struct {
	id      Identity
	fabric  string
	pointer int64  // of the application; a switch needs no invalidation
	evicted uint64 // nor does the loss of one
}

// cachedRights is an entry of that cache. Nil rights are unrestricted.
type cachedRights struct{ rights *policy.Rights }

// maxCachedRights bounds the cache, because short-lived tickets keep adding entries. It must exceed the number of callers with open
// live queries and feeds, whose rights are checked at each heartbeat.
const maxCachedRights = 50_000

// Rights returns what an identity may do in a fabric of its tenant; nil means everything.
// The result reflects the changes that this location has applied.
func (b *rolebook) Rights(id Identity, fabricName string) (*policy.Rights, error) {
	return b.RightsIn(id, fabricName, nil)
}

// RightsIn is Rights for a caller that has opened the fabric, or its parent if it is a region. If f is nil, it looks for a copy.
func (b *rolebook) RightsIn(id Identity, fabricName string, f *fabric.Fabric) (*policy.Rights, error) {
	if id.User == RootUser && id.KeyID == "" && id.Scope == "" {
		return nil, nil
	}
	// A region, a child fabric that keeps rows at chosen locations, has the roles of its parent.
	fabricName, _ = region.SplitFabric(fabricName)
	if f == nil {
		f = b.openFabric(id.Tenant, fabricName)
	}
	app := applicationIn(f, &id)
	cacheKey := rightsKey{id, fabricName, app.pointer, app.evicted}
	b.cache.mu.RLock()
	r, cached := b.cache.rights[cacheKey]
	generation := b.cache.generation
	b.cache.mu.RUnlock()
	if cached {
		return r.rights, nil
	}
	entitled, err := b.entitlementsIn(app, id, fabricName)
	if err != nil {
		return nil, err
	}
	if !entitled.unrestricted {
		if r.rights, err = b.buildRights(id.Tenant, fabricName, entitled); err != nil {
			return nil, err
		}
	}
	b.cache.keep(generation, func() {
		if len(b.cache.rights) >= maxCachedRights {
			clear(b.cache.rights)
		}
		b.cache.rights[cacheKey] = r
	})
	return r.rights, nil
}

// isFabricAdmin reports whether the entitlements include the admin right to the fabric.
func (b *rolebook) isFabricAdmin(tenant, fabric string, entitled entitlements) (bool, error) {
	if entitled.unrestricted {
		return true, nil
	}
	r, err := b.buildRights(tenant, fabric, entitled)
	return err == nil && r.Fabric().Has(policy.Admin), err
}

// entitlementsOf resolves the roles, levels and attributes of an identity in a fabric. They are empty if the user or key that supplies
// them is missing or stale.
func (b *rolebook) entitlementsOf(id Identity, fabric string) (entitlements, error) {
	name, _ := region.SplitFabric(fabric)
	return b.entitlementsIn(applicationIn(b.openFabric(id.Tenant, name), &id), id, fabric)
}

func (b *rolebook) entitlementsIn(app application, id Identity, fabric string) (entitlements, error) {
	if id.User == EndUser {
		entitled, err := endUserEntitlements(id, fabric)
		entitled.app = app
		return entitled, err
	}
	u, err := b.findUser(id.Tenant, id.User)
	if err != nil || u == nil {
		return entitlements{}, err
	}
	entitled := entitlements{app: app, attributes: overlay(value.Object(field("user", value.String(id.User))), u.held.attributes)}
	effective := &u.held // held has the stored roles, grants and attributes
	inheritsFromUser := true
	if id.KeyID != "" {
		k, err := b.findKey(id.Tenant, id.KeyID)
		if err != nil || k == nil {
			return entitlements{}, err
		}
		if stale, err := b.fabrics.isStale(id.Tenant, fabric, k.held.markers); stale || err != nil {
			return entitlements{}, err
		}
		entitled.attributes = overlay(entitled.attributes, k.held.attributes)
		// A key's own roles or grants replace those of its user. When the drop of a fabric removes a key's grants, it leaves a
		// placeholder grant, so that the key stays restricted. That placeholder can arrive late and must never add rights, so it
		// replaces the user's rights only if those are unrestricted.
		inheritsFromUser = !k.held.hasOwnRights()
		if !inheritsFromUser || !u.held.limited() {
			effective = &k.held
		}
	}
	if inheritsFromUser {
		if stale, err := b.fabrics.isStale(id.Tenant, fabric, u.held.markers); stale || err != nil {
			return entitlements{}, err
		}
	}
	switch {
	case !effective.limited():
		entitled.unrestricted = true
	default:
		entitled.roles, entitled.omittedRoles = effective.roles[fabric], effective.contestedRoles(fabric)
		entitled.app.assigned = effective.assignedAt(fabric)
		if effective.roles == nil || len(effective.grants) > 0 {
			entitled.levels = effective.grants.levelsIn(fabric, effective.roles == nil) // without roles, the default level is rw
			entitled.caps = effective.grants.capsIn(fabric)
		}
	}
	if id.Scope != "" {
		return b.narrowToScope(id, fabric, entitled)
	}
	return entitled, nil
}

// narrowToScope narrows the entitlements of a ticket's issuer to the ticket's scope.
func (b *rolebook) narrowToScope(id Identity, fabric string, issuerRights entitlements) (entitlements, error) {
	s, err := parseScope(id.Scope)
	if err != nil || s.Fabric != fabric {
		return entitlements{}, err
	}
	admin, err := b.isFabricAdmin(id.Tenant, fabric, issuerRights)
	if err != nil {
		return entitlements{}, err
	}
	if !admin && s.Attributes.Len() > 0 { // only administrators set attributes, and the issuer is no longer one
		return entitlements{}, nil
	}
	narrowed := entitlements{app: issuerRights.app, attributes: overlay(issuerRights.attributes, s.Attributes), omittedRoles: slices.Concat(issuerRights.roles, issuerRights.omittedRoles)}
	switch {
	case s.Roles == nil && issuerRights.unrestricted:
		narrowed.roles = []string{RoleAdmin}
	case s.Roles == nil:
		narrowed.roles, narrowed.levels, narrowed.caps = issuerRights.roles, issuerRights.levels, issuerRights.caps
	case admin:
		narrowed.roles = s.Roles
	default: // the ticket loses the roles that its issuer has lost
		narrowed.roles = slices.DeleteFunc(slices.Clone(s.Roles), func(name string) bool { return !slices.Contains(issuerRights.roles, name) })
	}
	return narrowed, nil
}

// overlay returns object with the members of overrides taking precedence. Either may be null.
func overlay(object, overrides value.Value) value.Value {
	switch {
	case object.Len() == 0:
		return overrides
	case overrides.Len() == 0:
		return object
	}
	return value.MergePatch(object, overrides, true, false)
}

// buildRights computes rights from entitlements. A role that does not exist at this location grants nothing.
func (b *rolebook) buildRights(tenant, fabric string, entitled entitlements) (*policy.Rights, error) {
	roles := make([]policy.Role, 0, len(entitled.roles)+1)
	for i, name := range slices.Concat(entitled.roles, entitled.omittedRoles) {
		r, found, err := b.loadRole(entitled.app, tenant, fabric, name)
		if errors.Is(err, errStaleRole) { // its denials are unknown, so the other roles and levels cannot apply either
			return policy.Make(nil, value.Object())
		}
		if err != nil {
			return nil, err
		}
		if omitted := i >= len(entitled.roles); omitted {
			r, found = r.Denials()
		}
		if found {
			roles = append(roles, r)
		}
	}
	attributes := entitled.attributes.With("tenant", value.String(tenant))
	rights, err := rightsWithLevels(roles, capLevels(entitled.levels, entitled.caps), attributes)
	// Streams may have other levels than collections, and then need rights of their own.
	byKind := levelsOfStreamKinds(entitled.levels, entitled.caps)
	if err != nil || len(byKind) == 1 && byKind[0] == nil {
		return rights, err
	}
	streams := make([]*policy.Rights, len(byKind))
	for i, levels := range byKind {
		if streams[i] = rights; levels == nil {
			continue
		}
		if same := slices.IndexFunc(byKind[:i], func(other map[string]Level) bool { return maps.Equal(other, levels) }); same >= 0 {
			streams[i] = streams[same]
		} else if streams[i], err = rightsWithLevels(roles, levels, attributes); err != nil {
			return nil, err
		}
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

// loadRole reads and parses a role, and reports whether it has any effect here.
func (b *rolebook) loadRole(app application, tenant, fabric, name string) (policy.Role, bool, error) {
	if r, builtin := policy.Builtin(name); builtin {
		return r, true, nil
	}
	doc, found, err := b.effectiveRole(app, tenant, fabric, name)
	if err != nil {
		return policy.Role{}, false, err
	}
	if !found {
		denials, denies, err := b.denialsAhead(app, tenant, fabric, name)
		return b.Operations.Expand(denials), denies, err
	}
	if stale, err := b.fabrics.isStale(tenant, fabric, fabricMarkersOf(doc)); stale || err != nil {
		return policy.Role{}, false, cmp.Or(err, errStaleRole)
	}
	r, err := parseStoredRole(doc)
	if err != nil {
		return r, false, fmt.Errorf("the role %s: %w", name, err)
	}
	return b.Operations.Expand(r), true, nil
}

// roleOfLevels translates levels into a role. If "rw" on the fabric is the only level, the result is the admin role.
// If resources have levels too, "rw" on the fabric grants admin only on the collections whose effective level is "rw".
func roleOfLevels(levels map[string]Level) value.Value {
	fabricLevel := levels[""]
	if len(levels) == 1 && fabricLevel == ReadWrite {
		return builtInRules(RoleAdmin)
	}
	unlessNoAccess := func(l Level, names ...string) value.Value {
		var out []value.Value
		for _, name := range names {
			out = append(out, value.String(name))
		}
		if l == NoAccess || l == "" {
			out = nil
		}
		return value.Array(out...)
	}
	full := []string{"read", "write"}
	if fabricLevel == ReadWrite {
		full = []string{"admin"}
	}
	rightsOfLevel := func(l Level) value.Value {
		if l == ReadWrite {
			return unlessNoAccess(l, full...)
		}
		if l == WriteOnly {
			return unlessNoAccess(l, "write")
		}
		return unlessNoAccess(l, "read")
	}
	collections := map[string]value.Value{Default: rightsOfLevel(fabricLevel)}
	workers := map[string]value.Value{} // saved queries
	for resource, l := range levels {
		switch kind, name, _ := strings.Cut(resource, "/"); kind {
		case KindCollection:
			collections[name] = rightsOfLevel(l)
		case KindWorker:
			workers[name] = unlessNoAccess(l, "run")
		}
	}
	inFabric := unlessNoAccess(fabricLevel, "read")
	if fabricLevel == ReadWrite {
		inFabric = unlessNoAccess(fabricLevel, "read", "write")
	}
	return value.Object(field("fabric", inFabric), field("collections", objectOf(collections)), field("workers", objectOf(workers)))
}

func objectOf(members map[string]value.Value) value.Value {
	out := make([]value.Member, 0, len(members))
	for name, v := range members {
		out = append(out, field(name, v))
	}
	return value.Object(out...)
}
