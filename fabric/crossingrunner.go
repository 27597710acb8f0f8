package fabric

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// This file has the background work of references that cross scopes.

// markLifetime is how long the mark of a failed removal stays at least.
const markLifetime = 5 * time.Minute

// checkStored adds to a the documents whose parents in other scopes are missing. With secure it also keeps the others from being removed.
func (x Crossings) checkStored(ctx context.Context, coll *Collection, a *activation, secure bool) error {
	f := x.Fabric
	if f.cfg.Peers == nil {
		return errNoPeers
	}
	for after, more := "", true; more; {
		var n crossingNeeds
		v := f.View()
		more = false
		err := v.each(coll, after, false, func(d Document) bool {
			doc := value.Lazy(slices.Clone(d.Text))
			for _, fk := range coll.Crossing {
				if key, remote := fk.RemoteTarget(doc, f.Scope.Region); remote && a.isPending(fk) {
					n.references = append(n.references, spanning.Reference{Declaration: fk.ID, Collection: fk.To.Name, Key: key})
					n.children = append(n.children, referringField{&writing{key: d.Key}, fk})
				}
			}
			after, more = d.Key, len(n.references) >= spanning.PageSize
			return !more && ctx.Err() == nil
		})
		check := spanning.ReferenceCheck{Settled: secure}
		machine := check.Probe
		if secure {
			machine = check.Secure
		}
		if err := errors.Join(err, v.Close(), ctx.Err(), f.pipeline.drive(ctx, machine(f.cfg.Peers, f.Scope.Region, n.references, nil))); err != nil {
			return err
		}
		for i, child := range n.children {
			verdict := check.OfReference(n.references[i])
			if verdict.Erased && x.detachErased(ctx, n.references[i]) == nil { // a reference that cannot be null stays a violation
				continue
			}
			// A region whose policy has changed keeps the references that it has accepted, but no key may be sent there to check one.
			if verdict.Closed != "" && coll.WasActive(child.key.PromiseName()) {
				a.addUnchecked(child.key, verdict.Closed)
			} else if !verdict.Allowed {
				a.addViolation(child.key.PromiseName(), child.doc.key)
			}
		}
	}
	return nil
}

func (a *activation) addUnchecked(fk *schema.ForeignKey, home string) {
	name := fk.Name()
	i := slices.IndexFunc(a.unchecked, func(u UncheckedReference) bool { return u.Reference == name && u.Region == home })
	if i < 0 {
		i, a.unchecked = len(a.unchecked), append(a.unchecked, UncheckedReference{Reference: name, Parents: fk.To.Name, Region: home})
	}
	a.unchecked[i].Documents++
}

// activate completes the activation of a collection's promises, if that waits for the parents in other scopes.
func (x Crossings) activate(ctx context.Context, coll *Collection) error {
	var waiting *activation
	var result activation
	x.Fabric.pipeline.betweenGroups(func(core *Core) {
		current, _ := core.pub.schema.Identified(coll.Identity())
		if a := core.promises.activations[coll.Number]; a != nil && a.awaitsParents && current == coll {
			waiting, result.pending, result.violations = a, a.pending, maps.Clone(a.violations)
		}
	})
	if waiting == nil {
		return nil
	}
	if err := x.checkStored(ctx, coll, &result, true); err != nil {
		return err
	}
	// Once the outcome is recorded, nothing shows that the check was incomplete. So a crash may repeat this report, but cannot lose it.
	for _, u := range result.unchecked {
		if x.OnUnchecked != nil {
			x.OnUnchecked(u)
		}
	}
	x.Fabric.pipeline.betweenGroups(func(*Core) { waiting.violations, waiting.awaitsParents, waiting.done = result.violations, false, true })
	activateRound(ctx, x.Fabric)
	for _, fk := range coll.Crossing {
		name := fk.PromiseName()
		if count := result.violations[name].Count; count > 0 && coll.Activation.Broken[name].Count == 0 && x.OnBroken != nil {
			x.OnBroken(coll.Name, fk.Name(), count)
		}
	}
	return nil
}

// upkeep registers the references to global collections and completes activations. It reports whether work is left.
func (x Crossings) upkeep(ctx context.Context, registered map[string]bool) (unfinished bool) {
	f := x.Fabric
	for _, coll := range f.Schema().WithUpkeep() {
		for _, fk := range coll.Crossing {
			if fk.Remote && !registered[fk.ID] {
				registered[fk.ID] = x.registerIfGlobal(ctx, fk)
				unfinished = unfinished || !registered[fk.ID]
			}
		}
		if slices.ContainsFunc(coll.Crossing, func(fk *schema.ForeignKey) bool { return !coll.Active(fk.PromiseName()) }) {
			_, unfinished = x.activate(ctx, coll), true // after a failure the promise stays pending
		}
	}
	return unfinished
}

func (x Crossings) registerIfGlobal(ctx context.Context, fk *schema.ForeignKey) (done bool) {
	if fk.From.Placement.By != "" && region.ShardsWith(x.Fabric.Scope.Region) != nil { // such a collection seldom has rows in a shard
		return true
	}
	all := x.Fabric.cfg.Peers.Schema()
	if all == nil {
		return false
	}
	parents, exists := all.Collection(fk.To.Name)
	return exists && (parents.Placement != nil || x.Fabric.pipeline.drive(ctx, spanning.Register(fk, x.Fabric.Scope.Region)) == nil)
}

// Run does the background work until ctx ends. Broken references are counted until they are repaired, in at most a tenth of the time.
func (x Crossings) Run(ctx context.Context) {
	clock, changed := x.Fabric.cfg.Env.Clock, make(chan struct{}, 1)
	defer x.Fabric.Observers().Watch(schema.Replicated, changed)()
	var sweeps sync.WaitGroup
	defer sweeps.Wait()
	sweeps.Go(func() { x.sweep(ctx) })
	sweeps.Go(func() { x.announceLosses(ctx) })
	sweeps.Go(func() { x.reportTwins(ctx) })
	registered := map[string]bool{}
	for retry := stablePollInterval; ctx.Err() == nil; retry = min(retry+retry/2, auditInterval) {
		began := clock.Monotonic()
		unfinished := x.upkeep(ctx, registered)
		timer := clock.Timer(max(retry, 10*(clock.Monotonic()-began)))
		if !unfinished {
			timer.Stop()
		}
		select {
		case <-changed:
			retry = stablePollInterval
		case <-timer.C():
		case <-ctx.Done():
		}
		timer.Stop()
	}
}

// sweep removes this location's old marks, which make new references depend on it. It sets no timer while there are none.
func (x Crossings) sweep(ctx context.Context) {
	changed := make(chan struct{}, 1)
	defer x.Fabric.Observers().Watch(ReferencesCollection, changed)()
	for {
		if !x.removeMarks(ctx, x.Fabric.pipeline.wall()-markLifetime.Milliseconds()) {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		if env.Sleep(ctx, x.Fabric.cfg.Env.Clock, markLifetime) != nil {
			return
		}
	}
}

// removeMarks reports whether this location may have marks left.
func (x Crossings) removeMarks(ctx context.Context, beforeMs int64) (left bool) {
	if _, used := x.Fabric.Collection(ReferencesCollection); !used {
		return false
	}
	v := x.Fabric.View()
	own := fmt.Sprintf(":%d", v.state.self)
	var removals []Write
	err := v.Each(ReferencesCollection, marksStart, false, func(d Document) bool {
		isMark := strings.HasPrefix(d.Key, marksStart)
		if isMark && strings.HasSuffix(d.Key, own) {
			if left = true; d.Stamp.Time.Millis() < beforeMs {
				removals = append(removals, Write{Op: Remove, Collection: ReferencesCollection, Key: d.Key, IgnoreAbsent: true})
			}
		}
		return isMark
	})
	err = errors.Join(err, v.Close())
	for batch := range slices.Chunk(removals, truncateBatchSize) {
		_, _ = x.Fabric.Commit(ctx, Transaction{Writes: batch}) // the next sweep tries again
	}
	return left || err != nil
}
