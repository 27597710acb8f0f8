package apply

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/internal/deadline"
)

// The switch makes the new schemas, saved queries, pipelines, functions and static files active in one commit, which each location
// applies as a whole. Its steps call the ordinary verbs, which leave their decisive writes to a changeset.

// switchTimeout bounds the part of a switch that goes on after the client has left.
const switchTimeout = 2 * time.Minute

func (s *step) isInSwitch() bool { return s.phase >= phaseSchemas && s.phase <= phaseFiles }

func (p *plan) hasSwitch() bool { return slices.ContainsFunc(p.steps, (*step).isInSwitch) }

// precedesCommit reports whether a step changes what the old version uses, and cannot be part of the commit. It runs last before it.
func (s *step) precedesCommit() bool {
	return s.Action == definition.Update && s.Kind == kindRole
}

func (e *execution) switchVersion(ctx context.Context) error {
	steps := e.pending(phaseFiles)
	state, err := e.transitionState()
	if err != nil || len(steps) == 0 && (!state.open || state.suspended) {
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
	}
	return e.stoppedAt(v.work, err)
}

// versionSwitch is one attempt of the switch.
type versionSwitch struct {
	*execution
	members []*step
	state   transitionState
	work    string // for the message of a failure
}

func (v *versionSwitch) run(ctx context.Context) (err error) {
	f := v.target.call.Fabric
	set, collecting := changeset.Begin(ctx, f)
	defer set.Close()
	if err := v.runMembers(collecting, false); err != nil {
		return err
	}
	if err := cmp.Or(changeset.Update(collecting, f, v.markSwitched), changeset.Update(collecting, f, applylock.Touch)); err != nil {
		return err
	}
	if v.state.open && len(v.state.migrations) > 0 && len(v.members) > 0 {
		defer v.releaseHold(ctx)
		if v.work, err = lateRowsWork, v.catchUpUnderHold(ctx); err != nil {
			return err
		}
	}
	// From the first changed role on, a client that leaves must not separate it from the commit.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), switchTimeout)
	defer cancel()
	defer v.restoreRoles(ctx, changeset.SwitchedAt(f))
	if err := v.runMembers(ctx, true); err != nil {
		return err
	}
	v.work = "switch"
	return v.lock.Fenced(ctx, func(ctx context.Context) error {
		if err := set.Commit(ctx); err != nil {
			return err
		}
		v.switched = true
		v.target.call.Observe(f.Seen())
		return set.Finish(ctx)
	})
}

// restoreRoles gives the old version its roles back if the switch has failed. If that fails too, the next apply or rollback sets them.
func (v *versionSwitch) restoreRoles(ctx context.Context, lastSwitch int64) {
	if v.switched || changeset.SwitchedAt(v.target.call.Fabric) != lastSwitch {
		return
	}
	for _, s := range v.members {
		if s.undo != nil {
			_ = v.lock.Fenced(ctx, func(ctx context.Context) error {
				return cmp.Or(s.undo(ctx, v.target), v.target.storeRolesPosition(ctx, v.lock))
			})
		}
	}
}

// runMembers runs either the steps that directly precede the commit, or the others.
func (v *versionSwitch) runMembers(ctx context.Context, last bool) error {
	steps := slices.DeleteFunc(slices.Clone(v.members), func(s *step) bool { return s.precedesCommit() != last })
	if len(steps) == 0 {
		return nil
	}
	return v.lock.Fenced(ctx, func(ctx context.Context) (err error) {
		for _, s := range steps {
			if v.work, err = s.String(), s.run(ctx, v.target); err == nil && s.Kind == kindRole {
				err = v.target.storeRolesPosition(ctx, v.lock)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
