package membership

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
)

// CheckDepartures asks each location that a fabric or region would lose, so that a refusal comes before the first change.
func (s *Service) CheckDepartures(ctx context.Context, l listing.Listing, wanted map[string]bool) error {
	var members member.Table
	h := s.Replicas.ByID(l.ID) // nil at an outsider of a region
	if h != nil {
		members = h.fabric.Status().Members
	}
	inPlanet := s.Directory().Everywhere()
	for _, location := range s.locationsToRemove(l.Locations, wanted, members) {
		var err error
		switch _, joined := members.ByName(location); {
		case location == s.Name:
			err = s.RunOrder(ctx, sets.Order{Action: sets.ActionCheckLeave, Scope: sets.ScopeOfListing(l)})
		case joined || inPlanet[location]:
			_, err = leaveCheckCall.Send(ctx, s.Location, s.addressAmong(members, location), l.ID)
		}
		if err != nil {
			return staysError(h, l.Name, location, err)
		}
	}
	return nil
}

// checkLeave fails if this location would lose local data by leaving a fabric.
func (s *Service) checkLeave(ctx context.Context, id string) error {
	h := s.Replicas.ByID(id)
	if h == nil || !h.HoldsAll() {
		return nil
	}
	defer s.Machines.PinID(id)() // this may reopen the fabric
	return cmp.Or(s.Replicas.ByID(id), h).checkLeave(ctx)
}

func (h *Replica) checkLeave(ctx context.Context) error {
	if err := cmp.Or(checkNoLocalData(ctx, h.withRegions()), h.service.checkOtherSets(ctx, h)); err != nil {
		return &mesh.CallError{Code: codeLocal, Message: api.AsError(err).Message}
	}
	return nil
}

// addressAmong returns the address of a location, from the planet if it is not among the members.
func (s *Service) addressAmong(members member.Table, location string) string {
	if m, ok := members.ByName(location); ok {
		return s.Network.AddressOf(m)
	}
	if system := s.Replicas.ByID(registry.SystemID); system != nil { // its entry in the directory may not have arrived
		if m, ok := system.fabric.Status().Members.ByName(location); ok {
			return s.Network.AddressOf(m)
		}
	}
	return s.Network.ListedAddress(location)
}

// staysError explains why a location does not leave a fabric. h is the copy here, or nil.
func staysError(h *Replica, fabricName, location string, err error) error {
	var answer *mesh.CallError
	if errors.As(err, &answer) && answer.Code == codeLocal {
		return api.Fail(api.Refused, "%s", answer.Message)
	}
	unsent := unknownUnsent
	if h != nil {
		unsent = h.describeUnsent(location)
	}
	return api.Fail(api.Refused, "location %q stays in fabric %q, as it cannot hand over: %v. %s would be missing at the others; use force to remove it anyway",
		location, fabricName, err, unsent)
}

// partlyMoved tells of the completed steps if a location refuses after CheckDepartures has passed.
func partlyMoved(err error) error {
	if err == nil || api.AsError(err).Code != api.Refused {
		return err
	}
	return api.Fail(api.Refused, "%s", api.AsError(err).Message).
		WithHelp("The change had begun, so other locations may have been added or removed. Remove the cause and repeat it, or set the former list.")
}

// codeLocal is the code of a refusal to lose local data.
const codeLocal = "local"
