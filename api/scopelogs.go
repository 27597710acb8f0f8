package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/compute/scopelog"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// awaitSessionCall returns when a member has what a session has seen of its region.
var awaitSessionCall = call.Call[call.Caller, call.None]{Method: "await-session", From: call.AnyLocation, To: call.Region, Shows: region.NoData,
	As: func(caller *call.Caller) (*call.Caller, error) { return caller, nil }, Request: call.Gob[call.Caller](), Reply: call.Empty()}

// scopeLogs finds the change logs that a live or materialized query follows besides that of its own scope.
type scopeLogs struct {
	service *Service
	call    *Call
}

func handleScopeLogs(s *Service) {
	scopelog.Call.Handle(s.Regions, func(ctx context.Context, in call.Inbound, q scopelog.Query) (scopelog.Page, error) {
		// A move would otherwise hold the region's requests until this call has stopped waiting for a change.
		untilMove := machineroute.UntilMove(ctx)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(untilMove, cancel)()
		page, err := scopelog.Serve(ctx, in, q)
		if err != nil && untilMove.Err() != nil {
			err = locationroute.ErrMoving
		}
		return page, err
	})
	awaitViewsCall.Handle(s.Regions, s.Scopes.serveViewWait)
	call.HandleAs(awaitSessionCall, s.Regions, s.Scopes.ResumeCaller, func(context.Context, *Call, call.Inbound, call.Caller) (call.None, error) {
		return call.None{}, nil
	})
}

// regionsOf returns the regions that may have rows of some collections, and whose changes this location may learn. Nil means all collections.
func (l scopeLogs) regionsOf(collections []string) ([]regional.Info, error) {
	regions, err := l.service.Scopes.list(l.call.Tenant, l.call.FabricName)
	return slices.DeleteFunc(slices.Clone(regions), func(info regional.Info) bool { return !l.follows(info, collections) }), err
}

func (l scopeLogs) follows(info regional.Info, collections []string) bool {
	return (info.Member || info.Releases(region.AggregateData)) && (collections == nil || l.placedIn(info.Name, collections) != nil)
}

func (l scopeLogs) placedIn(regionName string, collections []string) (placed []string) {
	for _, name := range collections {
		if p := scope.Placement(l.call.Fabric, name); p != nil && p.Includes(regionName) {
			placed = append(placed, name)
		}
	}
	return placed
}

// inRegions returns the inputs for a result of regionsOf.
func (l scopeLogs) inRegions(regions []regional.Info, collections []string) (inputs []scopelog.Input) {
	directory := l.service.Regions
	for _, info := range regions {
		ref := l.service.Scopes.ref(l.call, info.Name)
		in := scopelog.Input{ID: ref.Tenant + "/" + ref.FabricName(), Collections: l.placedIn(info.Name, collections)}
		in.Call = func(ctx context.Context, body []byte) ([]byte, error) {
			return directory.CallAt(ctx, "", ref, scopelog.Call.Method, body)
		}
		if info.Member {
			in.Open = func(ctx context.Context) (*fabric.Fabric, error) { return directory.Open(ctx, ref) }
		}
		inputs = append(inputs, in)
	}
	return inputs
}

// inParent returns the input from which a region reads global collections, if there are any among collections.
func (l scopeLogs) inParent(f *fabric.Fabric, collections []string) []scopelog.Input {
	global := slices.DeleteFunc(slices.Clone(collections), func(name string) bool {
		isGlobal, _ := scope.IsInParent(f, name)       // the query reports the error
		return !isGlobal && name != reserved.Analyzers // that collection comes with the first analyzer
	})
	if collections != nil && len(global) == 0 {
		return nil
	}
	planet, tenant, name := l.service.planet, l.call.Tenant, parentName(l.call.FabricName)
	return []scopelog.Input{{ID: tenant + "/" + name, Collections: global, Open: func(context.Context) (*fabric.Fabric, error) {
		parent, err := planet.Fabric(tenant, name) // by name, because other regions share the input
		if err == nil && !parent.Here() {
			return nil, StillCopying(name, "a query in one of its regions reads global collections")
		}
		return parent, err
	}}}
}

// Inputs implements matview.Scopes.
func (l scopeLogs) Inputs(collections []string) ([]scopelog.Input, error) {
	if l.call.Fabric.Scope.Region != "" {
		return l.inParent(l.call.Fabric, collections), nil
	}
	regions, err := l.service.Scopes.list(l.call.Tenant, l.call.FabricName)
	regions = slices.DeleteFunc(slices.Clone(regions), func(info regional.Info) bool {
		_, isShard := region.CutShard(info.Name) // a circuit must get the refusal of a shard, or it would count only the others
		return !l.follows(info, collections) && (!isShard || l.placedIn(info.Name, collections) == nil)
	})
	return l.inRegions(regions, collections), err
}

// awaitSession returns when the logs of some regions have all that the caller's session and consistency level require. It reports
// whether they require anything.
func (l scopeLogs) awaitSession(ctx context.Context, regions []regional.Info) (required bool, err error) {
	s, c := l.service, l.call
	if !c.level.bounded && (c.token == "" || !c.level.session) {
		return false, nil
	}
	var lagging []string
	for _, info := range regions {
		ref := s.Scopes.ref(c, info.Name)
		seen, others, _ := session.Parse(c.token, c.Tenant, ref.FabricName()) // the request has parsed it before
		if len(seen) == 0 && others.Floor() == 0 && !c.level.bounded {
			continue
		}
		if required = true; info.Member && !c.level.bounded {
			if f, err := s.Regions.Open(ctx, ref); err == nil && f.Seen().Dominates(seen) && others.Floor() <= f.Watermark() {
				continue
			}
		}
		lagging = append(lagging, info.Name)
	}
	if len(lagging) == 0 {
		return required, nil
	}
	c.work.Wait(ctx, func() {
		caller := s.Scopes.callerOf(c)
		_, errs := regionfeed.Each(lagging, func(name string) (call.None, error) {
			return awaitSessionCall.Send(ctx, s.Regions, s.Scopes.ref(c, name), caller)
		})
		err = cmp.Or(errs...)
	})
	if err := cmp.Or(err, s.Routes.Sync(ctx)); err != nil { // this machine may have only a read replica
		e := *AsError(err)
		e.InDoubt = false // nothing was written
		return true, &e
	}
	return true, nil
}
