package sets

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// A set that is lost for good is replaced like a location, but only in its own scopes: the location is evicted from them and stays
// listed, so that it joins them again. The directory remembers the set, which stops if it returns:
//
//	_locations/LOCATION:replaced:ID   {}
//
// The record of a replaced first set has no id. The next first set then keeps the further sets, which it otherwise retires.

// Unassigned is no valid name of a set, so the first set chooses another.
const Unassigned = "-"

var ErrReplaced = errors.New("this set was replaced, and its data is outdated: leave it stopped, or start it with an empty data folder")

func replacedSetKey(location, id string) string { return location + ":replaced:" + id }

// Reassign returns the write that takes a scope from its set, and gives it to Lost, Orphaned or unassigned.
func Reassign(l listing.Listing, location, to string) fabric.Write {
	a := l.AssignmentAt(location)
	if a.Set = to; to == Unassigned {
		a.Epoch += 2 // also later than a handover that was never listed
	}
	write := directory.ListingPatch(l.Key, a.Patch(location))
	if to == Lost { // the eviction changes the other listings
		write.IfRev = l.Rev
	}
	return write
}

// VacateFirst returns the writes that let a new first set take the place of a lost one. A repeated request finds no id.
func VacateFirst(location, id string) []fabric.Write {
	noID := value.Object().With("id", value.String(""))
	writes := []fabric.Write{fabric.NewWrite(fabric.UpsertPatch, directory.LocationsCollection, mesh.Endpoint(location, registry.FirstSet), noID),
		recordFormerSet(location, registry.FirstSet)}
	if id != "" {
		writes = append(writes, fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, replacedSetKey(location, id), value.Object()))
	}
	return writes
}

// Retire takes sets of this location out of the directory for good, together with the writes that reassign their scopes.
func Retire(ctx context.Context, system *fabric.Fabric, location string, sets map[string]Record, writes []fabric.Write) error {
	for name, r := range sets {
		writes = append(writes, fabric.NewWrite(fabric.Remove, directory.LocationsCollection, mesh.Endpoint(location, name), value.Null()),
			fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, replacedSetKey(location, r.ID), value.Object()), recordFormerSet(location, name))
	}
	_, err := system.Commit(ctx, fabric.Transaction{Writes: writes})
	return err
}

// AreOfPredecessor reports whether the sets in the directory are those of an earlier location with this name. r is the registry of
// the first set.
func AreOfPredecessor(r registry.Registry, sets map[string]Record) bool {
	if sets[registry.FirstSet].ID == "" {
		return false
	}
	id, _, _ := r.Identity() // a store without an id, such as an old backup, keeps the sets
	return id.SetID != "" && id.SetID != sets[registry.FirstSet].ID
}

// RetirePredecessor lets a new location start with other sets than the last one of its name. Only the first set does that.
func RetirePredecessor(ctx context.Context, here *local.Location, set string) error {
	if set != registry.FirstSet {
		return nil
	}
	d, location := here.Directory(), here.Name
	sets, err := Read(d.System, location)
	if err != nil || !AreOfPredecessor(here.Registry, sets) {
		return err
	}
	listings, err := d.Listings()
	if err != nil {
		return err
	}
	var writes []fabric.Write
	for _, l := range listings {
		if l.AssignmentAt(location).Set != "" {
			writes = append(writes, Reassign(l, location, Unassigned))
		}
	}
	return Retire(ctx, d.System, location, sets, writes)
}

// EnsureID gives the store an id unless it has one. That is the given one, or else a random one.
func EnsureID(here *local.Location, given string) error {
	return here.Registry.UpdateIdentity(func(id *registry.Identity) {
		if id.SetID = cmp.Or(id.SetID, given); id.SetID == "" {
			id.SetID = fmt.Sprintf("%016x", here.Env.Rand.Uint64())
		}
	})
}

// formerKey is in the directory for each name of a removed or replaced set. No store of a set could keep that, as each can be lost.
func formerKey(location, set string) string { return location + ":former:" + set }

func recordFormerSet(location, set string) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, formerKey(location, set), value.Object())
}
