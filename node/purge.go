package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
	"github.com/selvedge-db/selvedge/store/replicated"
)

// When a person (a data subject) is erased, no byte of their data may stay on disk. Replicated commits delete the documents (package
// cluster/subject), but the bytes remain in logs, tombstones and Pebble's files. So each location then purges its own copy:
//
//  1. It deletes data that accompanies or derives from the documents (removeDerived).
//  2. It deletes tombstones and old log entries from the store (fabric.Purge).
//  3. It rewrites the files that held the deleted keys (filePurger), on every machine if the location is a Raft group of several.
//     Other replica sets purge their copies first (setpurge.go).
//
// A subject's data lives in a region: a child fabric that only some locations store. A subject that has moved to another region is
// purged from the old one in the same way. Step 3 also runs for a whole region once this location has stopped storing it.

const (
	maxRemovalsPerCommit = 1000             // writes per transaction
	viewsTimeout         = 10 * time.Second // limits one wait for materialized views
)

// regionPurger purges subjects from one region at this location.
type regionPurger struct {
	fabric   *fabric.Fabric
	id       string
	location string
	views    func() *matview.Views // the materialized views; nil while they do not run
	files    filePurger
	parent   parentPurger
	actions  *actionWaits

	// beforeFiles runs when only the files are left to purge of some subjects. It may be nil.
	beforeFiles func(ctx context.Context, hashes []string) error
}

// purge removes erased or moved data subjects from all files of the location, and returns those that it has finished. It runs on
// the machine that runs the region, once all members have removed the documents. waitsFor describes what blocks the remaining
// subjects, and contains no user data.
func (p regionPurger) purge(ctx context.Context, e fabric.Erasure) (done []string, waitsFor string, err error) {
	held := map[string]string{} // what the operator must know, by subject
	defer p.noteHoldups(slices.Clone(e.Subjects), held)
	// A location that rejoins replays the transactions that it had not replicated. They may hold the subjects' data, so wait for that.
	if key, _, err := registry.FirstUnsent(p.files.db, p.id); err != nil || key != nil {
		return nil, "the transactions of an earlier incarnation to be committed again", err
	}
	if behind := p.parent.awaitCurrent(ctx); behind != nil {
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
	if err := migration.EraseMarkers(ctx, p.fabric, e.SubjectSet(p.fabric.Scope.Region)); err != nil {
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
	endResults(p.parent.region, pass.Done) // the purge of the files would wait for their snapshots
	ready = slices.Sorted(slices.Values(ready))
	first := pass.Done[0]
	e.Subjects = slices.DeleteFunc(pass.Done, func(s string) bool { _, found := slices.BinarySearch(ready, s); return !found })
	if p.beforeFiles != nil && len(e.Subjects) > 0 {
		if behind = p.beforeFiles(ctx, e.Subjects); behind != nil {
			problem := cmp.Or(setPurger{p.parent.region.node}.silentSet(), "the list of former machines: "+behind.Error())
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
func (p regionPurger) finish(ctx context.Context, pass *fabric.Purge) (done []string, waitsFor string, _ error) {
	if behind := p.parent.purgeLive(ctx); behind != nil {
		return nil, "the state of live queries: " + behind.Error(), nil
	}
	if behind := p.parent.purgeFilters(ctx, pass.Done); behind != nil {
		return nil, "the filters of MQTT sessions: " + behind.Error(), nil
	}
	if err := purgeScope(ctx, p.parent.region, scopePurge{Subjects: pass.Done}, p.parent.liveRanges()...); err != nil {
		if ctx.Err() == nil {
			p.files.log.Warn("erased data is still in the files of the location; the purge will be repeated", "fabric", p.id, "error", err)
		}
		return nil, "the purge of its files: " + err.Error(), ctx.Err()
	}
	endResults(p.parent.region, nil)
	if err := awaitReaders(ctx, pass); err != nil {
		return nil, "", err
	}
	return pass.Done, pass.WaitsFor, nil
}

// removeDerived removes the subjects' auxiliary data, and waits for materialized views to catch up. Both must precede a subject's
// first fabric.Purge, which notes how far to truncate the log. So it handles only the subjects without such a note (e.Unmarked).
func (p regionPurger) removeDerived(ctx context.Context, e fabric.Erasure) (waitsFor string, err error) {
	if e, err = inView(p.fabric, e.Unmarked); err != nil || len(e.Subjects) == 0 {
		return "", err
	}
	if _, isShard := region.CutShard(p.fabric.Scope.Region); isShard {
		if e, err = inView(p.fabric, func(v *fabric.View) (fabric.Erasure, error) { return withFinishedErasures(v, e) }); err != nil {
			return "", err
		}
	}
	if err := removeAuxiliaryData(ctx, p.fabric, e); err != nil {
		return "", err
	}
	views := p.views()
	if views == nil {
		return "the services of the region to start", nil
	}
	ctx, cancel := context.WithTimeout(ctx, viewsTimeout)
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

// removeAuxiliaryData removes what a subject has besides its documents, such as timers, messages and time-series points.
func removeAuxiliaryData(ctx context.Context, f *fabric.Fabric, e fabric.Erasure) error {
	for {
		// First remove the documents of collections that are not geo-partitioned, such as timers. Without IgnoreSubjects, the fabric would
		// refuse writes for an erased or moved subject.
		writes, err := inView(f, func(v *fabric.View) ([]fabric.Write, error) { return e.UnplacedRemovals(v, maxRemovalsPerCommit) })
		if err == nil && len(writes) > 0 {
			_, err = f.Commit(ctx, fabric.Transaction{Writes: writes, IgnoreSubjects: true})
		}
		if err != nil {
			return err
		}
		if len(writes) < maxRemovalsPerCommit {
			return e.Sweep().Run(ctx, f) // deletes messages, change events, points and conflict records
		}
	}
}

func inView[T any](f *fabric.Fabric, read func(*fabric.View) (T, error)) (T, error) {
	v := f.View()
	result, err := read(v)
	return result, errors.Join(err, v.Close())
}

func prefixRange(prefix []byte) pebble.Range {
	return pebble.Range{Lower: prefix, Upper: layout.End(prefix)}
}

// rangesOf returns all key ranges that can hold data of a fabric.
func rangesOf(id string, number uint32) []pebble.Range {
	return []pebble.Range{prefixRange(layout.Prefix(number)), prefixRange(registry.UnsentPrefix(id))}
}

func purgeRetry() backoff.Policy {
	return backoff.Policy{Min: 100 * time.Millisecond, Max: 5 * time.Minute}
}

// purgedOriginKey is the key of the replica ID (clock.Origin) under which this location last finished purgeAfterRejoin. Each rejoin
// gives the location a new ID.
const purgedOriginKey = "\x01purged-for"

// purgeAfterRejoin purges all erased subjects at a location that has rejoined after an eviction or a restore. The erasures may
// have finished without it. Nothing else would then remove the subjects from its local state, its older store files, and the
// salvage files in which it saved its unreplicated writes.
func (p regionPurger) purgeAfterRejoin(ctx context.Context) {
	f, status := p.fabric, p.fabric.Status()
	if !hasRejoined(status, p.location) {
		return
	}
	record := fabric.RecordWrite{Key: purgedOriginKey, Data: []byte(status.Self.String())}
	// Collect all subjects that were ever erased, unless the record shows that this membership has purged them already.
	e, err := inView(f, func(v *fabric.View) (fabric.Erasure, error) {
		if stored, _, err := f.Streams().Record(v, record.Key); err != nil || slices.Equal(stored, record.Data) {
			return fabric.Erasure{}, err
		}
		return fabric.Erasure{Now: true}.WithErased(v) // Now: do not wait for the log's retention to pass
	})
	if err != nil {
		p.files.log.Error("the erased data subjects of a region cannot be read", "fabric", p.id, "error", err)
		return
	}
	for attempt := 1; f.Status().Self == status.Self && env.Sleep(ctx, p.files.clock, purgeRetry().Delay(attempt)) == nil; attempt++ {
		done, _, _ := p.purge(ctx, e) // a failure leaves the subjects for the next attempt
		slices.Sort(done)
		e.Subjects = slices.DeleteFunc(e.Subjects, func(s string) bool { _, found := slices.BinarySearch(done, s); return found })
		if len(e.Subjects) > 0 {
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

// filePurger purges the files of all machines of a location.
type filePurger struct {
	db      *store
	folder  string
	machine *machine.Machine // nil in a location of one machine
	clock   env.Clock
	log     *slog.Logger
}

func newFilePurger(db *store, folder string, s *shared, log *slog.Logger) filePurger {
	p := filePurger{db: db, folder: folder, clock: s.env.Clock, log: log}
	if s.owned != nil {
		p.machine = s.owned.Machine
	} else if s.follower != nil {
		p.machine = s.follower.Machine
	}
	return p
}

// offlinePurger purges a restored store that no location has opened yet.
func offlinePurger(db *pebble.DB, folder string) filePurger {
	return filePurger{db: &store{DB: db, writer: db, purging: make(chan struct{}, 1)}, folder: folder}
}

// run purges the key ranges of r, and all departed regions, since one may be an earlier copy of r's region. It returns their keys
// under registry.DepartedPrefix.
func (p filePurger) run(ctx context.Context, r machine.PurgeRequest) (departed [][]byte, err error) {
	it, err := p.db.Scan([]byte(registry.DepartedPrefix), layout.End([]byte(registry.DepartedPrefix)))
	if err != nil {
		return nil, err
	}
	for it.Next() {
		departed = append(departed, slices.Clone(it.Key()))
		r.Ranges = append(r.Ranges, prefixRange(layout.Prefix(binary.BigEndian.Uint32(it.Key()[len(registry.DepartedPrefix):]))))
	}
	if err := it.Close(); err != nil {
		return nil, err
	}
	missed, err := p.missedRanges(r)
	if r.Ranges = append(r.Ranges, missed...); err != nil || len(r.Ranges)+len(r.Subjects) == 0 && !r.NoSalvage {
		return nil, err
	}
	if len(departed)+len(missed) > 0 && p.machine != nil { // after a move, no later purge of the scope compacts this store
		r.Ranges = append(r.Ranges, prefixRange(registry.UnsentSpace), prefixRange([]byte(physical.StateSpace)))
	}
	if len(r.Ranges) > 0 {
		journal, err := eraseJournal(p.db.writable())
		if err != nil {
			return nil, err
		}
		if r.Ranges = append(r.Ranges, journal...); p.machine != nil {
			if err := p.barrier(); err != nil {
				return nil, err
			}
		}
	}
	// Several machines must also purge their Raft log, in which only entries before the current index can hold the data. A single
	// machine purges its folder directly, one purge at a time.
	position, err := replicated.PositionOf(p.db.DB)
	switch r.Index = position.Index; {
	case err != nil:
		return nil, err
	case p.machine != nil:
		return departed, p.machine.Purge(ctx, r)
	}
	select {
	case p.db.purging <- struct{}{}:
		defer func() { <-p.db.purging }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return departed, purgeFolder(ctx, p.db.DB, p.folder, r)
}

// missedRanges returns the ranges of all copies that the set has deleted, if r is an erasure and a removed machine was taken back.
// That machine has missed the purges of departed copies in the meantime, and nothing lists those any longer.
func (p filePurger) missedRanges(r machine.PurgeRequest) (ranges []pebble.Range, _ error) {
	removed, err := registry.KeySuffixes(p.db, registry.RemovedMachinePrefix)
	if err != nil || r.FabricID == "" || !machine.HasMember(p.machine, removed) {
		return nil, err
	}
	regs, err := registry.ReadRegistrations(p.db)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(regs, func(a, b registry.Registration) int { return cmp.Compare(a.Number, b.Number) })
	from := layout.Prefix(1)
	for _, reg := range regs {
		prefix := layout.Prefix(reg.Number)
		if bytes.Compare(from, prefix) < 0 {
			ranges = append(ranges, pebble.Range{Lower: from, Upper: prefix})
		}
		from = layout.Prefix(reg.Number + 1)
	}
	return append(ranges, pebble.Range{Lower: from, Upper: layout.End(layout.Prefix(math.MaxUint32))}), nil
}

// barrier commits a batch without data. The last Raft entry survives a purge, and could hold the erased data. A delegate's store can
// also lag behind the owner's deletion of the redo log, and has applied that once this returns.
func (p filePurger) barrier() error {
	db := p.db.writable()
	batch := db.NewBatch()
	batch.Delete([]byte(registry.DepartedPrefix))
	pending, err := db.Apply(batch)
	if err != nil {
		return err
	}
	return pending.Wait()
}

// purgeFolder purges the data folder of a single machine.
func purgeFolder(ctx context.Context, db *pebble.DB, folder string, r machine.PurgeRequest) error {
	if err := salvage.CleanFiles(db.Files(), folder, r); err != nil {
		return err
	}
	return pebble.Purge{Store: db, Ranges: r.Ranges}.Run(ctx)
}

// PurgeFiles implements machine.Host.
func (h *machineHost) PurgeFiles(db *pebble.DB, r machine.PurgeRequest) error {
	h.salvageMu.Lock()
	defer h.salvageMu.Unlock()
	return salvage.CleanFiles(db.Files(), h.cfg.Data, r)
}

// runAndUnlist is run on the leader, which can also note that the departed regions are purged.
func (p filePurger) runAndUnlist(ctx context.Context, r machine.PurgeRequest) error {
	departed, err := p.run(ctx, r)
	if err != nil || len(departed) == 0 {
		return err
	}
	batch := p.db.NewBatch()
	for _, key := range departed {
		batch.Delete(key)
	}
	return registry.New(p.db).Apply(batch)
}

// departedQueue lets one purge of departed regions run, and one wait. Each covers all that are listed when it begins.
type departedQueue struct {
	running waitlock.Mutex
	waiting atomic.Bool
	delayed atomic.Bool // a call of purgeDepartedSoon sleeps
}

// departedDelay lets the shards of a new collection, which leave a set one after another, share a purge.
const departedDelay = time.Second

// purgeDepartedSoon is purgeDeparted after departedDelay.
func (p filePurger) purgeDepartedSoon(ctx context.Context) {
	if p.db.departed.delayed.Swap(true) {
		return
	}
	err := env.Sleep(ctx, p.clock, departedDelay)
	if p.db.departed.delayed.Store(false); err == nil {
		p.purgeDeparted(ctx)
	}
}

// purgeDeparted runs on the location's leader, and retries until no file holds data of a departed region, or another call takes over.
func (p filePurger) purgeDeparted(ctx context.Context) {
	queue := &p.db.departed
	for attempt := 1; !queue.waiting.Swap(true); attempt++ {
		queue.running.Lock()
		queue.waiting.Store(false)
		err := p.runAndUnlist(ctx, machine.PurgeRequest{})
		queue.running.Unlock()
		if err == nil || env.Sleep(ctx, p.clock, purgeRetry().Delay(attempt)) != nil {
			return
		}
		p.log.Warn("a region that has left is still in the files of the location; the purge is repeated", "error", err)
	}
}

// RecordRemoval implements machine.Location.
func (l leaderNode) RecordRemoval(id string) error {
	return l.registry.Put([]byte(registry.RemovedMachinePrefix+id), struct{}{})
}
