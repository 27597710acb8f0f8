package node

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

// methodLeaveCheck asks whether a location would refuse methodLeave, and changes nothing. The body is the id of the fabric.
const methodLeaveCheck = "leave-check"

// checkDepartures asks each location that a fabric or region would lose, so that a refusal comes before the first change.
func (n *Node) checkDepartures(ctx context.Context, l listing.Listing, wanted map[string]bool) error {
	var members member.Table
	h := n.fabricByID(l.ID) // nil at an outsider of a region
	if h != nil {
		members = h.fabric.Status().Members
	}
	inPlanet := everywhere(n)
	for _, location := range n.locationsToRemove(l.Locations, wanted, members) {
		var err error
		switch _, joined := members.ByName(location); {
		case location == n.cfg.Location.Name:
			err = n.runOrder(ctx, sets.Order{Action: sets.ActionCheckLeave, Scope: sets.ScopeOfListing(l)})
		case joined || inPlanet[location]:
			_, err = n.transport.Call(ctx, n.addressAmong(members, location), methodLeaveCheck, []byte(l.ID))
		}
		if err != nil {
			return staysError(h, l.Name, location, err)
		}
	}
	return nil
}

// checkLeave fails if this location would lose local data by leaving a fabric.
func (n *Node) checkLeave(ctx context.Context, id string) error {
	h := n.fabricByID(id)
	if h == nil || !h.holdsAll() {
		return nil
	}
	defer n.delegator.pinID(id)() // this may reopen the fabric
	return cmp.Or(n.fabricByID(id), h).checkLeave(ctx)
}

func (h *hosted) checkLeave(ctx context.Context) error {
	if err := cmp.Or(checkNoLocalData(ctx, h.withRegions()), h.node.checkOtherSets(ctx, h)); err != nil {
		return &mesh.CallError{Code: codeLocal, Message: api.AsError(err).Message}
	}
	return nil
}

// addressAmong returns the address of a location, from the planet if it is not among the members.
func (n *Node) addressAmong(members member.Table, location string) string {
	if m, ok := members.ByName(location); ok {
		return n.addressOf(m)
	}
	if system := n.fabricByID(registry.SystemID); system != nil { // its entry in the directory may not have arrived
		if m, ok := system.fabric.Status().Members.ByName(location); ok {
			return n.addressOf(m)
		}
	}
	return n.address(location, n.places()[location].Address)
}

// staysError explains why a location does not leave a fabric. h is the copy here, or nil.
func staysError(h *hosted, fabricName, location string, err error) error {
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

// partlyMoved tells of the completed steps if a location refuses after checkDepartures has passed.
func partlyMoved(err error) error {
	if err == nil || api.AsError(err).Code != api.Refused {
		return err
	}
	return api.Fail(api.Refused, "%s", api.AsError(err).Message).
		WithHelp("The change had begun, so other locations may have been added or removed. Remove the cause and repeat it, or set the former list.")
}
