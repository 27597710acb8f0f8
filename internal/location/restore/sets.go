package restore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/datafolder"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/backup"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// The backup of a location with several replica sets is one backup of each. This file finds them, and runs a Restorer for each.

const (
	// SetsFile holds the SetsManifest of a backup, beside the folders of its sets.
	SetsFile    = "SELVEDGE-SETS"
	SetsVersion = 1
)

type SetsManifest struct {
	Version int      `json:"version"`
	Sets    []string `json:"sets"`
}

// setsOfFolder returns nil for the folder of one store.
func setsOfFolder(folder string) ([]string, error) {
	if found, _ := disk.Exists(disk.Real(), filepath.Join(folder, SetsFile)); !found { // the caller reports an unreadable folder
		return nil, nil
	}
	data, err := disk.ReadFile(disk.Real(), filepath.Join(folder, SetsFile), 1<<20)
	var m SetsManifest
	isPath := func(set string) bool { return set == "" || strings.ContainsAny(set, `./\`) }
	if err == nil && (json.Unmarshal(data, &m) != nil || m.Version != SetsVersion || !slices.Contains(m.Sets, registry.FirstSet) || slices.ContainsFunc(m.Sets, isPath)) {
		err = fmt.Errorf("%s in %s is damaged, or needs a newer selvedge: pass the folder of each set by itself", SetsFile, folder)
	}
	return m.Sets, err
}

func checkSetFolders(folder string, sets []string) error {
	missing := slices.DeleteFunc(slices.Clone(sets), func(set string) bool {
		found, _ := disk.Exists(disk.Real(), filepath.Join(folder, set, pebble.FormatFile))
		return found
	})
	if len(missing) > 0 {
		return fmt.Errorf("backup %s lacks set %s: each set writes its folder on its owner's machine, so copy that here, or pass the folder of one set",
			folder, strings.Join(missing, ", set "))
	}
	return nil
}

// verifySets is Verify for the backup of several sets.
func verifySets(ctx context.Context, folder string, sets []string, e datafolder.Encryption, progress func(done, total int64)) (pebble.Report, error) {
	all := pebble.Report{Clean: true}
	if err := checkSetFolders(folder, sets); err != nil {
		return all, err
	}
	for _, set := range sets {
		one, err := Verify(ctx, filepath.Join(folder, set), e, progress)
		if err != nil {
			return all, fmt.Errorf("set %s: %w", set, err)
		}
		for _, damage := range one.Damage {
			damage.File = filepath.Join(set, damage.File)
			all.Damage = append(all.Damage, damage)
		}
		all.Tables, all.Bytes, all.Clean, all.Tails = all.Tables+one.Tables, all.Bytes+one.Bytes, all.Clean && one.Clean, append(all.Tails, one.Tails...)
	}
	return all, nil
}

// SetRepositories returns the history of each replica set of a location, by name. It always has the first set, and also those that
// were removed.
func SetRepositories(ctx context.Context, location *backup.Repository) (map[string]*backup.Repository, error) {
	endpoints, err := backup.Locations(ctx, location.Bucket)
	all := map[string]*backup.Repository{registry.FirstSet: location}
	for _, endpoint := range endpoints {
		if mesh.LocationOf(endpoint) == location.Location {
			all[registry.SetOfEndpoint(endpoint)] = &backup.Repository{Bucket: location.Bucket, Location: endpoint, Keys: location.Keys}
		}
	}
	return all, err
}

// CheckSetHistories fails if the newest state of the first set has a further set that the result of SetRepositories lacks. It goes by
// registry.Identity.Sets, because the directory would need a download of the system fabric.
func CheckSetHistories(ctx context.Context, histories map[string]*backup.Repository) error {
	plan, err := histories[registry.FirstSet].Plan(ctx, backup.Point{})
	if err != nil {
		return err
	}
	db := memory.New(memory.Options{})
	defer func() { _ = db.Close() }()
	wanted := func(first, last []byte) bool {
		return bytes.Compare(first, registry.IdentityKey) <= 0 && bytes.Compare(last, registry.IdentityKey) >= 0
	}
	if err := plan.Restore(ctx, db, wanted, func(int64, int64) {}); err != nil {
		return err
	}
	id, _, err := registry.New(db).Identity()
	for set := range strings.FieldsSeq(id.Sets) {
		if histories[set] == nil {
			err = errors.Join(err, errNoHistory(set))
		}
	}
	return err
}

// UseRepository sets Plan and Newest for a point in the history of a location, and lets the Restorer find those of its other sets.
func (r *Restorer) UseRepository(ctx context.Context, location *backup.Repository, at backup.Point) (err error) {
	if r.histories, err = SetRepositories(ctx, location); err != nil {
		return err
	}
	if r.point = at; at.Generation != "" && r.Set == "" && len(r.histories) > 1 {
		return errors.New("each set of the location has its own generations: restore one at a time, with --set")
	}
	return r.planSet(ctx, cmp.Or(r.Set, registry.FirstSet))
}

func (r *Restorer) planSet(ctx context.Context, set string) (err error) {
	history := r.histories[set]
	if history == nil {
		return errNoHistory(set)
	}
	// Persons who were erased after the requested time must stay erased. The newest state in the bucket says who they are.
	if r.point != (backup.Point{}) {
		r.Newest = func(ctx context.Context) (*backup.Plan, error) { return history.Plan(ctx, backup.Point{}) }
	}
	if r.Plan, err = history.Plan(ctx, r.point); err != nil && len(r.histories) > 1 {
		return fmt.Errorf("set %s: %w; with --set, each set can have its own time", set, err)
	}
	return err
}

func errNoHistory(set string) error {
	return fmt.Errorf("the backup lacks set %s: check backup.to of its machines, or restore the other sets one at a time, with --set", set)
}

// checkSets receives the set of a restored store, and those in its directory.
func (r Restorer) checkSets(own string, listed []string) error {
	others := slices.DeleteFunc(listed, func(set string) bool { return set == own })
	switch {
	case r.Set != "" && r.Set != own:
		return fmt.Errorf("the backup is that of set %s, not %s", own, r.Set)
	case r.onOtherSets != nil:
		return r.onOtherSets(others)
	case r.Plan != nil && r.Set == "" && r.isolated == nil && len(others) > 0:
		return errNoHistory(strings.Join(others, ", set "))
	}
	return nil
}

// selectSet returns the Restorer of one set of a backup.
func (r Restorer) selectSet(ctx context.Context, set string) (_ Restorer, err error) {
	if r.Set = set; r.Plan != nil {
		err = r.planSet(ctx, set)
		return r, err
	}
	err = checkSetFolders(r.Backup, []string{set})
	r.Backup = filepath.Join(r.Backup, set)
	return r, err
}

// resolveSet follows r.Set into its folder. several is true if r stands for all sets of a backup.
func (r *Restorer) resolveSet(ctx context.Context) (several bool, err error) {
	if r.Plan != nil {
		return r.Set == "" && len(r.histories) > 1, nil
	}
	sets, err := setsOfFolder(r.Backup)
	switch {
	case err != nil || sets == nil:
	case r.Set == "":
		return true, checkSetFolders(r.Backup, sets)
	case !slices.Contains(sets, r.Set):
		err = fmt.Errorf("backup %s has the sets %s, and no set %q", r.Backup, strings.Join(sets, ", "), r.Set)
	default:
		*r, err = r.selectSet(ctx, r.Set)
	}
	return false, err
}

// eachSet calls restore for the first set, and then for those in its directory, until one call is done. If one of those has no
// backup, the restore of the first fails.
func (r Restorer) eachSet(ctx context.Context, restore func(Restorer) (done bool, err error)) error {
	first, err := r.selectSet(ctx, registry.FirstSet)
	var queue []Restorer
	first.onOtherSets = func(sets []string) (err error) {
		for _, set := range sets {
			one, failure := r.selectSet(ctx, set)
			queue, err = append(queue, one), errors.Join(err, failure)
		}
		return err
	}
	queue = append(queue, first)
	for i, done := 0, false; err == nil && !done && i < len(queue); i++ {
		done, err = restore(queue[i])
	}
	return err
}

// runSets fills r.Data/SET for each set.
func (r Restorer) runSets(ctx context.Context) (discarded []pebble.Tail, err error) {
	present, err := disk.Real().List(r.Data)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if slices.ContainsFunc(withoutLostAndFound(present), func(name string) bool { return name != registry.FirstSet }) {
		return nil, fmt.Errorf("data folder %s is not empty: a restore needs a new one, or continues with --set NAME --data %s", r.Data, filepath.Join(r.Data, "NAME"))
	}
	var missing []registry.FabricName
	r.complete = map[registry.FabricName]bool{}
	err = r.eachSet(ctx, func(one Restorer) (bool, error) {
		one.Data, one.OnMissing = filepath.Join(r.Data, one.Set), func(tenant, name string) { missing = append(missing, registry.FabricName{Tenant: tenant, Name: name}) }
		tails, err := one.Run(ctx)
		if discarded = append(discarded, tails...); err != nil && one.Set != registry.FirstSet {
			err = fmt.Errorf("set %s: %w; restore it and each later set with --set NAME --data %s", one.Set, err, filepath.Join(r.Data, "NAME"))
		}
		if err == nil && r.OnSet != nil {
			r.OnSet(one.Set, one.Data, one.Plan)
		}
		return false, err
	})
	for _, name := range missing {
		if !r.complete[name] && r.OnMissing != nil {
			r.OnMissing(name.Tenant, name.Name)
		}
	}
	return discarded, err
}

// errOtherSet means that a store lacks a copy with Restorer.leastRole.
var errOtherSet = errors.New("another set has the fabric")

// isolateFromSets is Isolate for the set that has the best copy. That set also has the parent and the system fabric.
func (r Restorer) isolateFromSets(ctx context.Context, name registry.FabricName) (isolated *Isolated, err error) {
	for _, r.leastRole = range []registry.CopyRole{registry.RoleServing, registry.RolePassive} { // no set serves a scope in the middle of its handover
		err = r.eachSet(ctx, func(one Restorer) (_ bool, err error) {
			one.Data = filepath.Join(r.Data, one.Set)
			if isolated, err = one.Isolate(ctx, name); errors.Is(err, errOtherSet) {
				return false, disk.Real().RemoveAll(one.Data)
			}
			return true, err
		})
		if isolated != nil || err != nil {
			return isolated, err
		}
	}
	return nil, fmt.Errorf("no set of the backup has %s of the tenant %s: use another time, or the backup of a location that had it", name.Name, name.Tenant)
}

// laterErasuresOfSets is laterErasures that also finds the regions that have moved to other sets since the restored time.
func (r Restorer) laterErasuresOfSets(ctx context.Context, wanted []restoredRegion) (map[string][]newestErasures, error) {
	all, err := r.laterErasures(ctx, wanted)
	for _, set := range slices.Sorted(maps.Keys(r.histories)) {
		if all == nil || err != nil || set == cmp.Or(r.Set, registry.FirstSet) {
			continue
		}
		// Every set is read, because the history of one that has stopped can still have a region that has moved on.
		r.Newest = func(ctx context.Context) (*backup.Plan, error) { return r.histories[set].Plan(ctx, backup.Point{}) }
		var more map[string][]newestErasures
		more, err = r.laterErasures(ctx, wanted)
		for id, newest := range more {
			all[id] = append(all[id], newest...)
		}
	}
	return all, err
}
