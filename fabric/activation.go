package fabric

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Suppose that a user adds a constraint (a promise), such as a unique key, to a collection that is in use. Each location enforces
// it as soon as the declaration arrives there. But old documents may violate it, and so may writes at locations that have not
// heard of it yet. So the promise is pending at first, and becomes active when no such write can still arrive and no document
// violates it.
//
// The declaring location decides this in three steps, and records the outcome in the replicated schema (schema.Activation).
//
//  1. It waits until every location has applied the declaration. It then has all writes that ignored the promise.
//  2. It waits until every location has those writes too. Before that, a valid write could be concurrent with an invalid one, and
//     their merge could violate the promise.
//  3. It scans all documents. A document that is valid then stays valid.

// activation is the progress of activating one collection's pending promises. It is kept in memory and begins again after a
// restart.
type activation struct {
	pending       map[string]uint64 // by promise name: the id of the schema change that declared it
	stored        string            // the outcome that the collection had when this began, or when its own was last seen there
	declared      clock.Vector      // step 1 ends when every location has applied this version vector
	converged     clock.Vector      // the same for step 2; nil during step 1
	inspections   map[string]inspection
	scan          *promiseScan // set during step 3
	violations    map[string]schema.Violations
	unchecked     []UncheckedReference
	crosses       bool  // a scanned document refers to another scope
	awaitsParents bool  // the scan has ended, and Crossings.Run checks those references
	done          bool  // the scan has ended
	doneAt        int64 // Unix milliseconds
}

// inspection reports whether a document violates a promise.
type inspection func(key string, doc value.Value) (violates bool, err error)

const maxViolationKeys = 20 // violating documents that are listed for each promise

// Activate does one step of activation. It runs between group commits. The caller commits the schema change, if there is one, and
// calls again at once if more is true.
func (ps *Promises) Activate() (change SchemaChange, more bool, err error) {
	c := ps.core
	clear(ps.checked)
	if c.usable() != nil || c.pub.self == 0 { // this location has no replica id (self) until it has the fabric's data
		return nil, false, nil
	}
	// A new bounded counter needs a wait like step 1 before its allowance (escrow) may be spent, so it is handled here too.
	if change := ps.confirmEscrow(); change != nil {
		return change, false, nil
	}
	for _, coll := range c.pub.schema.WithUpkeep() { // the collections that need background maintenance
		if change := ps.reviewSuspensions(coll); change != nil {
			return change, false, nil
		}
		if change := ps.repair(coll); change != nil {
			return change, false, nil
		}
		pending := pendingPromises(coll)
		// Only the declaring location activates promises or, if it has left the fabric, the one that took over from it (its successor).
		if len(pending) == 0 || !ps.checks.canEvaluate(coll) || ps.owners.successor(coll.Promises.Owner) != c.pub.self {
			delete(ps.activations, coll.Number)
			continue
		}
		// Keep the progress if the pending promises are the same, or differ only because the scan's outcome is now recorded.
		// Otherwise the declaration has changed, so start again at step 1.
		a := ps.activations[coll.Number]
		switch {
		case a != nil && a.done && a.isRecorded(coll) && a.covers(pending):
			a.pending, a.stored = pending, coll.Extra[schema.ExtraActive] // the promises that are no longer pending have become active
		case a == nil || !maps.Equal(a.pending, pending) || a.isWithdrawn(coll):
			a = &activation{pending: pending, stored: coll.Extra[schema.ExtraActive], declared: c.pub.vector}
			ps.activations[coll.Number] = a
		}
		stepMore, err := a.step(c, coll)
		if err != nil {
			return nil, false, err
		}
		if more = more || stepMore; a.done && !a.isRecorded(coll) {
			return recordActivation(coll, a), more, nil
		}
	}
	return nil, more, nil
}

// repair returns the schema change that the owner of a collection's promises has to make before it activates any, or nil.
func (ps *Promises) repair(coll *Collection) SchemaChange {
	c := ps.core
	if coll.Promises.Empty() || ps.owners.successor(coll.Promises.Owner) != c.pub.self {
		return nil
	}
	// Writing the promises again, in parts, gives each reference an index.
	unindexed := slices.ContainsFunc(coll.References, func(fk *schema.ForeignKey) bool { return fk.Unindexed })
	if unindexed && c.region == "" {
		return setOptionIfUnchanged(coll, schema.ExtraPromises, coll.Promises.Text())
	}
	// A region can activate a promise before an incompatible setting reaches it. The documents need another scan once that is gone.
	for _, name := range coll.Promises.Names() {
		if coll.Active(name) && coll.Incompatibility(name) != "" {
			delete(ps.activations, coll.Number)
			next := coll.Activation
			next.Active = maps.Clone(next.Active)
			delete(next.Active, name)
			return setOptionIfUnchanged(coll, schema.ExtraActive, next.Text())
		}
	}
	return nil
}

// setOptionIfUnchanged returns the schema change that sets an option, unless the collection has changed since it was read.
func setOptionIfUnchanged(coll *Collection, option, text string) SchemaChange {
	return func(s *schema.Schema) ([]Write, error) {
		if current, _ := s.Identified(coll.Identity()); current != coll {
			return nil, nil
		}
		extra := value.Object().With(option, value.String(text))
		return []Write{NewWrite(Update, home(coll.Local), coll.Key(), value.Object().With("extra", extra))}, nil
	}
}

// isWithdrawn reports whether a recheck has replaced the outcome, perhaps before any round has seen it. Recording it again would skip the check.
func (a *activation) isWithdrawn(coll *Collection) bool {
	return len(coll.Activation.Rechecked) > 0 && a.stored != coll.Extra[schema.ExtraActive] && !a.isRecorded(coll)
}

// covers reports whether a was started for each of these declarations, and not for an earlier one of the same promise.
func (a *activation) covers(pending map[string]uint64) bool {
	for name, number := range pending {
		if a.pending[name] != number {
			return false
		}
	}
	return true
}

// pendingPromises returns the declaration number of each promise that is not active yet, by name.
func pendingPromises(coll *Collection) map[string]uint64 {
	pending := map[string]uint64{}
	for _, name := range coll.Promises.Names() {
		// Of a geo-partitioned collection, the parent fabric has only the definition. Each region activates the promises by itself.
		if !coll.Active(name) && !coll.DefinitionOnly() && coll.Incompatibility(name) == "" {
			pending[name] = coll.Promises.Numbers[name]
		}
	}
	return pending
}

// step advances as far as it can without waiting. In a running fabric it leaves the scan to activateRound.
func (a *activation) step(c *Core, coll *Collection) (more bool, err error) {
	appliedHere, appliedEverywhere := c.pub.vector, c.pub.stable
	if !appliedEverywhere.Dominates(a.declared) { // step 1
		return false, nil
	}
	if a.converged == nil {
		a.converged = appliedHere
	}
	if !appliedEverywhere.Dominates(a.converged) { // step 2
		return false, nil
	}
	if a.awaitsParents {
		return false, nil
	}
	if isBuildingIndex(coll) {
		a.scan = nil
		return false, nil // the inspection uses the index, and so does every write of a new value
	}
	// After a finished scan, scan again only if one of the violations that it found has been repaired.
	if a.done {
		if !a.isRecorded(coll) {
			return false, nil
		}
		if repaired, err := a.anyRepaired(c, coll); err != nil || !repaired {
			return false, err
		}
		a.done = false
	}
	if a.scan == nil { // step 3 begins, and includes expired documents, which another location may still show
		a.scan = c.promises.newScan(coll, a.pending, 0)
	}
	if c.promises.fabric == nil {
		err = a.scan.step()
	}
	if !a.scan.finished.Load() {
		c.promises.checked[coll.Number] = a.scan.scanned.Load() / int64(a.scan.passes)
		return err == nil, err
	}
	found := &a.scan.found
	a.inspections, a.violations, a.scan, a.doneAt = found.inspections, found.violations, nil, c.pub.vector.Newest().Millis()
	a.done, a.awaitsParents = !found.crosses, found.crosses
	return false, nil
}

func (a *activation) isPending(fk *schema.ForeignKey) bool {
	_, pending := a.pending[fk.PromiseName()]
	return pending
}

func (a *activation) noteCrossing(coll *Collection, doc value.Value, scope string) {
	a.crosses = a.crosses || slices.ContainsFunc(coll.Crossing, func(fk *schema.ForeignKey) bool {
		_, remote := fk.RemoteTarget(doc, scope)
		return remote && a.isPending(fk)
	})
}

func (a *activation) addViolation(name, key string) {
	b := a.violations[name]
	b.Number = a.pending[name]
	if b.Count++; len(b.Keys) < maxViolationKeys {
		b.Keys = append(b.Keys, key)
	}
	a.violations[name] = b
}

// isBuildingIndex reports whether the index of a unique key or reference is still being filled.
func isBuildingIndex(coll *Collection) bool {
	return slices.ContainsFunc(coll.Promises.Names(), coll.Building)
}

// anyRepaired reports whether a known violation has been repaired, so that another scan is worthwhile.
func (a *activation) anyRepaired(c *Core, coll *Collection) (bool, error) {
	for name, b := range a.violations {
		for _, key := range b.Keys {
			if violates, err := stillViolates(c, coll, key, a.inspections[name]); err != nil || !violates {
				return err == nil, err
			}
		}
	}
	return false, nil
}

// encodeOutcome returns the state of the collection's promises as the schema document stores it.
func (a *activation) encodeOutcome(coll *Collection) string {
	next := schema.Activation{Active: map[string]uint64{}, Since: map[string]int64{}, Broken: a.violations, Rechecked: map[string]uint64{}}
	for _, name := range coll.Promises.Names() {
		if _, broken := a.violations[name]; !broken && coll.Incompatibility(name) == "" {
			next.Active[name] = coll.Promises.Numbers[name]
			next.Since[name] = a.doneAt
			if coll.Active(name) {
				next.Since[name] = coll.Activation.Since[name]
			}
		} else if coll.WasActive(name) {
			next.Rechecked[name] = coll.Promises.Numbers[name]
		}
	}
	return next.Text()
}

// isRecorded reports whether the schema document already has the outcome.
func (a *activation) isRecorded(coll *Collection) bool {
	return a.encodeOutcome(coll) == coll.Extra[schema.ExtraActive]
}

// recordActivation returns the schema change that stores the outcome, unless the declaration has changed since.
func recordActivation(coll *Collection, a *activation) SchemaChange {
	text, pending := a.encodeOutcome(coll), a.pending
	return func(s *schema.Schema) ([]Write, error) {
		current, ok := s.Identified(coll.Identity())
		if !ok || !maps.Equal(pendingPromises(current), pending) {
			return nil, nil
		}
		extra := value.Object(value.Member{Name: schema.ExtraActive, Value: value.String(text)})
		schemaCollection := home(current.Local)
		return []Write{NewWrite(Update, schemaCollection, current.Key(), value.Object(value.Member{Name: "extra", Value: extra}))}, nil
	}
}

// activateRound runs one step of activation. The next round retries a failure.
func activateRound(ctx context.Context, f *Fabric) (more bool) {
	if f.Failure() != nil {
		return false
	}
	var change SchemaChange
	var err error
	var scans []*promiseScan
	f.pipeline.betweenGroups(func(core *Core) {
		change, more, err = core.promises.Activate()
		for number := range core.promises.checked {
			scans = append(scans, core.promises.activations[number].scan)
		}
	})
	for _, scan := range scans {
		err = errors.Join(err, scan.step())
	}
	if err == nil && change != nil {
		err = f.SchemaUpdate(ctx, change)
	}
	return more && f.pipeline.latch(err) == nil // latch stops all writes after a failure of the store
}

const (
	activationTimeout      = 3 * time.Second // how long a declaration waits for other locations, after its own work
	activationPollInterval = 5 * time.Millisecond
)

// AwaitActive waits until each promise of a collection is active or known to be violated, and its new bounded counters are usable.
// After activationTimeout without progress it returns, and activation continues in the background.
func (ps *Promises) AwaitActive(ctx context.Context, collection string) {
	f := ps.fabric
	defer deadline.Suspend(ctx)()
	until := f.cfg.Env.Clock.Monotonic() + activationTimeout
	undecided := func(s schema.State) bool { return !s.Active && s.Broken.Count == 0 && s.ConflictsWith == "" }
	for {
		coll, ok := f.Collection(collection)
		if !ok || coll.DefinitionOnly() || len(coll.PendingEscrow) == 0 && !slices.ContainsFunc(coll.States(), undecided) {
			return
		}
		// Build the index and run the activation here, without waiting for background maintenance. Progress restarts the timeout.
		if ctx.Err() == nil && (isBuildingIndex(coll) && f.upkeepRound(false) || activateRound(ctx, f)) {
			until = f.cfg.Env.Clock.Monotonic() + activationTimeout
			continue
		}
		if f.cfg.Env.Clock.Monotonic() >= until || env.Sleep(ctx, f.cfg.Env.Clock, activationPollInterval) != nil {
			return
		}
	}
}
