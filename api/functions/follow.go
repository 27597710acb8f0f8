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
		if info, err := f.service.Scopes.Find(c, scope); out.Restart.ForScan || err == nil && info.Outside != region.Forward {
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
		if err := f.writePointer(ctx, c, reserved.LocalReplies, id, pointer{Scope: scope}, 2*fabric.IdempotencyWindowMs); err != nil {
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
	bySet := map[string][]string{}
	for _, info := range f.service.Scopes.Resolver(c).Regions {
		if info.Member {
			set := f.service.Routes.OtherSet(machineroute.Fabric{Tenant: c.Tenant, Name: region.FabricName(c.FabricName, info.Name)})
			bySet[set] = append(bySet[set], info.Name)
		}
	}
	if name, err := f.findResult(ctx, c, bySet[""], id); name != "" {
		return name, err
	}
	if delete(bySet, ""); len(bySet) > 0 {
		if name := f.findResultInSets(ctx, c, bySet, id); name != "" {
			return name, nil
		}
	}
	p, _, err := readPointer(ctx, c.Fabric, reserved.LocalReplies, id)
	return p.Scope, err
}

// findResult returns the region of this replica set that has the result of a call, or "".
func (f Verbs) findResult(ctx context.Context, c *api.Call, regions []string, id string) (string, error) {
	for _, name := range regions {
		if local := f.localCopy(ctx, c, name); local != nil {
			if _, found, err := readRecord(ctx, local, function.Replies, id+movedKeySuffix); found || err != nil {
				return name, err
			}
		}
	}
	return "", nil
}

// FindResultMethod runs findResult in another replica set. The body is a line of regions and the key.
const FindResultMethod = "function-result.1"

// findResultInSets asks each set once. No pointer exists if another location took the call, or if this one had a single set then.
func (f Verbs) findResultInSets(ctx context.Context, c *api.Call, bySet map[string][]string, id string) string {
	limited, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	var found []string
	location := f.service.Local().Name
	c.Work().Wait(ctx, func() {
		found, _ = regionfeed.Each(slices.Collect(maps.Keys(bySet)), func(set string) (string, error) { // a set that is down must not stop the calls of the others
			ref := regional.Ref{Tenant: c.Tenant, Fabric: c.FabricName, Region: bySet[set][0]}
			name, err := f.service.Regions.CallAt(limited, location, ref, FindResultMethod, []byte(strings.Join(bySet[set], " ")+"\n"+id))
			return string(name), err
		})
	})
	return cmp.Or(found...)
}

func (f Verbs) serveFindResult(ctx context.Context, in regional.Inbound) ([]byte, error) {
	if in.From != f.service.Local().Name {
		return nil, nil
	}
	regions, id, _ := strings.Cut(string(in.Body), "\n")
	name, err := f.findResult(ctx, &api.Call{Tenant: in.Tenant, FabricName: in.Ref.Fabric}, strings.Fields(regions), id)
	return []byte(name), err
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
