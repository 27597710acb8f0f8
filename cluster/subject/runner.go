package subject

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	maxConcurrentSteps   = 16 // bounds the memory for the rows that are being moved or deleted
	stepTimeout          = time.Minute
	minPollInterval      = 10 * time.Millisecond
	maxStepPollInterval  = 2 * time.Second
	maxPurgePollInterval = time.Minute
	// purgePause delays a purge, so that several subjects can share one pass over the region.
	purgePause = 100 * time.Millisecond
)

// Runner is the background worker that erases a person's data (a subject), or moves it to another region. A region is a
// geo-partition of a fabric, and each location that stores it has a Runner with two jobs:
//
// The first is replicated work (drive), such as deleting documents or sending them to the target of a move. For each subject, one
// location does this while the others wait. The progress is stored in the region: inspect takes a durable snapshot of it (State),
// which plans the next step.
//
// The second is local cleanup (purgeLoop). Deleted data stays in logs and on disk, so every location purges it from its own files
// and commits a confirmation. The purge is complete when all have confirmed.
//
// A subject is identified by the hash of its key prefix, because the prefix itself must be erased too.
type Runner struct {
	Member
	// Purge removes subjects from the location's files. It returns the ones that it has purged, and what the rest are waiting for.
	Purge func(context.Context, fabric.Erasure) (done []string, waitsFor string, err error)
	// Cleared returns those of some subjects that have left the state of the location's pipelines. If it is nil, no purge waits for that.
	Cleared func(hashes []string) ([]string, error)
	// RemovedMachines lists the former machines of the location, which Purge does not reach. It may be nil.
	RemovedMachines func() ([]string, error)
	Log             *slog.Logger

	lastWaitReason map[bool]string // avoids repeated log lines; the key is purge's argument now
}

// Run works until the context ends. It sets no timer while no subject is pending.
func (r *Runner) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() { r.purgeLoop(ctx) })
	wake, ended := make(chan struct{}, 1), make(chan string)
	// The system collection of confirmations also lists the pending subjects, so new work shows as a write to it.
	unwatch := r.Fabric.Observers().Watch(reserved.Confirmations, wake)
	defer unwatch()
	running, slots := map[string]bool{}, make(chan struct{}, maxConcurrentSteps)
	for {
		active, err := inspect(ctx, &r.Member, (*State).Active) // the subjects whose move or erasure has steps left
		if err != nil && env.Sleep(ctx, r.Clock, maxStepPollInterval) == nil {
			continue
		}
		for _, hash := range slices.DeleteFunc(active, func(hash string) bool { return running[hash] }) {
			running[hash] = true
			workers.Go(func() {
				r.drive(ctx, hash, slots)
				select {
				case ended <- hash:
				case <-ctx.Done():
				}
			})
		}
		select {
		case <-wake:
		case hash := <-ended:
			delete(running, hash)
		case <-ctx.Done():
			return
		}
	}
}

// nextPoll lengthens a wait slowly, so that polling adds at most a quarter to the time that a condition takes.
func nextPoll(last, limit time.Duration) time.Duration {
	return min(max(last+last/4, minPollInterval), limit)
}

// drive executes the steps of one subject's move or erasure until none is left.
func (r *Runner) drive(ctx context.Context, hash string, slots chan struct{}) {
	for delay := time.Duration(0); ctx.Err() == nil; {
		slots <- struct{}{} // cannot block for ever: the steps that hold slots end with ctx
		step, err := inspect(ctx, &r.Member, func(s *State) (Step, error) { return s.Step(hash) })
		progressed := false
		if err == nil {
			progressed, err = r.execute(ctx, hash, step)
		}
		<-slots
		switch {
		case step.Done:
			return
		case err == nil && progressed:
			delay = 0
			continue
		case err != nil && ctx.Err() == nil && !isStale(err): // a plan from an outdated snapshot is no failure
			delay = max(delay, maxStepPollInterval/8)
			_ = r.commit(ctx, func(s *State) (*fabric.Transaction, error) { return s.recordFailure(hash, redactError(err)) })
		}
		delay = nextPoll(delay, maxStepPollInterval)
		_ = env.Sleep(ctx, r.Clock, delay)
	}
}

// execute commits a step's transaction, or makes its RPCs and commits their outcome. An empty step means that the caller must
// wait.
func (r *Runner) execute(ctx context.Context, hash string, step Step) (progressed bool, err error) {
	if err := r.askReferringScopes(ctx, hash, step); err != nil {
		return false, err
	}
	if o := step.Offer; o != nil && o.Refusal == "" && o.After == "" {
		if o.Refusal, err = r.reasonToStay(ctx, o.name); err != nil {
			return false, err
		} else if o.Refusal != "" {
			o.Documents = nil
		}
	}
	if step.Sweep {
		return true, r.sweepPoints(ctx, hash)
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	switch {
	case step.Commit != nil:
		_, err := r.Fabric.Commit(ctx, *step.Commit)
		return true, err
	case step.Offer != nil: // send the documents of a moving subject to the target region
		return true, r.sendOffer(ctx, step.Offer)
	case len(step.Notify) > 0: // pass an erasure on to other regions
		for _, e := range step.Notify {
			if _, failure := callRegion[Part](ctx, &r.Member, e.Region, closeMethod, e); failure != nil && !isRegionDropped(failure) {
				err = failure
			}
		}
		if err != nil {
			return false, err
		}
		return true, r.commit(ctx, func(s *State) (*fabric.Transaction, error) { return s.MarkNotified(hash, step.Notify[0].Now) })
	}
	return false, nil
}

// reasonToStay returns what prevents a move, or "". All members know of the move by now, so a job that begins later will see it.
func (r *Runner) reasonToStay(ctx context.Context, name string) (string, error) {
	if r.BusyJob != nil {
		if reason, err := r.BusyJob(); reason != "" || err != nil {
			return reason, err
		}
	}
	return r.awaitConsumers(ctx, name, false)
}

func (r *Runner) sendOffer(ctx context.Context, o *Offer) error {
	answer, err := callRegion[Answer](ctx, &r.Member, LinkTo(o.To).Region, importMethod, o)
	if err != nil {
		return err
	}
	return r.commitAfterPause(ctx, func(s *State) (*fabric.Transaction, error) { return s.ApplyAnswer(o, &answer) })
}

func (r *Runner) sweepPoints(ctx context.Context, hash string) error {
	core, pass := r.Fabric.Core(), fabric.Erasure{Subjects: []string{hash}}.SweepPoints()
	if err := pass.Run(ctx, r.Fabric); err != nil || len(pass.Done) == 0 {
		return err
	}
	return r.commit(ctx, func(s *State) (*fabric.Transaction, error) {
		if s.core != core { // a copy from another location has replaced the replica
			return nil, nil
		}
		return s.ConfirmSweep(hash), nil
	})
}

// askReferringScopes keeps a step from leaving references in other scopes without their parents.
func (r *Runner) askReferringScopes(ctx context.Context, hash string, step Step) error {
	crossings := fabric.Crossings{Fabric: r.Fabric}
	if step.Detach {
		t, err := inspect(ctx, &r.Member, func(s *State) (task, error) { return s.task(hash) })
		if err != nil {
			return err
		}
		detach := crossings.DetachSubject
		if t.Inherited {
			detach = crossings.DetachInherited
		}
		if err := detach(ctx, hash); err != nil {
			return &detachError{errcode.From(err)}
		}
	}
	if step.Offer == nil || step.Offer.Refusal != "" || step.Offer.After != "" {
		return nil
	}
	child, err := crossings.FenceSubject(ctx, hash)
	if child != "" {
		step.Offer.Documents, step.Offer.Refusal = nil, child+" refers to it"
	}
	return err
}

// detachError is the failure of Step.Detach.
type detachError struct{ cause *errcode.Error }

// Error quotes no key. It has the message of a scope's refusal, which names only the referring collection.
func (e *detachError) Error() string {
	const step = "references from other scopes: "
	if e.cause.Status < http.StatusInternalServerError {
		return step + e.cause.Error()
	}
	return step + string(e.cause.Code)
}

// redactError describes an error without its message, which may quote a key.
func redactError(err error) string {
	code := string(errcode.From(err).Code)
	var remote *callError
	var local *fabric.Error
	switch {
	case errors.As(err, new(*detachError)):
		return err.Error()
	case errors.As(err, &remote):
		return "region " + remote.region + ": " + code
	case errors.As(err, &local) && local.Collection != "":
		return "collection " + local.Collection + ": " + code
	}
	return code
}

// purgeLoop does the local cleanup whenever the stored progress changes. It also polls while a purge is incomplete, or after an
// error.
func (r *Runner) purgeLoop(ctx context.Context) {
	wake := make(chan struct{}, 1)
	defer r.Fabric.Observers().Watch(reserved.Confirmations, wake)()
	defer r.Fabric.Observers().Watch(reserved.Subjects, wake)()
	r.lastWaitReason = map[bool]string{}
	var swept map[string]bool
	for delay := purgePause; ctx.Err() == nil; {
		var sweepErr error
		swept, sweepErr = r.sweep(ctx, swept)
		pending, err := r.purgeRound(ctx)
		if err = errors.Join(sweepErr, err); err != nil && ctx.Err() == nil && r.Fabric.WritesRefused() == nil {
			r.Log.Warn("closed data subjects are not purged yet; the location tries again", "error", redactError(err))
		}
		timer := r.Clock.Timer(delay)
		if !pending && err == nil {
			timer.Stop()
		}
		select {
		case <-wake:
			delay = purgePause
			_ = env.Sleep(ctx, r.Clock, purgePause)
		case <-timer.C():
			delay = nextPoll(delay, maxPurgePollInterval)
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// sweep deletes what replicated deletes do not cover: this location's stream messages, events, time-series points and reports of
// write conflicts. Unlike a purge, it need not wait for other locations. It covers the erasures in progress, except those in
// earlier, the result of the previous call.
func (r *Runner) sweep(ctx context.Context, earlier map[string]bool) (map[string]bool, error) {
	erased, err := inspect(ctx, &r.Member, (*State).activeErasures)
	swept := map[string]bool{}
	for _, hash := range erased {
		swept[hash] = true
	}
	if fresh := slices.DeleteFunc(erased, func(hash string) bool { return earlier[hash] }); err == nil && len(fresh) > 0 {
		err = fabric.Erasure{Subjects: fresh}.Sweep().Run(ctx, r.Fabric)
	}
	if err != nil {
		return earlier, err
	}
	return swept, nil
}

// purgeRound runs the purges that are due here, and completes those that all locations have confirmed. It reports whether it found
// any incomplete purge.
func (r *Runner) purgeRound(ctx context.Context) (pending bool, err error) {
	var due []Purge
	var completions []*fabric.Transaction
	core := r.Fabric.Core() // identifies the local replica, so that purge notices if it is replaced
	incomplete, err := inspect(ctx, &r.Member, func(s *State) (_ []string, err error) {
		if due, completions, err = s.Purges(); err != nil {
			return nil, err
		}
		return s.keysWithPrefix(purgePrefix)
	})
	if err != nil {
		return true, err
	}
	for _, t := range completions {
		if _, err := r.Fabric.Commit(ctx, *t); err != nil && !isStale(err) {
			return true, err
		}
	}
	due, err = r.reportCleared(ctx, core, due)
	return len(incomplete) > 0, errors.Join(err, r.purge(ctx, core, due, true), r.purge(ctx, core, due, false))
}

// purge removes due subjects from the local files, and commits this location's confirmation. If now is true, it takes those that
// must not wait for the log's retention to pass; otherwise it takes the rest.
func (r *Runner) purge(ctx context.Context, core *fabric.Core, due []Purge, now bool) error {
	var hashes []string
	byHash := map[string]Purge{}
	for _, p := range due {
		if p.Immediate == now {
			hashes, byHash[p.Hash] = append(hashes, p.Hash), p
		}
	}
	if len(hashes) == 0 {
		return nil
	}
	purged, waitsFor, err := r.Purge(ctx, fabric.Erasure{Subjects: hashes, Now: now})
	var removed []string
	if err == nil && r.RemovedMachines != nil {
		removed, err = r.RemovedMachines()
	}
	if err != nil {
		return err
	}
	if waitsFor != "" && waitsFor != r.lastWaitReason[now] {
		r.lastWaitReason[now] = waitsFor
		r.Log.Info("the purge of closed data subjects is waiting", "for", waitsFor)
	}
	for batch := range slices.Chunk(purged, maxRemovalWrites) {
		var done []Purge
		for _, hash := range batch {
			done = append(done, byHash[hash])
		}
		err = errors.Join(err, r.commit(ctx, func(s *State) (*fabric.Transaction, error) {
			if s.core != core {
				return nil, nil // the replica was replaced by a copy from another location, which the purge has not covered
			}
			return s.Confirm(done, removed...), nil
		}))
	}
	return err
}
