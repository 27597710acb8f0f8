package apply

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/deploy"
)

// The switch makes the new schemas, queries, pipelines, functions, roles, issuers, limits and static files active in one commit, which
// each location applies as a whole. Its steps call the ordinary verbs, which leave their decisive writes to a changeset. Package deploy
// has the protocol.

// switchTimeout bounds the part of a switch that goes on after the client has left.
const switchTimeout = 2 * time.Minute

func (s *step) isInSwitch() bool { return s.phase >= phaseSchemas && s.phase <= phaseFiles }

func (p *plan) hasSwitch() bool { return slices.ContainsFunc(p.steps, (*step).isInSwitch) }

func (e *execution) switchVersion(ctx context.Context) error {
	steps := e.pending(phaseFiles)
	state, err := e.transitionState()
	if err != nil || len(steps) == 0 && (!state.open || state.suspended) && state.level == migration.ActiveLevel(e.target.call.Fabric) {
		return err
	}
	if e.isOutOfTime() {
		return errUnfinished
	}
	defer deadline.Suspend(ctx)() // the time grows with the application
	v := &versionSwitch{execution: e, members: steps, state: state, work: "switch"}
	// Nested operations authorise all steps first, and audit each with the outcome of the commit.
	run := func() error { return v.run(ctx) }
	for _, s := range steps {
		inner := run
		run = func() error { return e.target.runOperation(s.operation, e.target.resourceOf(s), inner) }
	}
	err = run()
	if e.switched {
		for _, s := range steps {
			e.warnAboutStoredRows(ctx, s)
			e.next, e.done = e.next+1, append(e.done, s.Change)
		}
		e.warnOfOldEvents(state.migrations)
	}
	return e.stoppedAt(v.work, err)
}

// versionSwitch is one attempt of the switch.
type versionSwitch struct {
	*execution
	members  []*step
	state    transitionState
	work     string // for the message of a failure
	widenErr error  // see mixedroles.go
}

func (v *versionSwitch) run(ctx context.Context) (err error) {
	set, collecting := changeset.Begin(ctx, v.target.call.Fabric)
	defer set.Close()
	if v.holdsWrites() {
		defer v.releaseHold(ctx)
	}
	for _, next := range deploy.Steps(v.target.mixed) {
		if next == deploy.Prepare {
			err = v.prepare(ctx, collecting)
		} else {
			err = v.conclude(ctx, next, set)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *versionSwitch) holdsWrites() bool {
	return v.state.open && len(v.state.migrations) > 0 && len(v.members) > 0
}

// prepare runs the steps, which leave their decisive writes to the changeset in collecting.
func (v *versionSwitch) prepare(ctx, collecting context.Context) error {
	f := v.target.call.Fabric
	err := v.lock.Fenced(collecting, func(ctx context.Context) (err error) {
		for _, s := range v.members {
			if v.work, err = s.String(), s.run(ctx, v.target); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = cmp.Or(changeset.Update(collecting, f, v.markSwitched), changeset.Update(collecting, f, v.setNextChecks(v.steps)),
			changeset.Update(collecting, f, applylock.Touch))
	}
	if err == nil && v.holdsWrites() {
		v.work, err = lateRowsWork, v.catchUpUnderHold(ctx)
	}
	return err
}

// conclude runs a step that follows the preparation. A client that leaves must not separate these steps.
func (v *versionSwitch) conclude(ctx context.Context, next deploy.Step, set *changeset.Set) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), switchTimeout)
	defer cancel()
	v.work = "switch"
	switch next {
	case deploy.Announce:
		return v.announceRoles(ctx, v.members...)
	case deploy.Narrow:
		return v.narrowRoles(ctx)
	case deploy.Widen:
		v.widenErr = v.widenRoles(ctx) // the rest of the switch must not depend on other locations
		return nil
	case deploy.Publish:
		return cmp.Or(v.lock.Fenced(ctx, set.Finish), v.publishRoles(ctx), v.widenErr)
	}
	return v.lock.Fenced(ctx, func(ctx context.Context) error {
		if err := set.Commit(ctx); err != nil {
			return err
		}
		v.switched = true
		v.target.call.Observe(v.target.call.Fabric.Seen())
		return nil
	})
}

// announceRoles precedes the commit of the steps that change roles.
func (e *execution) announceRoles(ctx context.Context, steps ...*step) error {
	var roles []access.Role
	for _, s := range steps {
		if s.role != nil {
			roles = append(roles, access.Role{Name: s.Name, Rules: valueOf(*s.role)})
		} else if s.Kind == kindRole {
			roles = append(roles, access.Role{Name: s.Name})
		}
	}
	if len(roles) == 0 {
		return nil
	}
	c := e.target.call
	return e.lock.Fenced(ctx, func(ctx context.Context) error {
		return errcode.OrNil(e.target.service.Access().AnnounceRoles(ctx, c.Fabric, c.Tenant, c.FabricName, roles))
	})
}

// switchRole runs a step that changes a role before or after the switch. That moves the pointer too, and is tied to the lock like a switch.
func (e *execution) switchRole(ctx context.Context, s *step) error {
	if e.target.mixed {
		return e.changeRoleRecord(ctx, s)
	}
	f := e.target.call.Fabric
	set, collecting := changeset.Begin(ctx, f)
	defer set.Close()
	movePointer := func(s *schema.Schema) ([]fabric.Write, error) {
		at := strconv.FormatInt(max(changeset.SwitchedAt(f)+1, e.target.service.Now()), 10)
		return fabric.SetProperties(reserved.AppliedData, fabric.Properties{Extra: map[string]string{schema.ExtraSwitchedAt: at}})(s)
	}
	return e.target.runOperation(s.operation, e.target.resourceOf(s), func() error {
		if err := cmp.Or(s.run(collecting, e.target), changeset.Update(collecting, f, movePointer), changeset.Update(collecting, f, applylock.Touch)); err != nil {
			return err
		}
		if err := e.announceRoles(ctx, s); err != nil {
			return err
		}
		if err := e.lock.Fenced(ctx, set.Commit); err != nil {
			return err
		}
		e.target.call.Observe(f.Seen())
		return e.publishRoles(ctx)
	})
}
