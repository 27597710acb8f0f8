package membership

import (
	"cmp"
	"context"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/value"
)

// The floor is the feature level that every location of the planet has had. No fabric uses a feature above it, and no location below
// it is admitted or linked to. It only rises.
//
// The anchor of the system fabric raises it, because it also decides on joins. It writes the document {level} with FloorKey into
// _locations. Each location copies the level into its identity record, where it holds from the next start on, and keeps older
// releases from opening the store.
const (
	FloorKey          = "planet:floor"
	floorPollInterval = time.Second
)

// WatchFloor runs until the floor has reached the level of this location.
func (s *Service) WatchFloor(ctx context.Context) {
	for s.Process.Floor() < s.Process.Level() && env.Sleep(ctx, s.Env.Clock, floorPollInterval) == nil {
		if s.Sets.IsFurther() && s.Regions.SetCatalog().Sets[s.Sets.Name()].Level != s.Process.Level() {
			s.Nudge() // a first set of 0.4.0 leaves the level out of the record, so this set must announce it again
		}
		s.UpdateFloor(ctx)
	}
}

// UpdateFloor adopts the floor of the directory, after raising it if this location is the anchor. WatchFloor repeats a failed attempt.
func (s *Service) UpdateFloor(ctx context.Context) {
	system := s.Replicas.ByID(registry.SystemID)
	if system == nil || !system.HoldsAll() {
		return
	}
	system.joins.Lock() // no location may be admitted under the old floor
	defer system.joins.Unlock()
	floor, err := listedFloor(system.fabric)
	if err == nil && floor < s.Process.Level() && !s.Sets.IsFurther() && AnchorOf(system.fabric.Status().Members) == s.Name {
		floor, err = raiseFloor(ctx, system, floor)
	}
	if err = cmp.Or(err, s.Process.AdoptFloor(min(floor, s.Process.Level()))); err != nil {
		s.Log.Debug("the floor of the planet is not updated yet", "error", err)
	}
}

func listedFloor(system *fabric.Fabric) (uint32, error) {
	v := system.View()
	defer func() { _ = v.Close() }()
	stored, found, err := v.Get(directory.LocationsCollection, FloorKey)
	if !found {
		return feature.Oldest, err
	}
	doc, err := directory.DecodeEntry(stored)
	return directory.LevelOf(doc), err
}

// raiseFloor runs at the anchor, and returns the floor that the directory has afterwards.
func raiseFloor(ctx context.Context, system *Replica, floor uint32) (uint32, error) {
	lowest, err := lowestLevel(system)
	if err != nil || lowest <= floor {
		return floor, err
	}
	write := fabric.NewWrite(fabric.Upsert, directory.LocationsCollection, FloorKey, value.Object().With("level", value.Int(int64(lowest))))
	if _, err := system.fabric.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{write}, UseReserve: true}); err != nil {
		return floor, err
	}
	return lowest, nil
}

// lowestLevel returns the lowest level of all locations and their replica sets, or 0 until each location has been heard.
func lowestLevel(system *Replica) (uint32, error) {
	s, members := system.service, system.fabric.Status().Members
	lowest := s.Process.Level()
	if len(members.Counted()) > 1 {
		lowest = min(lowest, system.HeardLevel())
	}
	err := s.Directory().Each(directory.LocationsCollection, func(d fabric.Document, doc value.Value) {
		location := mesh.LocationOf(d.Key)
		isFurther := location != d.Key && d.Key != location+"."+registry.FirstSet // the first set speaks for its location, and has been heard
		if _, isMember := members.ByName(location); isMember && isFurther {
			lowest = min(lowest, cmp.Or(directory.LevelOf(doc), feature.Oldest))
		}
	})
	return lowest, err
}
