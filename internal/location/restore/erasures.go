package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/env/disk/encrypted"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// A backup is taken on Monday, a person's data is erased on Tuesday, and the backup is restored on Wednesday. The person (a data
// subject, as in the GDPR) must not come back. Subjects are stored in regions, and identified here by the hash of their key prefix.
//
// A restored region that rejoins other replicas gets the erasures from them. For any other region, the restore takes them from the
// operator's list or from the newest backup, and repeats them offline: it deletes the rows by ordinary commits, and then purges
// their bytes from the log and the store's files.

// RegionName names a region: a child fabric for rows that only some locations may store.
type RegionName struct{ Tenant, Fabric, Region string }

func (n RegionName) String() string { return n.Tenant + "." + region.FabricName(n.Fabric, n.Region) }

// RestoredRegion reports how a restore has kept erased subjects out of a region.
type RestoredRegion struct {
	RegionName
	Rejoins       bool // the region will copy data and erasures from its other members
	ErasuresKnown bool // later erasures are known, from Restorer.Erasures or Restorer.Newest
	Erased        int  // data subjects that the restore had to erase
	Detached      Detached
	// Undecided has the subjects that stay although a list has their name or an earlier one, because that may have been another person's.
	Undecided []UndecidedSubject
}

// UndecidedSubject is a restored data subject that may or may not have been erased since the backup.
type UndecidedSubject struct {
	Record string // the hash of its name in the backup
	Name   string // empty if it has no documents there
}

// restoredRegion is a region in an offline store.
type restoredRegion struct {
	name RegionName
	reg  registry.Registration // the store's metadata about this replica
	db   kv.DB
	core *fabric.Core

	detach []fabric.Write // they end its references to erased subjects of other regions
}

// regionsIn returns the wanted regions that have data in db.
func regionsIn(db *pebble.DB, wanted func(registry.Registration) bool) (regions []restoredRegion, err error) {
	regs, err := registry.New(db).Fabrics()
	for _, reg := range regs {
		parent, name := region.SplitFabric(reg.Name)
		if name == "" || reg.Self == 0 || !wanted(reg) { // not a region, no replica ID yet, or unwanted
			continue
		}
		core, err := fabric.OpenCore(db, fabric.Options{Number: reg.Number, Region: name, Random: env.Real().Rand.Uint64})
		if err != nil {
			return nil, fmt.Errorf("region %s: %w", reg.Name, err)
		}
		if len(core.Members().Counted()) > 0 { // a copy without current members has not received its data
			regions = append(regions, restoredRegion{name: RegionName{reg.Tenant, parent, name}, reg: reg, db: db, core: core})
		}
	}
	return regions, err
}

// rejoins reports whether the region will be copied from other replicas: the backup lists other current members, and the
// operator has not declared them lost with Restorer.Alone.
func (g restoredRegion) rejoins() bool { return !g.reg.Alone && len(g.core.Members().Counted()) > 1 }

func (g restoredRegion) erasedSubjects() ([]string, error) {
	v := g.core.NewView(env.RealClock().WallMs())
	e, err := fabric.Erasure{}.WithErased(v)
	return e.Subjects, errors.Join(err, v.Close())
}

// applyErasures removes erased data subjects from the regions that will not rejoin other members, and from the files of the folder.
// The other regions keep their lists as registry.DeferredErasures.
func (r Restorer) applyErasures(ctx context.Context, db *pebble.DB, folder string) error {
	// A temporary copy restores only the fabric or region r.isolated, and needs no other regions.
	temporary := r.isolated != nil
	regions, err := regionsIn(db, func(reg registry.Registration) bool { return !temporary || neededBy(reg, *r.isolated) })
	if err != nil {
		return err
	}
	skipsNewestBackup := func(g restoredRegion) bool {
		_, listed := r.Erasures[g.name]
		return listed && !temporary
	}
	later, err := r.laterErasuresOfSets(ctx, slices.DeleteFunc(slices.Clone(regions), skipsNewestBackup))
	if err != nil {
		return fmt.Errorf("read the erasures from the newest state of the backup: %w; give them with --erasures", err)
	}
	known, err := r.allErasures(db, regions)
	if err != nil {
		return fmt.Errorf("find the dropped regions in the backup: %w", err)
	}
	var moved listedErasures
	if !temporary { // the lists of a temporary copy also have subjects that have only moved
		if moved, err = r.movedErasures(registry.New(db), regions, known); err != nil {
			return err
		}
	}
	for _, g := range regions {
		hashes, listed := known.certain[g.name]
		hashes, possible := slices.Concat(hashes, moved.certain[g.name]), slices.Concat(known.possible[g.name], moved.possible[g.name])
		for _, newest := range later[g.reg.ID] {
			if possible = append(possible, newest.subjects...); newest.created == g.core.Members().Created() {
				hashes, listed = append(hashes, newest.subjects...), true
			}
		}
		report := RestoredRegion{RegionName: g.name, Rejoins: g.rejoins(), ErasuresKnown: listed}
		var referenced map[string][]string
		if temporary { // its rows go to the running region, in which all these names are closed
			hashes = slices.Concat(hashes, possible)
		} else if report.Undecided, err = g.undecided(possible, hashes); err == nil && len(known.certain) > 0 { // see IsolatedCopy.DetachErased
			g.detach, referenced, err = g.detachments(nil, func(name string) []string { return known.certain[RegionName{g.name.Tenant, g.name.Fabric, name}] })
		}
		if report.Rejoins {
			g.reg.Erasures = &registry.DeferredErasures{Subjects: hashes, Referenced: referenced, Unknown: !listed}
		} else if g.reg.Backup == nil { // a killed attempt may have changed the region
			before := election.CopyOf(g.core.VisibleVector(), g.core.Members())
			g.reg.Backup = &before
		}
		var erased []string
		if err = errors.Join(err, registry.New(db).Set(g.reg)); err == nil && !report.Rejoins {
			erased, err = g.erase(ctx, hashes, temporary, &report.Detached)
		}
		if report.Erased = len(erased); err == nil && len(erased) > 0 && !temporary {
			err = g.purge(ctx, db, folder, erased)
		}
		if err != nil {
			return fmt.Errorf("apply the erasures of %s: %w", g.name, err)
		}
		if r.OnRegion != nil {
			r.OnRegion(report)
		}
	}
	return nil
}

// undecided returns those of the possibly erased subjects that the restore keeps.
func (g restoredRegion) undecided(possible, erased []string) (subjects []UndecidedSubject, _ error) {
	closed, err := g.erasedSubjects()
	erased = slices.Sorted(slices.Values(slices.Concat(erased, closed)))
	state := subject.Open(g.core, g.name.Region, env.RealClock().WallMs())
	defer state.Close()
	possible = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(possible))), func(hash string) bool {
		_, isErased := slices.BinarySearch(erased, hash)
		hasLeft, _, failure := state.Purged(hash)
		err = errors.Join(err, failure)
		return isErased || hasLeft
	})
	if err != nil || len(possible) == 0 {
		return nil, err
	}
	names, err := state.Names(possible)
	for _, hash := range possible {
		subjects = append(subjects, UndecidedSubject{hash, names[hash]})
	}
	return subjects, err
}

// newestErasures has the erased subjects of one creation of a region, in the newest state of a backup.
type newestErasures struct {
	created  clock.Stamp
	subjects []string
}

// laterErasures restores the newest state of some regions into a temporary store, and returns their erased subjects by the ID of the region.
func (r Restorer) laterErasures(ctx context.Context, wanted []restoredRegion) (_ map[string][]newestErasures, err error) {
	if r.Newest == nil || len(wanted) == 0 {
		return nil, nil
	}
	plan, err := r.Newest(ctx)
	if err != nil {
		return nil, err
	}
	isWanted := func(reg registry.Registration) bool {
		return slices.ContainsFunc(wanted, func(g restoredRegion) bool { return g.reg.ID == reg.ID })
	}
	unwanted, err := prefixesOf(ctx, plan, func(reg registry.Registration) bool { return !isWanted(reg) })
	if err != nil {
		return nil, err
	}
	folder := filepath.Join(r.Data, newestFolder)
	defer func() { err = errors.Join(err, disk.Real().RemoveAll(folder)) }()
	// The key is never saved, so files left by a killed process are unreadable.
	db, err := datafolder.Encryption{Key: encrypted.NewKey()}.Open(folder, pebble.Options{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := plan.Restore(ctx, db, unwanted.filter, r.Progress); err != nil {
		return nil, err
	}
	regions, err := regionsIn(db, isWanted)
	later := map[string][]newestErasures{}
	for i := 0; err == nil && i < len(regions); i++ {
		newest := newestErasures{created: regions[i].core.Members().Created()}
		newest.subjects, err = regions[i].erasedSubjects()
		later[regions[i].reg.ID] = []newestErasures{newest}
	}
	return later, err
}

// fabricPrefixes is a set of fabrics, by the prefixes of their keys.
type fabricPrefixes map[string]bool

// filter is a backup.Filter that excludes the fabrics in the set.
func (p fabricPrefixes) filter(first, last []byte) bool {
	prefix := first[:min(len(first), layout.PrefixLen)]
	return !p[string(prefix)] || !bytes.HasPrefix(last, prefix)
}

// erase erases the listed subjects and those whose erasure was in progress, and returns them.
// It also commits g.detach.
//
// It skips subjects that are purged already. The exception is one purged because it moved to another region: the record of that move
// still holds the person's new key prefix. A temporary copy makes no such exception.
func (g restoredRegion) erase(ctx context.Context, listed []string, temporary bool, detached *Detached) ([]string, error) {
	hashes, err := g.erasedSubjects()
	hashes = append(hashes, listed...)
	slices.Sort(hashes)
	state := subject.Open(g.core, g.name.Region, env.RealClock().WallMs())
	hashes = slices.DeleteFunc(slices.Compact(hashes), func(hash string) bool {
		purged, moved, failure := state.Purged(hash)
		err = errors.Join(err, failure)
		return purged && (temporary || !moved)
	})
	if state.Close(); err != nil || len(hashes)+len(g.detach) == 0 {
		return nil, err
	}
	f, err := fabric.Open(fabric.Config{Name: g.reg.Name, Scope: fabric.Scope{Region: g.name.Region}, DB: g.db, Env: env.Real(),
		Options: fabric.Options{Number: g.reg.Number, Compile: local.CompileCheck}})
	if err != nil {
		return nil, err
	}
	if err = g.becomeSoleMember(ctx, f); err == nil {
		err = detached.commit(ctx, f, g.detach, detachBatchSize)
	}
	if err == nil && len(hashes) > 0 {
		err = eraseOffline(ctx, f, fabric.Erasure{Subjects: hashes, Now: true, Records: mqttstore.Erasers()})
	}
	return hashes, errors.Join(err, f.Close())
}

// purge removes erased subjects from the files of the region's store.
func (g restoredRegion) purge(ctx context.Context, db *pebble.DB, folder string, subjects []string) error {
	r := machine.PurgeRequest{Ranges: erasure.RangesOf(g.reg.ID, g.reg.Number), FabricID: g.reg.ID, Region: g.name.Region, Subjects: subjects, KeepsUnclear: true}
	return erasure.OfflineFiles(db, folder).RunAndUnlist(ctx, r)
}

// becomeSoleMember evicts all members in the backup, and joins under a new replica id, which can then write every document. The
// location takes yet another id when it starts.
func (g restoredRegion) becomeSoleMember(ctx context.Context, f *fabric.Fabric) error {
	self, _ := g.core.Members().ByOrigin(g.core.Self())
	fresh, join, err := f.Reincarnate(ctx, member.Change{Kind: member.Join, Name: self.Name, Address: self.Address})
	if err != nil {
		return err
	}
	g.reg.Self, g.reg.Join = fresh, cluster.Stamp{Time: join.Time, Origin: join.Origin}
	return registry.New(g.db).Set(g.reg)
}

// eraseOffline takes all steps of an erasure in a region without other members or services.
func eraseOffline(ctx context.Context, f *fabric.Fabric, e fabric.Erasure) error {
	for _, coll := range f.Schema().All() {
		if !coll.Derived { // only materialized views are dropped
			continue
		}
		drop := fabric.CellsWrite{Table: matview.TableOf(coll), Drop: true} // first, because a repeat finds this state by its view
		if _, err := f.Commit(ctx, fabric.Transaction{Cells: []fabric.CellsWrite{drop}}); err != nil {
			return err
		}
		if err := f.SchemaUpdate(ctx, fabric.DropCollection(coll.Name)); err != nil { // the rows are recomputed at startup
			return err
		}
	}
	f.SetStable(f.Seen()) // with a single member, every write counts as fully replicated
	if err := (subject.ErasureReplay{Fabric: f, WallMs: env.RealClock().WallMs()}).Erase(ctx, e.Subjects); err != nil {
		return err
	}
	// A purge pass needs the writes to be marked as fully replicated. It ends early if background maintenance has committed since SetStable.
	const maxPasses = 20
	e.KeepsUnclear = true
	for attempt := 1; ; attempt++ {
		if err := erasure.RemoveAuxiliaryData(ctx, f, e); err != nil { // timers, messages, time-series points and the like
			return err
		}
		f.SetStable(f.Seen())
		pass := e.Purge()
		if err := pass.Run(ctx, f); err != nil || len(pass.Done) == len(e.Subjects) {
			return err
		}
		if attempt == maxPasses {
			return fmt.Errorf("the purge still waits for %s", pass.WaitsFor)
		}
		if err := env.Sleep(ctx, env.RealClock(), time.Duration(attempt)*10*time.Millisecond); err != nil {
			return err
		}
	}
}
