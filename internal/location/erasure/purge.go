package erasure

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/region"
)

// When a person (a data subject) is erased, no byte of their data may stay on disk. Replicated commits delete the documents (package
// cluster/subject), but the bytes remain in logs, tombstones and Pebble's files. So each location then purges its own copy:
//
//  1. It deletes data that accompanies or derives from the documents (removeDerived).
//  2. It deletes tombstones and old log entries from the store (fabric.Purge).
//  3. It rewrites the files that held the deleted keys (Files), on every machine if the location is a Raft group of several.
//     Other replica sets purge their copies first (Sets).
//
// A subject's data lives in a region: a child fabric that only some locations store. A subject that has moved to another region is
// purged from the old one in the same way. Step 3 also runs for a whole region once this location has stopped storing it.

// Purger purges subjects from one region at this location.
type Purger struct {
	*Service
	fabric  *fabric.Fabric
	id      string
	parent  parentPurger
	actions *actionWaits
	// beforeFiles runs when only the files are left to purge of some subjects. It may be nil.
	beforeFiles func(ctx context.Context, hashes []string) error
}

// NewPurger returns the one purger of a copy that this machine runs.
func (s *Service) NewPurger(c local.Copy) Purger {
	return Purger{Service: s, fabric: c.Fabric(), id: c.Named().ID, parent: parentPurger{s, c}, actions: new(actionWaits)}
}

// purge removes erased or moved data subjects from all files of the location, and returns those that it has finished. It runs on
// the machine that runs the region, once all members have removed the documents. waitsFor describes what blocks the remaining
// subjects, and contains no user data.
func (p Purger) purge(ctx context.Context, e fabric.Erasure) (done []string, waitsFor string, err error) {
	held := map[string]string{} // what the operator must know, by subject
	defer p.noteHoldups(slices.Clone(e.Subjects), held)
	// A location that rejoins replays the transactions that it had not replicated. They may hold the subjects' data, so wait for that.
	if key, _, err := registry.FirstUnsent(p.Registry.DB, p.id); err != nil || key != nil {
		return nil, "the transactions of an earlier incarnation to be committed again", err
	}
	if behind := p.Sets.AwaitParent(ctx, p.parent.region); behind != nil {
		return nil, "the global collections in another set: " + behind.Error(), nil
	}
	if e.Subjects, waitsFor, err = withoutHeldSubjects(p.fabric, e.Subjects); err != nil || len(e.Subjects) == 0 {
		return nil, waitsFor, err
	}
	if e.Subjects, waitsFor, err = withoutOlderLeftovers(ctx, p.fabric, e.Subjects, held); err != nil || len(e.Subjects) == 0 {
		return nil, waitsFor, err
	}
	if e.Subjects, waitsFor, err = p.withoutBareKeys(ctx, e.Subjects, held); err != nil || len(e.Subjects) == 0 {
		return nil, waitsFor, err
	}
	if e, waitsFor, err = withoutUndelivered(p.fabric, e, held); err != nil || len(e.Subjects) == 0 {
		return nil, waitsFor, err
	}
	if err := migration.EraseMarkers(ctx, p.fabric, e.SubjectSet(p.fabric.Scope.Region)); errors.Is(err, migration.ErrNotYet) {
		return nil, "a location that was away during a migration to list the rows that it wrote", nil
	} else if err != nil {
		return nil, "", err
	}
	e.Records = mqttstore.Erasers() // also erases the subjects from stored MQTT sessions
	if e, waitsFor, err = p.removeDerivedAndAwaitActions(ctx, e, held); waitsFor != "" || err != nil {
		return nil, waitsFor, err
	}
	ready, behind := p.parent.purge(ctx, e, false, held) // comes first, so that the histories of parent and region pass together
	if behind != nil {
		return nil, "the global collections: " + behind.Error(), nil
	}
	// Purge the fabric's log and tombstones. Then rewrite the files that may still hold the subjects for which that has finished.
	if e.AbandonedBefore, err = pipelinerunner.AbandonedBefore(p.fabric); err != nil {
		return nil, "", err
	}
	pass := e.Purge()
	err = pass.Run(ctx, p.fabric)
	if maps.Copy(held, pass.Held); err != nil || len(pass.Done) == 0 {
		return nil, pass.WaitsFor, err
	}
	p.endResults(p.parent.region, pass.Done) // the purge of the files would wait for their snapshots
	ready = slices.Sorted(slices.Values(ready))
	first := pass.Done[0]
	e.Subjects = slices.DeleteFunc(pass.Done, func(s string) bool { _, found := slices.BinarySearch(ready, s); return !found })
	if p.beforeFiles != nil && len(e.Subjects) > 0 {
		if behind = p.beforeFiles(ctx, e.Subjects); behind != nil {
			problem := cmp.Or(p.Sets.Silent(), "the list of former machines: "+behind.Error())
			return nil, holdAll(held, e.Subjects, problem), nil
		}
	}
	if pass.Done, behind = p.parent.purge(ctx, e, true, held); behind != nil {
		return nil, "the global collections: " + behind.Error(), nil
	} else if len(pass.Done) == 0 {
		return nil, held[first], nil
	}
	return p.finish(ctx, pass)
}

// finish removes the subjects that a pass is done with from live queries, filters, files and the memory of readers.
func (p Purger) finish(ctx context.Context, pass *fabric.Purge) (done []string, waitsFor string, _ error) {
	if behind := p.parent.purgeLive(ctx); behind != nil {
		return nil, "the state of live queries: " + behind.Error(), nil
	}
	if behind := p.parent.purgeFilters(ctx, pass.Done); behind != nil {
		return nil, "the filters of MQTT sessions: " + behind.Error(), nil
	}
	if err := p.Sets.Purge(ctx, p.parent.region, CopyPurge{Subjects: pass.Done}, p.parent.liveRanges()...); err != nil {
		if ctx.Err() == nil {
			p.Log.Warn("erased data is still in the files of the location; the purge will be repeated", "fabric", p.id, "error", err)
		}
		return nil, "the purge of its files: " + err.Error(), ctx.Err()
	}
	p.endResults(p.parent.region, nil)
	if err := awaitReaders(ctx, pass); err != nil {
		return nil, "", err
	}
	return pass.Done, pass.WaitsFor, nil
}

// removeDerived removes the subjects' auxiliary data, and waits for materialized views to catch up. Both must precede a subject's
// first fabric.Purge, which notes how far to truncate the log. So it handles only the subjects without such a note (e.Unmarked).
func (p Purger) removeDerived(ctx context.Context, e fabric.Erasure) (waitsFor string, err error) {
	if e, err = local.InView(p.fabric, e.Unmarked); err != nil || len(e.Subjects) == 0 {
		return "", err
	}
	if _, isShard := region.CutShard(p.fabric.Scope.Region); isShard {
		if e, err = local.InView(p.fabric, func(v *fabric.View) (fabric.Erasure, error) { return withFinishedErasures(v, e) }); err != nil {
			return "", err
		}
	}
	if err := RemoveAuxiliaryData(ctx, p.fabric, e); err != nil {
		return "", err
	}
	views := p.parent.region.Views()
	if views == nil {
		return "the services of the region to start", nil
	}
	ctx, cancel := context.WithTimeout(ctx, ViewsTimeout)
	defer cancel()
	if behind := views.AwaitAll(ctx); behind != nil {
		return "materialized queries: " + behind.Error(), nil
	}
	return "", nil
}

// withFinishedErasures adds the subjects of earlier erasures, because older versions have left their messages and points with bare keys.
func withFinishedErasures(v *fabric.View, e fabric.Erasure) (fabric.Erasure, error) {
	pending, err := fabric.PendingErasures(v)
	all, allErr := fabric.Erasure{}.WithErased(v)
	finished := slices.DeleteFunc(all.Subjects, func(hash string) bool { _, found := slices.BinarySearch(pending, hash); return found })
	e.Subjects = slices.Concat(e.Subjects, finished)
	return e, errors.Join(err, allErr)
}

// PurgeMissedConflicts deletes the conflicts that may show a data subject whose erasure or move this location has missed. It retries
// until that is done or ctx ends, and reports whether it is done.
func (p Purger) PurgeMissedConflicts(ctx context.Context) bool {
	for attempt := 1; ; attempt++ {
		err := p.fabric.DeleteMissedConflicts(ctx)
		if err == nil {
			return true
		}
		if attempt == 1 && ctx.Err() == nil {
			p.Log.Warn("conflicts of erased or moved data subjects are hidden, but not deleted yet; the deletion will be repeated", "fabric", p.id, "error", err)
		}
		if env.Sleep(ctx, p.Env.Clock, purgeRetry().Delay(attempt)) != nil {
			return false
		}
	}
}

// PurgeAfterRejoin purges all erased subjects at a location that has rejoined after an eviction or a restore. The erasures may
// have finished without it. Nothing else would then remove the subjects from its local state, its older store files, and the
// salvage files in which it saved its unreplicated writes. Of moved subjects it purges only conflicts and files, because subscribers
// may still read their events.
func (p Purger) PurgeAfterRejoin(ctx context.Context) {
	f, status := p.fabric, p.fabric.Status()
	if !hasRejoined(status, p.Name) || !p.PurgeMissedConflicts(ctx) {
		return
	}
	record := fabric.RecordWrite{Key: fabric.PurgedOriginKey, Data: []byte(status.Self.String())}
	// Collect all subjects that were ever erased, unless the record shows that this membership has purged them already.
	var moved fabric.Erasure
	e, err := local.InView(f, func(v *fabric.View) (_ fabric.Erasure, err error) {
		if stored, _, err := f.Streams().Record(v, record.Key); err != nil || slices.Equal(stored, record.Data) {
			return fabric.Erasure{}, err
		}
		if moved, err = moved.WithMoved(v); err != nil {
			return fabric.Erasure{}, err
		}
		return fabric.Erasure{Now: true}.WithErased(v) // Now: do not wait for the log's retention to pass
	})
	if err != nil {
		p.Log.Error("the erased data subjects of a region cannot be read", "fabric", p.id, "error", err)
		return
	}
	for attempt := 1; f.Status().Self == status.Self && env.Sleep(ctx, p.Env.Clock, purgeRetry().Delay(attempt)) == nil; attempt++ {
		done, _, _ := p.purge(ctx, e) // a failure leaves the subjects for the next attempt
		slices.Sort(done)
		e.Subjects = slices.DeleteFunc(e.Subjects, func(s string) bool { _, found := slices.BinarySearch(done, s); return found })
		if len(e.Subjects) > 0 || len(moved.Subjects) > 0 && p.Sets.Purge(ctx, p.parent.region, CopyPurge{Subjects: moved.Subjects}) != nil {
			continue
		}
		if _, err := f.Commit(ctx, fabric.Transaction{Records: []fabric.RecordWrite{record}}); err == nil {
			return
		}
	}
}

// hasRejoined reports whether a location had an earlier membership of a fabric.
func hasRejoined(status fabric.Status, location string) bool {
	return slices.ContainsFunc(status.Members.Members(), func(m member.Member) bool { return m.Name == location && m.Origin != status.Self })
}
