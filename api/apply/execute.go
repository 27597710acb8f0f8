package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
)

// execution is the work of one request on a plan.
type execution struct {
	*plan
	lock     *applylock.Lock
	deadline time.Duration // monotonic time after which no further step begins
	next     int           // the index of the first step that has not run
	switched bool          // the new version serves
	done     []definition.Change
	progress *Progress
	failedAt string
}

// errUnfinished means that the request ran out of time, and that the next one continues.
var errUnfinished = errors.New("the step has used up its time")

// execute adds what is new, migrates, switches to the new version, and removes what is old. Each stage finds from the state of the fabric
// whether it has work left.
func (p *plan) execute(ctx context.Context, e *execution) (Result, error) {
	p.run, e.plan = e, p
	var err error
	for _, stage := range []func(context.Context) error{
		e.publishRoles, // of an apply that stopped after its switch
		e.endEarlierTransition,
		e.checkReturning,
		e.stepsThrough(phaseStructure),
		e.keepCopiedRows,
		e.beginTransition,
		e.pauseWrites,
		e.checkReturning, // for the writes just before the pause
		e.stepsThrough(phaseData),
		e.catchUpBeforeSwitch,
		e.replaceSearchIndexes,
		e.switchVersion,
		e.endTransition,
		e.stepsThrough(phaseFinalRoles),
		e.clearNextChecks,
	} {
		if err = stage(ctx); err != nil {
			break
		}
	}
	out := Result{Changes: orEmpty(e.done), Version: p.version, Progress: e.progress, Done: err == nil}
	if errors.Is(err, errUnfinished) {
		err = nil
	} else {
		e.releaseCopiedRows(ctx)
	}
	if err != nil {
		e.endIdlePauses(ctx)
	}
	if out.Done {
		out.NotSwitched = p.target.notSwitched(ctx, applyPatience)
	}
	return out, err
}

// replaceSearchIndexes catches up once more, because late rows gather during a long build.
func (e *execution) replaceSearchIndexes(ctx context.Context) error {
	before := e.next
	if err := e.stepsThrough(phaseSearch)(ctx); err != nil || e.next == before {
		return err
	}
	return e.catchUpBeforeSwitch(ctx)
}

// pending returns the steps that have not run, up to the end of a phase.
func (e *execution) pending(last phase) []*step {
	end := e.next
	for end < len(e.steps) && e.steps[end].phase <= last {
		end++
	}
	return e.steps[e.next:end]
}

func (e *execution) timeLeft() time.Duration { return e.deadline - e.target.service.Monotonic() }

// isOutOfTime is false before the first step, so that each request makes progress.
func (e *execution) isOutOfTime() bool { return e.next > 0 && e.timeLeft() <= 0 }

func (e *execution) stepsThrough(last phase) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, s := range e.pending(last) {
			if e.isOutOfTime() {
				return errUnfinished
			}
			err := e.runStep(ctx, s)
			if err == nil {
				e.next, e.done = e.next+1, append(e.done, s.Change)
			}
			if e.warnOfCopies(s.Object); err != nil {
				return e.stoppedAt(s.String(), err)
			}
		}
		return nil
	}
}

func (e *execution) runStep(ctx context.Context, s *step) error {
	if s.phase == phaseData { // each batch commits together with the lock
		return e.target.perform(ctx, s)
	}
	if s.Kind == kindRole {
		return e.switchRole(ctx, s)
	}
	err := e.lock.Fenced(ctx, func(ctx context.Context) error { return e.target.perform(ctx, s) })
	if err == nil && (s.Kind == kindRegion || e.newlyPlaced[s.Name]) { // a placement may create shards
		err = e.target.storeRolesPosition(ctx, e.lock) // records what awaitRoles has to wait for
	}
	return err
}

// stoppedAt adds to an error where the apply has stopped, and which version serves.
func (e *execution) stoppedAt(work string, err error) error {
	if err == nil || errors.Is(err, errUnfinished) {
		return err
	}
	e.failedAt = work
	out, side := *api.AsError(err), ""
	if e.switched {
		side = ", after the switch to the new version"
	} else if e.hasSwitch() {
		side = ", before the switch to the new version"
	}
	out.Message = fmt.Sprintf("the apply stopped at %q%s, and the next one continues there: %s", work, side, out.Message)
	return &out
}
