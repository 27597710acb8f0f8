package node

import (
	"cmp"
	"context"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// The floor is the feature level that every location of the planet has had. No fabric uses a feature above it, and no location below
// it is admitted or linked to. It only rises.
//
// The anchor of the system fabric raises it, because it also decides on joins. It writes the document {level} with floorKey into
// _locations. Each location copies the level into its identity record, where it holds from the next start on, and keeps older
// releases from opening the store.
const (
	floorKey          = "planet:floor"
	floorPollInterval = time.Second
)

// floorLevel returns the floor as far as this location knows it.
func (n *Node) floorLevel() uint32 { return max(n.floor.Load(), feature.Oldest) }

// withinFloor returns the level of a fabric, given the lowest of its members or 0 while one has not been heard. Until the floor has
// risen, an unheard member may run the previous release, and such a location may yet join.
func (n *Node) withinFloor(heard uint32) uint32 {
	if floor := n.floorLevel(); floor < feature.Current {
		return floor
	}
	return heard
}

// watchFloor runs until the floor has reached the level of this location.
func (n *Node) watchFloor(ctx context.Context) {
	for n.floorLevel() < n.level && env.Sleep(ctx, n.env.Clock, floorPollInterval) == nil {
		if n.sets.IsFurther() && n.regions.setCatalog().Sets[n.sets.Name()].Level != n.level {
			n.nudge() // a first set of 0.4.0 leaves the level out of the record, so this set must announce it again
		}
		n.updateFloor(ctx)
	}
}

// updateFloor adopts the floor of the directory, after raising it if this location is the anchor. watchFloor repeats a failed attempt.
func (n *Node) updateFloor(ctx context.Context) {
	system := n.fabricByID(registry.SystemID)
	if system == nil || !system.holdsAll() {
		return
	}
	defer system.membership.HoldAdmissions()()
	floor, err := listedFloor(system.fabric)
	if err == nil && floor < n.level && !n.sets.IsFurther() && membership.AnchorOf(system.fabric.Status().Members) == n.cfg.Location.Name {
		floor, err = raiseFloor(ctx, system, floor)
	}
	if err = cmp.Or(err, n.adoptFloor(min(floor, n.level))); err != nil {
		n.log.Debug("the floor of the planet is not updated yet", "error", err)
	}
}

func listedFloor(system *fabric.Fabric) (uint32, error) {
	v := system.View()
	defer func() { _ = v.Close() }()
	stored, found, err := v.Get(directory.LocationsCollection, floorKey)
	if !found {
		return feature.Oldest, err
	}
	doc, err := directory.DecodeEntry(stored)
	return directory.LevelOf(doc), err
}

// raiseFloor runs at the anchor, and returns the floor that the directory has afterwards.
func raiseFloor(ctx context.Context, system *hosted, floor uint32) (uint32, error) {
	lowest, err := lowestLevel(system)
	if err != nil || lowest <= floor {
		return floor, err
	}
	write := fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, floorKey, value.Object().With("level", value.Int(int64(lowest))))
	if _, err := system.fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}, UseReserve: true}); err != nil {
		return floor, err
	}
	return lowest, nil
}

// lowestLevel returns the lowest level of all locations and their replica sets, or 0 until each location has been heard.
func lowestLevel(system *hosted) (uint32, error) {
	n, members := system.node, system.fabric.Status().Members
	lowest := n.level
	if len(members.Counted()) > 1 {
		lowest = min(lowest, system.heardLevel())
	}
	err := n.regions.reader().Each(directory.LocationsCollection, func(d fabric.Document, doc value.Value) {
		location := mesh.LocationOf(d.Key)
		isFurther := location != d.Key && d.Key != location+"."+registry.FirstSet // the first set speaks for its location, and has been heard
		if _, isMember := members.ByName(location); isMember && isFurther {
			lowest = min(lowest, cmp.Or(directory.LevelOf(doc), feature.Oldest))
		}
	})
	return lowest, err
}

// adoptFloor marks the store before any fabric here uses the level.
func (n *Node) adoptFloor(floor uint32) error {
	if floor <= n.floorLevel() {
		return nil
	}
	if n.db.ReadOnly() == nil {
		if err := n.registry.UpdateIdentity(func(id *registry.Identity) { id.Floor = floor }); err != nil {
			return err
		}
	}
	n.floor.Store(floor)
	n.log.Info("all locations have the same release, so earlier ones are refused from now on", "level", floor)
	return nil
}
