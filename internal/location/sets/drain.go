package sets

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/machine/balance"
	"github.com/selvedge-db/selvedge/value"
)

// RemovedError stops the machines of a removed set. Like lifecycle.ErrLeft, it is an orderly end.
type RemovedError struct{}

func (RemovedError) Error() string {
	return "this replica set was removed from its location: to add it again, start its machines with empty data folders"
}

func (RemovedError) Unwrap() error { return lifecycle.ErrLeft }

// removedSetKey has the time of a removal, in the store of the first set and in that of the removed one.
func removedSetKey(id string) []byte { return []byte("nS" + id) }

// SetDraining implements http.Sets. It runs on the first set, whose balancer does the work.
func (a Admin) SetDraining(ctx context.Context, set string, draining bool) error {
	s := a.Set()
	s.placing.Lock()
	defer s.placing.Unlock()
	catalog := s.catalog()
	if err := a.checkName(set); err != nil || catalog.Sets[set].Draining == draining {
		return err
	}
	if draining && !slices.ContainsFunc(catalog.Names(), func(other string) bool { return other != set && !catalog.Sets[other].Draining }) {
		return api.Fail(api.Refused, "no set besides %s could take its fabrics: add a set, or end the drain of one", set)
	}
	patch := value.Object().With("draining", value.Bool(draining))
	return s.commitDirectory(ctx, fabric.NewWrite(fabric.UpsertPatch, directory.LocationsCollection, mesh.Endpoint(catalog.Location, set), patch))
}

// drainObstacle says why a draining set makes no progress, or "".
func drainObstacle(r *Report, all []*Report) (obstacle string) {
	if !r.Up || !all[0].Up {
		return "a drain needs its set and the first set, and one of them does not answer"
	}
	if movingScope(all) != "" {
		return ""
	}
	next, _ := balance.NextMove(balanceInput(all, nil), nil, 0, 0)
	for _, s := range r.Scopes {
		switch id := ScopeKey(s.Tenant, s.Fabric); {
		case s.Passive || s.Fabric == registry.SystemID:
		case next != nil && next.Reason == balance.Drain:
			if next.ID == id {
				return s.MoveError
			}
		case s.MovesTo != "":
			obstacle = id + " is moving to set " + s.MovesTo + ", which does not answer: start that, or cancel the move"
		case r.InUse[id]:
			obstacle = id + " has open transactions, cursors, pulls or MQTT wills: end them, or move it with force"
		default:
			obstacle = "no set that answers can take " + id + " and keep a fifth of its disk free: add a set, or free some room"
		}
	}
	return obstacle
}

// Remove implements http.Sets. It runs on the first set.
func (a Admin) Remove(ctx context.Context, set string) error {
	s := a.Set()
	s.placing.Lock()
	defer s.placing.Unlock()
	record := s.catalog().Sets[set]
	switch err := a.checkName(set); {
	case err != nil:
		return err
	case set == registry.FirstSet:
		return api.Fail(api.Refused, "set %s serves the fabrics %s, and cannot be removed", set, registry.SystemID)
	case s.cfg.Dev:
		return api.Fail(api.Refused, "selvedge dev starts all sets of its data folder: leave set %s drained, or use another folder", set)
	case !record.Draining:
		return api.Fail(api.Refused, "set %s is in service: run `selvedge machine drain --set %[1]s` first", set)
	}
	// The directory comes last, because a move that has ended before the poll is in there.
	reports := s.monitor.poll(ctx, false)
	listed := s.monitor.reportOfSilent(set)
	if err := checkEmpty(set, append(reports, listed)); err != nil {
		return err
	}
	if err := s.takeOverNotes(ctx, set); err != nil {
		return err
	}
	if err := s.registry.Put(removedSetKey(record.ID), s.env.Clock.WallMs()); err != nil {
		return err
	}
	return s.commitDirectory(ctx, recordFormerSet(s.location.Name, set),
		fabric.NewWrite(fabric.Remove, directory.LocationsCollection, mesh.Endpoint(s.location.Name, set), value.Null()))
}

// checkEmpty refuses the removal of a set that has, or may get, the only current copy of a scope.
func checkEmpty(set string, reports []*Report) error {
	var left []string
	for _, r := range reports {
		if !r.Up && r.Name != set {
			return api.Fail(api.Refused, "set %s does not answer, and may have handed a fabric to set %s: start or replace it first", r.Name, set)
		}
		for _, s := range r.Scopes {
			if s.MovesTo == set || r.Name == set && (!s.Passive || s.MovesTo != "") {
				left = append(left, ScopeKey(s.Tenant, s.Fabric))
			}
		}
	}
	slices.Sort(left)
	if left = slices.Compact(left); len(left) > 0 {
		return api.Fail(api.Refused, "set %s still has fabrics, such as %s: wait for `selvedge machine drain --set %[1]s`", set, strings.Join(left[:min(len(left), 3)], ", "))
	}
	return nil
}

// stopRemoved ends all machines of this set for good.
func (s *Set) stopRemoved(id string) error {
	_ = s.registry.Put(removedSetKey(id), s.env.Clock.WallMs()) // the first set would say it again
	s.owner.Fail(RemovedError{})
	return RemovedError{}
}

// wasRemoved reports whether the directory lacks a set because of Remove. One whose removal was interrupted is still listed.
func (s *Set) wasRemoved(set, id string) bool {
	return s.catalog().Sets[set].ID != id && s.registry.TimeAt(removedSetKey(id)) != 0
}
