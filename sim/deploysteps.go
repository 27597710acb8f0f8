package sim

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/sim/check"
)

// deployAttempt takes the steps of package deploy at one location, in place of package apply. It stops at the first that fails.
type deployAttempt struct {
	run        *deployRun
	app        *site
	id         int64
	want       check.Definition
	isRollback bool
	origin     clock.Origin // of its location when it began
	expires    int64        // its lease, in Unix milliseconds

	// What Prepare has collected for Commit.
	changes      []fabric.SchemaChange
	rolesSeen    clock.Vector
	systemOrigin clock.Origin // an eviction changes it, and can take the announcement along
}

func (d *deployRun) deployAt(app *site) {
	if d.p.healed || d.systemAt(app) == nil {
		return
	}
	d.lastID++
	a := &deployAttempt{run: d, app: app, id: d.lastID, origin: app.self}
	a.acquire(func() {
		a.want, a.isRollback = d.nextDefinition(a.id)
		a.take(d.tamperSteps(deploy.Steps(false)))
	})
}

// take renews the lease before each step.
func (a *deployAttempt) take(steps []deploy.Step) {
	if len(steps) == 0 {
		a.release()
		return
	}
	a.renew(func() {
		a.app.later(a.injectFaults(steps[0]), func() {
			system, next := a.run.systemAt(a.app), func() { a.take(steps[1:]) }
			if system == nil || a.run.p.healed {
				return
			}
			a.app.w.trace("%s takes step %d of deploy %d: %v", a.app, steps[0], a.id, a.want)
			switch steps[0] {
			case deploy.Prepare:
				a.prepare(system, next)
			case deploy.Announce:
				a.announce(system, next)
			case deploy.Commit:
				a.checkAnnounced(system)
				a.commitSwitch(next)
			case deploy.Publish:
				a.publish(system, next)
			default:
				a.run.p.fail(check.Delivery, a.app, "the simulator lacks step %d", steps[0])
			}
		})
	})
}

// commit commits a step during the lease. sequenced may be nil.
func (a *deployAttempt) commit(s *site, step deploy.Step, change fabric.SchemaChange, sequenced func(*check.Entry), then func()) {
	s.submit(&commit{
		prepare: func() (*fabric.Prepared, error) { return a.fenced(s.core.PrepareSchema(change, s.wall())) },
		judge: func(e *check.Entry) {
			if sequenced != nil {
				sequenced(e)
			}
			a.killDuring(step)
		},
		done: func(ok bool, _ clock.Stamp) {
			if ok {
				then()
			}
		},
	})
}

func writesChange(writes ...fabric.Write) fabric.SchemaChange {
	return func(*schema.Schema) ([]fabric.Write, error) { return slices.Clone(writes), nil }
}

func joinChanges(changes ...fabric.SchemaChange) fabric.SchemaChange {
	return func(s *schema.Schema) (all []fabric.Write, _ error) {
		for _, change := range changes {
			writes, err := change(s)
			if err != nil {
				return nil, err
			}
			all = append(all, writes...)
		}
		return all, nil
	}
}

// prepare stores the new code, and collects the rest. Like an apply, it writes only what differs from the state of its location.
func (a *deployAttempt) prepare(system *site, then func()) {
	d, have := a.run, a.run.readParts(a.app)
	differs := func(names []string) []string {
		return slices.DeleteFunc(names, func(name string) bool { return have[name] == a.want.Parts[name] })
	}
	var code, writes []fabric.Write
	for _, name := range differs(deployedFunctions()) {
		key := fmt.Sprint(name, ":", a.id)
		code, writes = append(code, textWrite(reserved.Functions, key, a.want.Parts[name])), append(writes, textWrite(reserved.Functions, name, key))
	}
	for _, name := range differs(deployedSettings()) {
		writes = append(writes, textWrite(reserved.EndUsers, name, a.want.Parts[name]))
	}
	for _, name := range differs(deployedCollections()) {
		options := map[string]string{schema.ExtraSchema: fmt.Sprintf(`{"rule":{"title":%q}}`, a.want.Parts[name])}
		a.changes = append(a.changes, fabric.SetProperties(name, fabric.Properties{Extra: options}))
	}
	a.changes, a.rolesSeen = append(a.changes, writesChange(append(writes, a.roleVersions(system)...)...)), heldVector(system)
	a.systemOrigin = system.self
	change := writesChange(code...)
	a.commit(a.app, deploy.Prepare, change, func(e *check.Entry) { d.unsent = append(d.unsent, unsentChange{a.app, e, change, false}) }, then)
}

// announce tells the system fabric of the roles.
func (a *deployAttempt) announce(system *site, then func()) {
	a.commit(system, deploy.Announce, writesChange(textWrite(reserved.Roles, a.announcementKey(), a.run.encode(system, a.want.Roles))), nil, then)
}

func (a *deployAttempt) announcementKey() string { return fmt.Sprint(announcedPrefix, a.id) }

// checkAnnounced checks that a crash after the switch would leave its roles in the system fabric.
func (a *deployAttempt) checkAnnounced(system *site) {
	if a.run.readText(system, reserved.Roles, a.announcementKey()) == "" && system.self == a.systemOrigin {
		a.run.p.fail(check.OneVersion, system, "deploy %d switches, but machines without the fabric still give the roles their old rules", a.id)
	}
}

// commitSwitch commits the collected changes, and raises the pointer.
func (a *deployAttempt) commitSwitch(then func()) {
	d, s := a.run, a.app
	pointer := strconv.FormatInt(max(pointerAt(s)+1, s.wall()), 10)
	change := joinChanges(append(a.changes, fabric.SetProperties(reserved.AppliedData, fabric.Properties{Extra: map[string]string{schema.ExtraSwitchedAt: pointer}}))...)
	a.commit(s, deploy.Commit, joinChanges(change, d.tamperTouch(applylock.Touch)), func(e *check.Entry) {
		d.model.Switches = append(d.model.Switches, &check.Deploy{Definition: a.want, ID: a.id, Switch: e, RolesSeen: a.rolesSeen})
		d.unsent = append(d.unsent, unsentChange{s, e, change, true})
	}, func() {
		if d.count.Switches++; a.isRollback {
			d.count.Rollbacks++
		}
		then()
	})
}

// publish copies the roles to the system fabric.
func (a *deployAttempt) publish(system *site, then func()) {
	var writes []fabric.Write
	for _, role := range deployedRoles() {
		writes = append(writes, textWrite(reserved.Roles, copyPrefix+role, a.want.Roles[role]))
	}
	a.commit(system, deploy.Publish, writesChange(writes...), nil, then)
}

func pointerAt(s *site) int64 {
	c, _ := schemaOf(s.core).Collection(reserved.AppliedData)
	return c.SwitchedAt
}
