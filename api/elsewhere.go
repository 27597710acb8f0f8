package api

import (
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
)

// Place is the kind of place where a request belongs.
type Place uint8

// The places that an Elsewhere can name.
const (
	OnMachine Place = iota // another machine of this location
	AfterMove              // not known until the fabric has moved between machines
	InRegion               // a member of the request's region
	AtHolder               // a location that has the fabric which this one is still copying
)

// Elsewhere is the error of Service.Try for a request that cannot run here now. Nothing was written, answered or audited.
// The zero value names the machine that owns the location.
type Elsewhere struct {
	Place    Place
	Machine  string              // for OnMachine
	Fabric   machineroute.Fabric // for AfterMove, AtHolder and the owner of another set
	Redirect string              // the Routing.Redirect of the next attempt

	// NoReplica says that no read of this collection can use a read replica, so that the next ones belong on Machine too.
	NoReplica bool

	Members *locationroute.Regions // for InRegion
	Member  locationroute.Destination
	// MigratedAt is the Routing.MigratedAt of the request at the member.
	MigratedAt int64

	Holders  *locationroute.Forwarder // for AtHolder
	Affinity locationroute.Affinity

	outsider *Scopes          // set if this location is no member of the region
	audit    func(status int) // nil unless the operation is always audited
	lost     *Error           // set if the location of the request's cursor or transaction is not listed as a member
}

func (e *Elsewhere) Error() string {
	return "the request must run on another machine or at another location"
}

// IsLocation reports whether the request must go to a member or a holder.
func (e *Elsewhere) IsLocation() bool { return e.Place == InRegion || e.Place == AtHolder }

// CheckSize refuses a request that is too large to travel between locations.
func (e *Elsewhere) CheckSize(bytes int) error {
	switch {
	case bytes <= locationroute.MaxRequest:
		return nil
	case e.Place == AtHolder:
		return StillCopying(e.Fabric.Name, fmt.Sprintf("a request of more than %d bytes cannot be forwarded", locationroute.MaxRequest))
	case e.outsider == nil: // the request does not leave this location
		return nil
	}
	c := &Call{Tenant: e.Member.Tenant, FabricName: e.Member.Fabric}
	info, err := e.outsider.Find(c, e.Member.Region)
	if err != nil {
		return err
	}
	return e.outsider.OutsideError(c, info)
}

// Explain returns the error for the client after no member or holder has answered. A former member will never answer, so a repeat is useless.
func (e *Elsewhere) Explain(err error) *Error {
	failure := AsError(err)
	if e.lost != nil && failure.Code == RegionUnreachable && !failure.InDoubt {
		return e.lost
	}
	return failure
}

// lostLease is the error of a request whose cursor or transaction was at a former member of a region.
func lostLease(r *Request, regionName string) *Error {
	if r.continuesCursor() {
		return Fail(CursorNotFound, "it was at %s, which has left region %s", quote(r.scope.location), regionName)
	}
	return Fail(TransactionNotFound, "it was at %s, which has left region %s", quote(r.scope.location), regionName).
		WithHelp("Begin a new one. If you have sent its commit before, first read whether its writes are there.")
}

// AuditFailure records that no member or holder has answered the request, so that none may have audited it.
func (e *Elsewhere) AuditFailure(err error) {
	if e.audit != nil {
		e.audit(AsError(err).Status)
	}
}

// ElsewhereOf returns the Elsewhere in an error's chain, or nil.
func ElsewhereOf(err error) *Elsewhere {
	to, _ := errors.AsType[*Elsewhere](err)
	return to
}

// ReplyTooLarge replaces the reply to a read that cannot travel back to the location that has forwarded it. The region may be empty.
func ReplyTooLarge(region string) *Error {
	if region != "" {
		return Fail(ResourceLimit, "a reply of more than %d bytes cannot be forwarded: ask for less, or ask a member of region %s", locationroute.MaxReply, region)
	}
	return Fail(ReadOnly, "the fabric is being copied to this location, and a reply of more than %d bytes cannot be forwarded; "+
		"repeat the request later, or use the first location that GET /nearest lists", locationroute.MaxReply)
}
