package sets

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// A locationroute.Router binds an idempotency key to the member that has got it, keeps messages in order, and reads after writes. The
// next call may begin at another replica set, so all sets use one router for a region: that of the set which serves it, or that of the
// first if the location does not store it. A set that joins a region takes over the state of the first set's router,
// and the first set takes it back when the location leaves the region.
const (
	callExportRouter = "region.router" // regional.Ref; locationroute.RouterState
	callReturnRouter = "region.return" // routerReturnRequest; routerReturn
)

// Routers takes the routers of regions from set to set.
type Routers struct {
	*Set
	Regions Regions
}

// Regions finds the regions of the directory.
type Regions interface {
	Find(regional.Ref) (l listing.Listing, exists bool)
	Router(regional.Ref) *locationroute.Router
	// CopyVector returns the version of this set's copy, or nil.
	CopyVector(regional.Ref) clock.Vector
}

// HandleCalls implements Handler.
func (s Routers) HandleCalls(conn *rpc.Conn) {
	Handle(conn, callExportRouter, s.exportRouter)
	Handle(conn, callReturnRouter, s.returnRouter)
}

// exportRouter runs on the first set. The sender of a call checks the directory after a key is bound, so no key that is sent is missing.
func (s Routers) exportRouter(ctx context.Context, ref regional.Ref) (state locationroute.RouterState, err error) {
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	for ; err == nil; err = env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) { // passive copies see a commit before its source does
		if l, exists := s.Regions.Find(ref); exists && l.Locations[s.location.Name] && s.cfg.Routes.OtherSet(ScopeOfListing(l).Route()) != "" {
			return s.Regions.Router(ref).Export(ctx), nil
		}
	}
	return state, api.Fail(api.Overloaded, "set %s does not know that another set joins region %q: repeat the request", s.name, ref.Region)
}

// routerImport makes concurrent calls share one transfer.
type routerImport struct {
	lock chan struct{}
	rev  string // of the region's listing at the last transfer
	// copyGone says that the set which has returned its router has also given up its copy of the region.
	copyGone bool
}

// lockRouterImport waits for a running transfer of the region's router. The caller must call unlock.
func (s Routers) lockRouterImport(ctx context.Context, ref regional.Ref) (last *routerImport, unlock func(), err error) {
	entry, _ := s.routerImports.LoadOrStore(ref, &routerImport{lock: make(chan struct{}, 1)})
	last = entry.(*routerImport)
	select {
	case last.lock <- struct{}{}:
		return last, func() { <-last.lock }, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

// Import precedes the join of a region by a further set, and the keyed calls that the set routes until then.
func (s Routers) Import(ctx context.Context, l listing.Listing) error {
	if !s.IsFurther() || !l.IsRegion() || !l.Locations[s.location.Name] || !s.MayAdopt(l) {
		return nil
	}
	ref := registry.RefOf(l.Tenant, l.Name)
	last, unlock, err := s.lockRouterImport(ctx, ref)
	if err != nil {
		return err
	}
	defer unlock()
	if last.rev == l.Rev {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, setWaitTimeout)
	defer cancel()
	state, err := Call[locationroute.RouterState](ctx, s.Set, registry.FirstSet, callExportRouter, ref)
	if err != nil {
		return locationroute.RegionError(ref.Region, "%s", api.AsError(err).Message)
	}
	s.Regions.Router(ref).Import(state)
	last.rev = l.Rev
	return nil
}

// returnedRouterPrefix and the id of a region are the key of the listing.Assignment whose set has returned its router and has no copy.
const returnedRouterPrefix = "nR"

type routerReturnRequest struct {
	Region    regional.Ref
	WithState bool
}

type routerReturn struct {
	State locationroute.RouterState
	Copy  clock.Vector // of the copy that the set has not given up yet, or nil
}

// returnRouter runs on the further set that served a region. Once it knows that the location has left, it routes no keyed calls.
func (s Routers) returnRouter(ctx context.Context, request routerReturnRequest) (reply routerReturn, err error) {
	ref := request.Region
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	for ; err == nil; err = env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) {
		if l, exists := s.Regions.Find(ref); !exists || l.Locations[s.location.Name] {
			continue
		}
		if request.WithState {
			reply.State = s.Regions.Router(ref).Export(ctx)
		}
		reply.Copy = s.Regions.CopyVector(ref)
		return reply, nil
	}
	return reply, api.Fail(api.Overloaded, "set %s does not know that the location has left region %q: repeat the request", s.name, ref.Region)
}

// Reclaim precedes the keyed calls that the first set routes for a region that a further set has served. It returns what a member
// must have, because requests that ran in that set's copy have passed no router.
func (s Routers) Reclaim(ctx context.Context, l listing.Listing) (clock.Vector, error) {
	if !s.HasOthers() || s.IsFurther() || l.Locations[s.location.Name] {
		return nil, nil
	}
	former, ref := s.catalog().listedIn(l).Set, registry.RefOf(l.Tenant, l.Name)
	if former == registry.FirstSet {
		return nil, nil
	}
	last, unlock, err := s.lockRouterImport(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if last.rev == l.Rev && last.copyGone {
		return nil, nil
	}
	// The listing names the set for good. The stored note keeps a restart from depending on that set again.
	noteKey, assignment := []byte(returnedRouterPrefix+l.ID), l.AssignmentAt(s.location.Name)
	var returned listing.Assignment
	if note, found, _ := s.db.Get(noteKey); found && json.Unmarshal(note, &returned) == nil && returned == assignment {
		last.rev, last.copyGone = l.Rev, true
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, setWaitTimeout)
	defer cancel()
	reply, err := Call[routerReturn](ctx, s.Set, former, callReturnRouter, routerReturnRequest{ref, last.rev != l.Rev})
	if err != nil {
		e := locationroute.RegionError(ref.Region, "set %s has served region %q, and may know an earlier attempt of this request: %s", former, ref.Region, api.AsError(err).Message)
		e.InDoubt = true
		return nil, e.WithHelp("Repeat the request when the set is back or replaced, or send it to a member of the region.")
	}
	s.Regions.Router(ref).Import(reply.State)
	last.rev, last.copyGone = l.Rev, len(reply.Copy) == 0
	if last.copyGone {
		_ = s.registry.Put(noteKey, assignment) // without it, the next process asks again
	}
	return reply.Copy, nil
}
