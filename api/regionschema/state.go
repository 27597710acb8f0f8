package regionschema

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
)

// A placed collection is geo-partitioned: for example, its European rows are stored in the region "eu" and its American rows in "us".
// Each region is a separate fabric at some of the locations, while the collection is declared once, in the main ("parent") fabric.
// Each region builds a new index and validates a new constraint ("promise") by itself, so this file asks the regions for their status
// and combines the answers.

// State is the status of a placed collection's constraints and indexes, by name.
type State struct {
	Promises map[string]Promise
	Building map[string]bool // the indexes that some region has not reported as built
}

// Promise is the status of one constraint across all regions. A region activates a new constraint once no unchecked write can still
// arrive and no document violates it. Active means that all regions have done so, and that there is at least one.
type Promise struct {
	Active    bool
	Since     int64    // when it became active in the last region, Unix milliseconds
	PendingIn []string // the regions in which it is not active, or that did not answer
	BrokenIn  []string // the subset of PendingIn whose documents violate it
}

// stateCall returns the states by the keys of the request.
var stateCall = call.Call[stateRequest, map[string]regionState]{Method: "definition-state", From: call.AnyLocation, To: call.Region, Shows: region.NoData}

type stateRequest struct {
	Keys []string // the keys of the collections' schema documents
	Wait bool     // wait until the constraints are active
}

// regionState is one collection in one region.
type regionState struct {
	Promises map[string]regionPromise
	Filled   map[string]bool // whether each index is built, by name
}

type regionPromise struct {
	Number         uint64 // tells the constraint from one of the same name that was declared at another time
	Active, Broken bool
	Since          int64
}

// handleState answers a stateRequest at a location that stores the region.
func handleState(ctx context.Context, in call.Inbound, request stateRequest) (map[string]regionState, error) {
	states := map[string]regionState{}
	for _, key := range request.Keys {
		if id, ok := schema.IdentityOf(schema.Replicated, key); ok && request.Wait {
			in.Fabric.Promises().AwaitActive(ctx, id.Name)
		}
		coll, ok := in.Fabric.Schema().Described(schema.Replicated, key)
		if !ok || coll.Definition == nil {
			continue
		}
		state, declared := regionState{map[string]regionPromise{}, map[string]bool{}}, coll.Definition.Promises()
		for _, s := range coll.States() {
			state.Promises[s.Name] = regionPromise{declared.Numbers[s.Name], s.Active, s.Broken.Count > 0, s.Since}
		}
		for _, x := range coll.Indexes {
			state.Filled[x.Name] = x.Ready
		}
		states[key] = state
	}
	return states, nil
}

// Describe returns the states of placed collections by name, with one call to each region.
func (d *Definitions) Describe(ctx context.Context, parent Parent, collections []*fabric.Collection) map[string]State {
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	var request stateRequest
	out := map[string]State{}
	for _, coll := range collections {
		request.Keys = append(request.Keys, coll.Key())
		out[coll.Name] = State{map[string]Promise{}, map[string]bool{}}
	}
	for _, r := range callRegions(ctx, d, parent, collections, stateCall, request) {
		for _, coll := range collections {
			// allRegions stands in for regions that could not be listed, which count as not answering.
			if r.region == allRegions || coll.Placement.Includes(r.region) {
				out[coll.Name].add(coll, r.region, r.answer[coll.Key()])
			}
		}
	}
	return out
}

func (s State) add(coll *fabric.Collection, region string, state regionState) {
	for _, name := range coll.Promises.Names() {
		combined, inRegion := s.Promises[name], state.Promises[name]
		if inRegion.Number != coll.Promises.Numbers[name] {
			inRegion = regionPromise{} // the region has another declaration
		}
		if !inRegion.Active {
			combined.PendingIn = append(combined.PendingIn, region)
		}
		if inRegion.Broken {
			combined.BrokenIn = append(combined.BrokenIn, region)
		}
		if combined.Active, combined.Since = combined.PendingIn == nil, max(combined.Since, inRegion.Since); !combined.Active {
			combined.Since = 0
		}
		s.Promises[name] = combined
	}
	for _, x := range coll.Indexes {
		s.Building[x.Name] = s.Building[x.Name] || !state.Filled[x.Name]
	}
}

// AwaitActive waits until the constraints of a placed collection are active in each reachable region; see fabric.Promises.AwaitActive.
func (d *Definitions) AwaitActive(ctx context.Context, parent Parent, coll *fabric.Collection) {
	if coll.Promises.Empty() && coll.CRDT.Empty() {
		return
	}
	defer deadline.Suspend(ctx)()
	callRegions(ctx, d, parent, []*fabric.Collection{coll}, stateCall, stateRequest{Keys: []string{coll.Key()}, Wait: true})
}

// AwaitIndex waits while a reachable region is building an index. It reports whether all regions have built it.
func (d *Definitions) AwaitIndex(ctx context.Context, parent Parent, coll *fabric.Collection, index string) bool {
	defer deadline.Suspend(ctx)()
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		replies := callRegions(ctx, d, parent, []*fabric.Collection{coll}, stateCall, stateRequest{Keys: []string{coll.Key()}})
		replies = slices.DeleteFunc(replies, func(r reply[map[string]regionState]) bool { return r.answer[coll.Key()].Filled[index] })
		filling := slices.ContainsFunc(replies, func(r reply[map[string]regionState]) bool {
			_, exists := r.answer[coll.Key()].Filled[index]
			return exists
		})
		if !filling || env.Sleep(ctx, d.clock, pause) != nil {
			return len(replies) == 0
		}
	}
}
