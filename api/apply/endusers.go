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
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// An apply deploys an application: it compares what the fabric has (p.have) with what the application declares (p.want), plans steps
// for the differences, and runs them phase by phase. This file plans what concerns the application's end users: roles, trusted token
// issuers, rate limits and the static website.

// planRoles adds the steps that turn the existing roles into the declared ones. Collections are created before the switch and removed
// after it. If a role may read "*" and the apply adds a collection with a row filter for it, all rows would be readable until the switch.
// So such a role changes in up to three steps.
//
// First the old role is denied the new collections. The switch stores the declared role, but denied the collections that are being
// removed. After their removal, it is denied only the leftovers: unreplicated collections that are no longer declared, but that other
// locations still have.
func (p *plan) planRoles() {
	set := func(stepPhase phase, action, name string, role definition.Role, details []string) {
		s := p.add(action, object(kindRole, name), []string{"roles", name}, details)
		s.role = &role
		s.setRun(stepPhase, "setRole", func(ctx context.Context, t *target) error { return t.roles().Set(ctx, name, valueOf(role)) })
	}
	// A declared collection counts as new if this apply creates it geo-partitioned (newlyPlaced), or if it cannot have data yet.
	isNew := func(name string) bool {
		return p.want.kindOf(name) != "" && (p.newlyPlaced[name] || !p.target.mayHoldData(name))
	}
	// removed gives an empty list of rights to each collection that an earlier apply declared and this one does not. That includes
	// the leftovers.
	removed := map[string]value.Value{}
	for _, name := range slices.Concat(sortedKeys(p.have.Collections), sortedKeys(p.have.Streams), sortedKeys(p.have.Materialized), sortedKeys(p.remoteLeftovers)) {
		if p.remoteLeftovers[name] || p.want.kindOf(name) == "" && p.managed[object(p.have.kindOf(name), name)] {
			removed[name] = value.Array()
		}
	}
	isRemoved := func(name string) bool { return hasKey(removed, name) }
	isLeftover := func(name string) bool { return p.remoteLeftovers[name] }
	for _, name := range sortedKeys(p.want.Roles) {
		have, want := p.have.Roles[name], p.want.Roles[name]
		restricted := have
		if !coversAllCollections(have) { // a new right to all collections must exclude those that are being removed
			restricted = definition.Role{Collections: removed}
		}
		stages := []definition.Role{have, denyCollections(have, want, isNew),
			denyCollections(want, restricted, isRemoved), denyCollections(want, restricted, isLeftover)}
		for i, stepPhase := range []phase{phaseStructure, phaseRoles, phaseFinalRoles} {
			if stepPhase == phaseRoles && !hasKey(p.have.Roles, name) {
				set(stepPhase, definition.Create, name, stages[i+1], nil)
			} else if !equalJSON(stages[i], stages[i+1]) {
				set(stepPhase, definition.Update, name, stages[i+1], differences(stages[i], stages[i+1]))
			}
		}
	}
	for _, s := range planRemovals(p, kindRole, "roles", p.have.Roles, p.want.Roles) {
		p.checkNoIssuerGives(s)
		s.check = func(context.Context) error {
			c := p.target.call
			return errcode.OrNil(p.target.service.Access().CheckRoleUnused(c.Tenant, c.FabricName, s.Name))
		}
		s.setRun(phaseRemoveRoles, "removeRole", func(ctx context.Context, t *target) error { return t.roles().Remove(ctx, s.Name) })
	}
}

func (t *target) roles() roles.Deployment {
	return roles.Deployment{Verbs: roles.Of(t.service), Call: t.call, Mixed: t.mixed}
}

// publishRoles brings the system fabric's copies of the deployed roles up to date, and records what awaitRoles has to wait for.
func (e *execution) publishRoles(ctx context.Context) error {
	c := e.target.call
	changed, err := e.target.service.Access().PublishRoles(ctx, c.Fabric, c.Tenant, c.FabricName)
	setsByHand := e.target.mixed && slices.ContainsFunc(e.steps, func(s *step) bool { return s.Kind == kindRole })
	if err != nil || !changed && !setsByHand {
		return errcode.OrNil(err)
	}
	return e.target.storeRolesPosition(ctx, e.lock)
}

func coversAllCollections(r definition.Role) bool {
	return !r.Fabric.IsNull() || hasKey(r.Collections, "*")
}

// denyCollections returns role with an explicit denial for each selected collection that is named in other but not in role. A
// wildcard right would otherwise expose a new collection until its restriction is stored, and a removed one until it is
// dropped.
func denyCollections(role, other definition.Role, selected func(collection string) bool) definition.Role {
	namedCollections := func(r definition.Role) []string {
		return slices.Concat(sortedKeys(r.Collections), sortedKeys(r.Fields), sortedKeys(r.Rows))
	}
	own := setOf(namedCollections(role))
	if !coversAllCollections(role) {
		return role
	}
	rights := map[string]value.Value{}
	maps.Copy(rights, role.Collections)
	for _, name := range namedCollections(other) {
		if !own[name] && !isEventStream(name) && selected(name) {
			rights[name] = value.Array()
		}
	}
	role.Collections = rights
	return role
}

// planIssuers plans the changes of issuers, the identity providers whose tokens the fabric trusts. Storing an issuer contacts the
// provider, so the dry run that validates a plan skips these steps (liveOnly), and planIssuers validates them itself.
func (p *plan) planIssuers() {
	stored, err := convert[map[string]api.Issuer](p.have.Issuers)
	p.problems.add(err, "issuers")
	if stored == nil {
		stored = map[string]api.Issuer{}
	}
	for _, s := range planRemovals(p, kindIssuer, "issuers", p.have.Issuers, p.want.Issuers) {
		delete(stored, s.Name)
		s.liveOnly = true
		s.setRun(phaseRemoveIssuers, "dropIssuer", func(ctx context.Context, t *target) error {
			return t.endUsers().DropIssuer(ctx, s.Name)
		})
	}
	for _, s := range planUpserts(p, kindIssuer, "issuers", p.have.Issuers, p.want.Issuers) {
		d, err := convert[api.Issuer](p.want.Issuers[s.Name])
		stored[s.Name], s.liveOnly = d, true
		p.problems.add(cmp.Or(err, issuer.CheckAll(stored)), s.path...)
		p.problems.add(api.RefuseIn(max(p.target.call.Fabric.Edition(), editionOf(&p.want.Definition)), edition.IssuerProvider, d.MissingProvider()...), s.path...)
		s.check = func(context.Context) error { return checkIssuer(p.target, d) }
		s.setRun(phaseEndUsers, "setIssuer", func(ctx context.Context, t *target) error {
			if _, _, err := t.endUsers().SetIssuer(ctx, s.Name, d); err != nil {
				return err
			}
			return changeset.Then(ctx, func(ctx context.Context) error {
				warning, err := t.service.EndUserRegistry().FetchKeys(ctx, t.call.Fabric, s.Name)
				if warning != "" {
					s.warnf("%s", warning)
				}
				return err
			})
		})
	}
}

// planLimitsAndFiles plans the rate limits of end users (SubjectLimits) and the files of the static website (Sites). A removal is a
// Put of the empty value.
func (p *plan) planLimitsAndFiles() {
	have, want := p.have, p.want
	for _, s := range append(planUpserts(p, kindLimits, "subjectLimits", have.limits(), want.limits()), planRemovals(p, kindLimits, "subjectLimits", have.limits(), want.limits())...) {
		s.path, s.liveOnly = s.path[:1], true
		s.setRun(phaseRoles, "setSubjectLimits", func(ctx context.Context, t *target) error {
			return t.service.SubjectLimits.Put(ctx, t.call, ratelimit.Limits(want.SubjectLimits))
		})
	}
	for _, s := range append(planUpserts(p, kindFiles, "files", have.files(), want.files()), planRemovals(p, kindFiles, "files", have.files(), want.files())...) {
		s.path, s.liveOnly = s.path[:1], true
		s.setRun(phaseFiles, "putSite", func(ctx context.Context, t *target) error {
			return t.service.Sites.Put(ctx, t.call, want.Files, site.Options(want.Site))
		})
		if s.Action == definition.Remove {
			s.operation = "dropSite"
		}
	}
}
