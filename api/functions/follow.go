package functions

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/internal/scope/effect"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/region"
)

// The result of a call with an idempotency key is stored in the scope where it commits. A repeat could choose another, because the
// first call has changed the data. So it first looks for the result in the regions of this location. For other regions, the location
// keeps a pointer. With several replica sets it keeps one for all, because the set that has the result may not answer.

// hasResidency reports whether a scope is a region and not a shard.
func hasResidency(scope string) bool {
	rest, isShard := region.CutShard(scope)
	return scope != "" && !(isShard && rest == "")
}

// follow runs the job of a client, and takes it from scope to scope until it has ended.
func (f Verbs) follow(ctx context.Context, c *api.Call, j *job) (out outcome, err error) {
	if j.Routing == nil {
		return f.attempt(ctx, c, j)
	}
	scope := ""
	if j.Key.ID != "" {
		unlock, err := f.service.Compute.DeployLocks.Lock(ctx, c.Work(), c.Fabric, "call", j.Key.ID)
		if err != nil {
			return out, api.AsError(err)
		}
		defer unlock()
		if scope, err = f.scopeOfKey(ctx, c, j.Key.ID); err != nil {
			return out, api.AsError(err)
		}
		if scope != "" {
			j.Routing.Moves++
		}
	}
	for needsOthers := false; ; {
		if scope == "" {
			out, err = f.attempt(ctx, c, j)
		} else {
			out, err = f.sendForClient(ctx, c, scope, &request{Kind: kindRun, Job: j, order: locationroute.Destination{MayPublish: j.Trial == nil}})
		}
		if err != nil || out.Restart == nil {
			if scope != "" {
				api.ContinuationsOf(f.service).DelegateWaits(c)
			}
			return out, err
		}
		if err := f.move(c, j.Routing); err != nil {
			return out, err
		}
		if info, err := f.service.Scopes.Find(c, scope); out.Restart.ForScan || err == nil && !info.Releases(region.RowData) {
			needsOthers = true
		}
		scope = out.Restart.Scope
		if err := api.ContinuationsOf(f.service).CheckPolicy(c, scope); err != nil && !needsOthers {
			return out, api.AsError(err).WithCause(errNeedsMember)
		}
	}
}

var errNeedsMember = errors.New("the region of the call is at other locations")

// NeedsMember reports whether a call was refused for the only restricted region that it is known to need. Otherwise a redirect could loop.
func NeedsMember(err error) bool { return errors.Is(err, errNeedsMember) }

// sendForClient sends a request that may store the result of a call in a region.
func (f Verbs) sendForClient(ctx context.Context, c *api.Call, scope string, r *request) (outcome, error) {
	if err := api.ContinuationsOf(f.service).CheckPolicy(c, scope); err != nil {
		return outcome{}, err
	}
	if id := r.Job.Key.ID; id != "" && (f.service.Sets.Several() || f.localCopy(ctx, c, scope) == nil) {
		if err := f.writePointer(ctx, c, reserved.LocalReplies, id, effect.Target{Scope: scope}, pointerRetentionMs); err != nil {
			return outcome{}, err
		}
	}
	answer, err := f.send(ctx, c, scope, "", r)
	return answer.Outcome, err
}

// scopeOfKey returns the scope in which an earlier call with the same key may have committed.
func (f Verbs) scopeOfKey(ctx context.Context, c *api.Call, id string) (string, error) {
	if _, found, err := readRecord(ctx, c.Fabric, function.Replies, id); found || err != nil {
		return "", err
	}
	name, err := f.searchRegions(ctx, c, id, openTimeout)
	if errors.Is(err, errNotSearched) {
		if err = nil; f.mayLackPointer(ctx, c) {
			name, err = f.awaitSearch(ctx, c, id)
		}
	}
	if name != "" || err != nil {
		return name, err
	}
	p, _, err := readPointer(ctx, c.Fabric, reserved.LocalReplies, id)
	return p.Scope, err
}

// mayLackPointer reports whether another location may have taken the first call, or this one while it had a single set.
func (f Verbs) mayLackPointer(ctx context.Context, c *api.Call) bool {
	_, members := c.Fabric.Known()
	since, err := f.service.Sets.Transport.SeveralSinceMs(ctx)
	return err != nil || len(members.Members()) > 1 || members.Created().Time.Millis() <= since && f.service.Now() < since+pointerRetentionMs
}

const (
	pointerRetentionMs = 2 * fabric.IdempotencyWindowMs
	searchTimeout      = 10 * time.Second // covers a move or a takeover
	searchPause        = 50 * time.Millisecond
)

// awaitSearch repeats searchRegions until that covers all regions. It gives up before the deadline, whose error would name no set.
func (f Verbs) awaitSearch(ctx context.Context, c *api.Call, id string) (string, error) {
	clock := env.RealClock()
	for giveUpAt := clock.Monotonic() + min(searchTimeout, mesh.TimeLeft(ctx, clock)*3/4); ; {
		name, err := f.searchRegions(ctx, c, id, giveUpAt-clock.Monotonic())
		if !errors.Is(err, errNotSearched) {
			return name, err
		}
		c.Work().Wait(ctx, func() { _ = env.Sleep(ctx, clock, searchPause) })
		if ctx.Err() != nil || clock.Monotonic() >= giveUpAt {
			return "", err
		}
	}
}

var errNotSearched = errors.New("a region is moving, or its set is down")

func notSearchedError(set, name string) error {
	return locationroute.RegionError(name, "set %s does not answer for region %q, which may have the result of an earlier call with this idempotency key", set, name).
		WithHelp("Repeat the request with the same key, here or at another location.").WithCause(errNotSearched)
}

func (f Verbs) otherSet(c *api.Call, name string) string {
	return f.service.Routes.OtherSet(machineroute.Fabric{Tenant: c.Tenant, Name: region.FabricName(c.FabricName, name)})
}

// searchRegions returns the region of this location that has the result of a call, or "".
func (f Verbs) searchRegions(ctx context.Context, c *api.Call, id string, setTimeout time.Duration) (string, error) {
	bySet := map[string][]string{}
	for _, info := range f.service.Scopes.Resolver(c).Regions {
		if info.Member {
			set := f.otherSet(c, info.Name)
			bySet[set] = append(bySet[set], info.Name)
		}
	}
	name, err := f.findResult(ctx, c, bySet[""], id)
	if delete(bySet, ""); name != "" || err != nil || len(bySet) == 0 {
		return name, err
	}
	return f.findResultInSets(ctx, c, bySet, id, setTimeout)
}

// findResult returns the region of this replica set that has the result of a call, or "".
func (f Verbs) findResult(ctx context.Context, c *api.Call, regions []string, id string) (_ string, err error) {
	for _, name := range regions {
		found := false
		if local := f.localCopy(ctx, c, name); local != nil {
			_, found, err = readRecord(ctx, local, function.Replies, id+movedKeySuffix)
		}
		if set := f.otherSet(c, name); !found && set != "" { // it has moved during the search
			return "", notSearchedError(set, name)
		}
		if found || err != nil {
			return name, err
		}
	}
	return "", nil
}

// FindResultMethod runs findResult in another replica set.
const FindResultMethod = "function-result.1"

// resultSearch travels as a line of regions and the key.
type resultSearch struct {
	Regions []string
	Key     string
}

var findResultCall = call.Call[resultSearch, string]{Method: FindResultMethod, From: call.ThisLocation, To: call.Machine, Shows: region.NoData, Reply: call.Text(),
	Request: call.Codec[resultSearch]{
		Encode: func(s resultSearch) ([]byte, error) { return []byte(strings.Join(s.Regions, " ") + "\n" + s.Key), nil },
		Decode: func(body []byte) (resultSearch, error) {
			regions, key, _ := strings.Cut(string(body), "\n")
			return resultSearch{strings.Fields(regions), key}, nil
		}}}

// findResultInSets asks each set once.
func (f Verbs) findResultInSets(ctx context.Context, c *api.Call, bySet map[string][]string, id string, timeout time.Duration) (string, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var found []string
	var errs []error
	location := f.service.Local().Name
	c.Work().Wait(ctx, func() {
		found, errs = regionfeed.Each(slices.Collect(maps.Keys(bySet)), func(set string) (string, error) {
			ref := regional.Ref{Tenant: c.Tenant, Fabric: c.FabricName, Region: bySet[set][0]}
			name, err := findResultCall.SendAt(limited, f.service.Regions, location, ref, resultSearch{bySet[set], id})
			if err != nil {
				return "", notSearchedError(set, ref.Region)
			}
			return name, nil
		})
	})
	if name := cmp.Or(found...); name != "" {
		return name, nil
	}
	return "", cmp.Or(errs...)
}

func (f Verbs) serveFindResult(ctx context.Context, in call.Inbound, s resultSearch) (string, error) {
	return f.findResult(ctx, &api.Call{Tenant: in.Tenant, FabricName: in.Ref.Fabric}, s.Regions, s.Key)
}

// openTimeout limits how long a region that is still being copied, or whose set is down, delays calls that may not concern it.
const openTimeout = time.Second

// localCopy returns this machine's copy of a region, or nil.
func (f Verbs) localCopy(ctx context.Context, c *api.Call, name string) *fabric.Fabric {
	if info, err := f.service.Scopes.Find(c, name); err != nil || !info.Member {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	local, _ := f.service.Regions.Open(ctx, regional.Ref{Tenant: c.Tenant, Fabric: c.FabricName, Region: name})
	return local
}
