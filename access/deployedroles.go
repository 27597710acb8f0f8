package access

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// A deploy stores its roles in the application's own fabric, so that they switch in one commit with the code. Package deploy has the
// protocol. This file keeps the versions in reserved.AppliedData, under "role:NAME:FROM"; roleedits.go has the part in the system fabric.

const (
	deployedPrefix = "role:"
	// deployedMember has a deploy.Role as JSON text, so that concurrent writes cannot merge into a mixture.
	deployedMember = "deployed"
)

func deployedKey(name string, from int64) string {
	return fmt.Sprintf("%s%s:%016x", deployedPrefix, name, from)
}

// application is the version of a fabric's application whose roles apply.
type application struct {
	fabric   *fabric.Fabric // nil if this machine has no complete copy
	pointer  int64          // -1 without fabric
	evicted  uint64         // counts the members that have gone, whose switches can no longer arrive
	assigned int64          // see deploy.Reader
}

// applicationIn returns the version that an identity meets in f, which may be nil.
func applicationIn(f *fabric.Fabric, id *Identity) application {
	if f == nil || !f.Here() {
		return application{pointer: -1}
	}
	pointer := changeset.SwitchedAt(f)
	if id.Before != 0 {
		pointer = min(pointer, id.Before-1)
	}
	_, members := f.Membership()
	return application{fabric: f, pointer: pointer, evicted: members.Evicted()}
}

func (app application) isMember(deployer clock.Time) bool {
	_, members := app.fabric.Membership()
	return slices.ContainsFunc(members.Remaining(), func(m member.Member) bool { return m.Incarnation == deployer })
}

// currentApplication returns the active version of a fabric's application.
func (b *rolebook) currentApplication(tenant, fabricName string) application {
	return applicationIn(b.openFabric(tenant, fabricName), &Identity{})
}

var errRoleExpired = fmt.Errorf("%w: deploys have changed a role %d times during the call", ErrForbidden, deploy.KeptVersions)

// eachVersion visits the stored versions whose keys have a prefix, in descending order of their keys.
func (app application) eachVersion(prefix string, visit func(name string, r deploy.Role) (more bool)) error {
	if app.pointer == 0 { // no switch has stored any
		return nil
	}
	v := app.fabric.View()
	defer closeView(v)
	var decodeErr error
	end := strings.TrimSuffix(prefix, ":") + ";" // follows all keys with the prefix
	err := v.Each(reserved.AppliedData, end, true, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		var r deploy.Role
		name, _, _ := strings.Cut(d.Key[len(deployedPrefix):], ":")
		decodeErr = json.Unmarshal([]byte(text(value.Lazy(d.Text), deployedMember)), &r)
		return decodeErr == nil && visit(strings.Clone(name), r)
	})
	return cmp.Or(err, decodeErr)
}

// history returns the versions of a role, back to the one that applies at a pointer.
func (app application) history(name string, backTo int64) (h deploy.History, err error) {
	err = app.eachVersion(deployedPrefix+name+":", func(_ string, r deploy.Role) bool {
		h = append(h, r)
		return r.From > backTo
	})
	slices.Reverse(h)
	return h, err
}

// activeVersions returns the version of each deployed role.
func (app application) activeVersions() (map[string]deploy.Role, error) {
	all := map[string]deploy.Role{}
	err := app.eachVersion(deployedPrefix, func(name string, r deploy.Role) bool {
		if _, hasLater := all[name]; !hasLater && r.From <= app.pointer {
			all[name] = r
		}
		return true
	})
	return all, err
}

// stateOf returns what decides between the deployed rules of a role and those of its record.
func (b *rolebook) stateOf(app application, tenant, fabricName, name string) (roleState, error) {
	all, err := b.roleStates(tenant, fabricName, name+":")
	s := all[name]
	if err != nil || app.fabric == nil {
		s.version, s.ahead, s.limits = s.copies.Published, s.copies.Announced, s.copies.Announced
		return s, err
	}
	backTo := app.pointer
	for _, version := range s.copies.All() {
		backTo = min(backTo, version.From)
	}
	h, err := app.history(name, backTo)
	var known bool
	if s.version, known = h.At(app.pointer); err == nil && !known {
		err = errRoleExpired
	}
	s.ahead, s.limits = deploy.Reader{Pointer: app.pointer, Assigned: app.assigned, IsMember: app.isMember}.Ahead(h, s.copies)
	return s, err
}

// effectiveRole returns the rules in effect, in the form of a record with its versions applied.
func (b *rolebook) effectiveRole(app application, tenant, fabricName, name string) (doc value.Value, found bool, err error) {
	s, err := b.stateOf(app, tenant, fabricName, name)
	deployed, byHand := deploy.InEffect(s.version, s.limits, s.edits)
	if err != nil || slices.Contains(deployed, "") {
		return doc, false, err
	}
	var all []value.Value
	if byHand {
		if doc, found, err = b.read(rolesCollection, roleKey(tenant, fabricName, name)); len(deployed) == 0 || !found {
			return doc, found, err
		}
		all = append(all, roleOf(doc).Rules)
	}
	for _, text := range deployed {
		rules, err := value.Parse([]byte(text), value.DefaultLimits)
		if err != nil {
			return doc, false, err
		}
		all = append(all, rules)
	}
	if !byHand {
		doc = value.Object(field("role", value.String(name)), field(rulesMember, all[0]))
	}
	for i := 0; i < len(all) && len(all) > 1; i++ {
		doc = doc.With(versionPrefix+strconv.Itoa(i), value.Array(stringArray([]string{rulesMember}), all[i]))
	}
	return withVersionsApplied(doc), true, nil
}

// denialsAhead returns the denials of a role whose switch this machine lacks. The assignment of a role can arrive before that switch,
// and the holder's other roles must not apply without them. If that switch removes the role, the old code keeps its denials.
func (b *rolebook) denialsAhead(app application, tenant, fabricName, name string) (policy.Role, bool, error) {
	s, err := b.stateOf(app, tenant, fabricName, name)
	if err != nil {
		return policy.Role{}, false, err
	}
	var all []policy.Role
	if len(s.limits) > 0 {
		record, found, err := b.read(rolesCollection, roleKey(tenant, fabricName, name))
		if err != nil {
			return policy.Role{}, false, err
		}
		if found && deploy.Choose(s.version, s.edits) != deploy.Deployed {
			s.ahead = append(slices.Clip(s.ahead), deploy.Role{Rules: roleOf(record).Rules.String()})
		}
		if s.version != nil {
			s.ahead = append(slices.Clip(s.ahead), *s.version)
		}
	}
	for _, version := range s.ahead {
		if version.Rules == "" {
			continue
		}
		r, err := policy.ParseRole(value.Lazy([]byte(version.Rules)))
		if err != nil {
			return policy.Role{}, false, fmt.Errorf("the role %s: %w", name, err)
		}
		all = append(all, r)
	}
	common, err := policy.ParseRole(policy.Intersect(all))
	denials, denies := common.Denials()
	return denials, denies, err
}

// assignmentTarget looks up a fabric for a change of a holder's permissions. Its marker then has the newest switch that this machine
// knows of, so that a machine without that switch does not give the holder what the switch has withdrawn.
func (b *rolebook) assignmentTarget(tenant, fabricName string) (currentFabric, error) {
	app := b.currentApplication(tenant, fabricName)
	states, statesErr := b.roleStates(tenant, fabricName, "")
	target, err := b.fabrics.current(tenant, fabricName)
	target.pointer = app.pointer
	for _, s := range states {
		if app.fabric != nil { // an announcement may be that of a switch that has failed
			s.copies.Announced = nil
		}
		for _, version := range s.copies.All() {
			target.pointer = max(target.pointer, version.From)
		}
	}
	return target, cmp.Or(statesErr, err)
}

// deployedNames returns the roles that a deploy has stored or removed.
func (b *rolebook) deployedNames(app application, tenant, fabricName string) ([]string, error) {
	if app.fabric == nil {
		all, err := b.roleStates(tenant, fabricName, "")
		return slices.Collect(maps.Keys(all)), err
	}
	all, err := app.activeVersions()
	return slices.Collect(maps.Keys(all)), err
}

// MayHaveOlderLocation reports whether a location may run a release that ignores DeployRole.
func (a *Access) MayHaveOlderLocation() bool { return a.floor != nil && a.floor() < feature.Repairs }

// DeployRole stores the rules of a role in the fabric f, or its removal if they are null. They take effect with the switch whose
// changeset ctx has, or else with a switch of their own. The caller holds the lock of deploys. It calls AnnounceRoles before the switch,
// and PublishRoles afterwards.
func (a *Access) DeployRole(ctx context.Context, f *fabric.Fabric, tenant, fabricName string, r Role) error {
	next, expired, err := a.nextVersion(f, tenant, fabricName, r)
	if err == nil {
		err = reserved.Ensure(ctx, f, reserved.AppliedData)
	}
	if err != nil {
		return err
	}
	switchesAlone := !changeset.IsOpen(ctx)
	return changeset.Update(ctx, f, func(s *schema.Schema) (writes []fabric.Write, err error) {
		if switchesAlone {
			pointer := strconv.FormatInt(max(next.From, a.clock.WallMs()), 10)
			writes, err = fabric.SetProperties(reserved.AppliedData, fabric.Properties{Extra: map[string]string{schema.ExtraSwitchedAt: pointer}})(s)
		}
		for _, old := range expired {
			writes = append(writes, removal(reserved.AppliedData, deployedKey(r.Name, old.From)))
		}
		return append(writes, fabric.NewWrite(fabric.Upsert, reserved.AppliedData, deployedKey(r.Name, next.From), value.Object(jsonField(deployedMember, next)))), err
	})
}

// nextVersion returns the version of a role for the next switch of f, and the versions that this switch deletes.
func (b *rolebook) nextVersion(f *fabric.Fabric, tenant, fabricName string, r Role) (next deploy.Role, expired deploy.History, err error) {
	var rules string
	if !r.Rules.IsNull() {
		parsed, err := r.parse()
		if err != nil {
			return next, nil, err
		}
		rules = parsed.Value().String()
	}
	app := application{fabric: f, pointer: changeset.SwitchedAt(f)}
	states, statesErr := b.roleStates(tenant, fabricName, r.Name+":")
	h, err := app.history(r.Name, 0)
	next, expired = h.Next(app.pointer, rules, states[r.Name].edits)
	self, members := f.Membership()
	deployer, _ := members.ByOrigin(self)
	next.Deployer = deployer.Incarnation
	return next, expired, cmp.Or(statesErr, err)
}

// NarrowRole sets a role to what both its present rules and those of r allow.
func (a *Access) NarrowRole(ctx context.Context, tenant, fabricName string, r Role) error {
	present, err := a.Role(tenant, fabricName, r.Name)
	if err != nil {
		return err
	}
	old, oldErr := present.parse()
	next, err := r.parse()
	if err := errors.Join(oldErr, err); err != nil {
		return err
	}
	return a.SetRole(ctx, tenant, fabricName, Role{Name: r.Name, Rules: policy.Intersect([]policy.Role{old, next})})
}

// ChangesDeployedRoles reports whether a group of commits of an application's fabric may have switched a role.
func ChangesDeployedRoles(r *changelog.Record) bool {
	if r == nil {
		return true
	}
	for i := range r.Transactions {
		for k := range r.Transactions[i].Changes {
			if c := &r.Transactions[i].Changes[k]; c.Name == reserved.AppliedData && strings.HasPrefix(c.Key, deployedPrefix) {
				return true
			}
		}
	}
	return false
}

// jsonField encodes a struct of strings and numbers, which cannot fail.
func jsonField(name string, v any) value.Member {
	encoded, _ := json.Marshal(v)
	return field(name, value.String(string(encoded)))
}
