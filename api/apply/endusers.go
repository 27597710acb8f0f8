package apply

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/roles"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// planRoles changes each role in up to three steps, so that no collection is exposed during the apply (see denyCollections): the old role
// without the new collections, the declared role without those being removed, and the declared role without those left at other locations.
func (p *plan) planRoles() {
	set := func(in phase, action, name string, role definition.Role, details []string) {
		p.add(action, object(kindRole, name), []string{"roles", name}, details).does(in, "setRole", func(ctx context.Context, t *target) error {
			return errorOf(roles.Of(t.service).SetRole(ctx, t.call, name, valueOf(role)))
		})
	}
	isNew := func(name string) bool {
		return p.want.kindOf(name) != "" && (p.newlyPlaced[name] || !p.target.holdsData(name))
	}
	removed := map[string]value.Value{}
	for _, name := range slices.Concat(names(p.have.Collections), names(p.have.Streams), names(p.have.Materialized), names(p.leftElsewhere)) {
		if p.leftElsewhere[name] || p.want.kindOf(name) == "" && p.managed[object(p.have.kindOf(name), name)] {
			removed[name] = value.Array()
		}
	}
	isRemoved := func(name string) bool { return has(removed, name) }
	isLeftElsewhere := func(name string) bool { return p.leftElsewhere[name] }
	for _, name := range names(p.want.Roles) {
		have, want := p.have.Roles[name], p.want.Roles[name]
		restricted := have
		if !coversAllCollections(have) { // a new right to all collections must exclude those that are being removed
			restricted = definition.Role{Collections: removed}
		}
		stages := []definition.Role{have, denyCollections(have, want, isNew),
			denyCollections(want, restricted, isRemoved), denyCollections(want, restricted, isLeftElsewhere)}
		for i, in := range []phase{phaseStructure, phaseRoles, phaseFinalRoles} {
			if in == phaseRoles && !has(p.have.Roles, name) {
				set(in, definition.Create, name, stages[i+1], nil)
			} else if !same(stages[i], stages[i+1]) {
				set(in, definition.Update, name, stages[i+1], differences(stages[i], stages[i+1]))
			}
		}
	}
	for _, s := range removals(p, kindRole, "roles", p.have.Roles, p.want.Roles) {
		s.check = func(context.Context) error {
			c := p.target.call
			return errcode.OrNil(p.target.service.Access().CheckUnheld(c.Tenant, c.FabricName, s.Name))
		}
		s.does(phaseRemoveDerived, "removeRole", func(ctx context.Context, t *target) error { return roles.Of(t.service).DropRole(ctx, t.call, s.Name) })
	}
}

func coversAllCollections(r definition.Role) bool {
	return !r.Fabric.IsNull() || has(r.Collections, "*")
}

// denyCollections returns a role without access to the selected collections that only the other role names. A right to all collections would
// otherwise expose a new one until its restriction is stored, and a removed one until it is gone.
func denyCollections(role, other definition.Role, selected func(collection string) bool) definition.Role {
	named := func(r definition.Role) []string {
		return slices.Concat(names(r.Collections), names(r.Fields), names(r.Rows))
	}
	own := setOf(named(role))
	if !coversAllCollections(role) {
		return role
	}
	rights := map[string]value.Value{}
	maps.Copy(rights, role.Collections)
	for _, name := range named(other) {
		if !own[name] && !isEvents(name) && selected(name) {
			rights[name] = value.Array()
		}
	}
	role.Collections = rights
	return role
}

// planIssuers does not leave its checks to the rehearsal, because storing an issuer contacts the provider.
func (p *plan) planIssuers() {
	stored, err := convert[map[string]api.Issuer](p.have.Issuers)
	p.problems.add(err, "issuers")
	if stored == nil {
		stored = map[string]api.Issuer{}
	}
	for _, s := range removals(p, kindIssuer, "issuers", p.have.Issuers, p.want.Issuers) {
		delete(stored, s.Name)
		s.liveOnly = true
		s.does(phaseRemoveIssuers, "dropIssuer", func(ctx context.Context, t *target) error {
			return t.endUsers().DropIssuer(ctx, s.Name)
		})
	}
	for _, s := range puts(p, kindIssuer, "issuers", p.have.Issuers, p.want.Issuers) {
		d, err := convert[api.Issuer](p.want.Issuers[s.Name])
		stored[s.Name], s.liveOnly = d, true
		p.problems.add(cmp.Or(err, issuer.CheckAll(stored)), s.path...)
		s.does(phaseEndUsers, "setIssuer", func(ctx context.Context, t *target) error {
			_, warning, err := t.endUsers().SetIssuer(ctx, s.Name, d)
			if warning != "" {
				s.Details = append(s.Details, "warning: "+warning)
			}
			return err
		})
	}
}

// planSite plans the limits of end users and the static files. A removal is a Put of the empty value.
func (p *plan) planSite() {
	have, want := p.have, p.want
	for _, s := range append(puts(p, kindLimits, "subjectLimits", have.limits(), want.limits()), removals(p, kindLimits, "subjectLimits", have.limits(), want.limits())...) {
		s.path, s.liveOnly = s.path[:1], true
		s.does(phaseRoles, "setSubjectLimits", func(ctx context.Context, t *target) error {
			return t.service.SubjectLimits.Put(ctx, t.call, ratelimit.Limits(want.SubjectLimits))
		})
	}
	for _, s := range append(puts(p, kindFiles, "files", have.files(), want.files()), removals(p, kindFiles, "files", have.files(), want.files())...) {
		s.path, s.liveOnly = s.path[:1], true
		s.does(phaseEndUsers, "putSite", func(ctx context.Context, t *target) error { return t.service.Sites.Put(ctx, t.call, want.Files) })
		if s.Action == definition.Remove {
			s.operation = "dropSite"
		}
	}
}
