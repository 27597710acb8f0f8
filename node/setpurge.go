package node

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/regioncall"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Any replica set may have a passive copy of a scope, a deleted one in its files, or salvage files. So a purge asks all of them.

// A delegate makes these calls to its owner, and the owner to the other sets.
const (
	callPurgeCopies     = "purge.copies"           // scopePurge
	callRemovedMachines = "purge.removed-machines" // nothing; their names
)

// parentVectorCall asks a parent for its version vector.
var parentVectorCall = call.Call[call.None, clock.Vector]{Method: "parent-vector.1", From: call.ThisLocation, To: call.Parent, Shows: region.NoData, Request: call.Empty()}

// silentSetCall asks a location of several sets for the text of its silentSet.
var silentSetCall = call.Call[call.None, string]{Method: "silent-set.1", From: call.AnyLocation, To: call.Region, Shows: region.NoData,
	Request: call.Empty(), Reply: call.Text()}

// scopePurge asks for the purge of what the serving copy of a scope has deleted.
type scopePurge struct {
	Scope    sets.ScopeID
	Spaces   []byte   // of package layout; empty for all
	Subjects []string // to remove from salvage files

	NoSalvage       bool     `json:",omitempty"` // see machine.PurgeRequest
	Moved           []string `json:",omitempty"`
	FollowsBareKeys bool     `json:",omitempty"`

	Position physical.Position // of the serving copy, after the deletions
	Target   string            // of its move
	Sets     []string          // those that the serving set knows
}

// request returns the purge of the copy with a number.
func (r scopePurge) request(number uint32) machine.PurgeRequest {
	request := r.salvageRequest()
	if len(r.Spaces) == 0 {
		request.Ranges = erasure.RangesOf(r.Scope.ID, number)
	}
	for _, space := range r.Spaces {
		request.Ranges = append(request.Ranges, erasure.PrefixRange(append(layout.Prefix(number), space)))
	}
	if len(r.Sets) > 0 {
		request.Ranges = append(request.Ranges, erasure.PrefixRange(append(layout.Prefix(number), layout.Redo)), erasure.PrefixRange([]byte(physical.StateSpace)))
	}
	return request
}

func (r scopePurge) salvageRequest() machine.PurgeRequest {
	return machine.PurgeRequest{FabricID: r.Scope.ID, Region: registry.RefOf(r.Scope.Tenant, r.Scope.Name).Region, Subjects: r.Subjects, NoSalvage: r.NoSalvage,
		Moved: r.Moved, FollowsBareKeys: r.FollowsBareKeys}
}

// purgeScope purges all copies of a scope that this machine runs, and further ranges of this set's store.
func purgeScope(ctx context.Context, h *hosted, r scopePurge, further ...pebble.Range) (err error) {
	r.Scope = sets.ScopeIDOf(h.reg)
	if f := h.fabric; len(r.Subjects) > 0 {
		r.FollowsBareKeys = !f.Schema().HasUnclearKeys(f.Scope.Region)
		if r.Moved, err = local.InView(f, fabric.Erasure{Subjects: r.Subjects}.Moved); err != nil {
			return err
		}
	}
	if r.Sets, err = runOnOwner(ctx, h.node, callPurgeCopies, r, setPurger{h.node}.purgeOthers); err != nil {
		return err
	}
	request := r.request(h.reg.Number)
	request.Ranges = append(request.Ranges, further...)
	_, err = h.node.files.Run(ctx, request)
	return err
}

// runOnOwner calls a handler of setPurger.handleFollowerCalls on the owner of this set.
func runOnOwner[Request, Reply any](ctx context.Context, n *Node, method string, request Request, handler func(context.Context, Request) (Reply, error)) (reply Reply, err error) {
	if n.shared.follower == nil {
		return handler(ctx, request)
	}
	body, _ := json.Marshal(request) // it always encodes
	if body, err = n.shared.follower.Owner.Call(ctx, method, body); err == nil {
		body, err = regioncall.DecodeReply(body)
	}
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

// gatherFromSets calls a handler on the owner of each set, or on the only machine. It fails unless all succeed.
func gatherFromSets[Request, Reply any](ctx context.Context, n *Node, method string, request Request, handler func(context.Context, Request) (Reply, error)) ([]Reply, error) {
	if !n.sets.HasOthers() {
		reply, err := handler(ctx, request)
		return []Reply{reply}, err
	}
	replies, errs := regionfeed.Each(n.regions.setCatalog().Names(), func(set string) (Reply, error) {
		if set == n.sets.Name() {
			return handler(ctx, request)
		}
		return sets.Call[Reply](ctx, n.sets, set, method, request)
	})
	return replies, cmp.Or(errs...)
}

// setPurger is the part of a purge that concerns other sets.
type setPurger struct{ node *Node }

func (p setPurger) files() *erasure.Files {
	return p.node.files
}

func (p setPurger) handleFollowerCalls(conn *rpc.Conn) {
	sets.Handle(conn, callPurgeCopies, p.purgeOthers)
	sets.Handle(conn, callRemovedMachines, p.removedInLocation)
}

// HandleCalls implements sets.Handler.
func (p setPurger) HandleCalls(conn *rpc.Conn) {
	sets.Handle(conn, callPurgeCopies, func(ctx context.Context, r scopePurge) (any, error) {
		if err := p.purgeCopy(ctx, r); err != nil {
			return nil, api.Fail(api.Overloaded, "set %s: %v", p.node.sets.Name(), err)
		}
		return nil, nil
	})
	sets.Handle(conn, callRemovedMachines, p.removedInSet)
	droppedStore(p).handleCalls(conn)
}

// silentSet says which set a purge would wait for, or returns "".
func (p setPurger) silentSet() string {
	m := p.files().Machine
	for _, set := range p.node.regions.setCatalog().Names() {
		if m != nil && set != p.node.cfg.Machine.setName() && !m.Sets().IsUp(set) {
			return fmt.Sprintf("set %s of location %s does not answer: start it, or replace it and destroy its data", set, p.node.cfg.Location.Name)
		}
	}
	return ""
}

func (p setPurger) serveSilentSet(context.Context, call.Inbound, call.None) (string, error) {
	return p.silentSet(), nil
}

// silentSetAt is silentSet for this location and some members of a region. It skips those that do not answer.
func (p setPurger) silentSetAt(ctx context.Context, ref regional.Ref, locations []string) string {
	if reason := p.silentSet(); reason != "" {
		return reason
	}
	n := p.node
	reasons, _ := regionfeed.Each(locations, func(location string) (string, error) {
		if sets, err := sets.Read(n.regions.system.Load().fabric, location); len(sets) < 2 || location == n.cfg.Location.Name {
			return "", err
		}
		return silentSetCall.SendAt(ctx, n.regions, location, ref, call.None{})
	})
	return cmp.Or(reasons...)
}

// purgeOthers runs on the serving set. It has the others purge their files, deletes the redo log so far, and returns the names of all sets.
func (p setPurger) purgeOthers(ctx context.Context, r scopePurge) ([]string, error) {
	s := p.node.sets
	if r.Sets = p.node.regions.setCatalog().Names(); s == nil || len(r.Sets) == 0 && !s.IsFurther() {
		return nil, nil
	}
	if reason := p.silentSet(); reason != "" { // the others would compact at each attempt
		return nil, api.Fail(api.Overloaded, "%s", reason)
	}
	c, err := s.ServedCopy(r.Scope)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(r.Sets, s.Name()) {
		return nil, api.Fail(api.Overloaded, "the directory does not list set %s", s.Name())
	}
	status := c.Status()
	r.Position, r.Target = status.Position, status.Target
	_, errs := sets.CallEach[any](ctx, s, s.OtherNames(), callPurgeCopies, r)
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return r.Sets, c.TrimBefore(r.Position.Offset)
}

// purgeCopy runs on a set that does not serve the scope.
func (p setPurger) purgeCopy(ctx context.Context, r scopePurge) error {
	n := p.node
	if sets := n.regions.setCatalog().Names(); !slices.Equal(sets, r.Sets) {
		return fmt.Errorf("its directory has the sets %v, not %v", sets, r.Sets)
	}
	if unsent, _, err := registry.FirstUnsent(n.db, r.Scope.ID); err != nil || unsent != nil && len(r.Subjects) > 0 {
		return cmp.Or(err, fmt.Errorf("it has transactions of an earlier incarnation: move %s there, so that they are committed again", r.Scope.Name))
	}
	passive, err := n.sets.AwaitDeletions(ctx, r.Scope, r.Position, r.Target)
	if err != nil {
		return err
	}
	request := r.salvageRequest()
	if passive != nil {
		request = r.request(passive.Number)
	}
	return p.files().RunAndUnlist(ctx, request)
}

// removedInSet returns the former machines of this set, and the former sets in its directory.
func (p setPurger) removedInSet(context.Context, struct{}) ([]string, error) {
	n := p.node
	ids, err := registry.KeySuffixes(n.db, registry.RemovedMachinePrefix)
	if err != nil {
		return nil, err
	}
	names := machine.RemovedNames(p.files().Machine, ids)
	if n.sets.IsFurther() {
		for i, name := range names {
			names[i] = n.sets.Name() + "/" + name
		}
	}
	return local.InView(n.regions.system.Load().fabric, func(v *fabric.View) ([]string, error) {
		prefix := sets.FormerKey(n.cfg.Location.Name, "")
		err := v.Each(directory.LocationsCollection, prefix, false, func(d fabric.Document) bool {
			set, isFormer := strings.CutPrefix(d.Key, prefix)
			if isFormer {
				names = append(names, "set "+set)
			}
			return isFormer
		})
		return names, err
	})
}

func (p setPurger) removedInLocation(ctx context.Context, none struct{}) ([]string, error) {
	lists, err := gatherFromSets(ctx, p.node, callRemovedMachines, none, p.removedInSet)
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...)))), err
}

// removedMachines returns the names of the location's former machines and sets.
func (p setPurger) removedMachines(ctx context.Context) ([]string, error) {
	return runOnOwner(ctx, p.node, callRemovedMachines, struct{}{}, p.removedInLocation)
}

// awaitParent waits for a passive copy of the parent. One that lags could lack a query, pipeline or filter that has read the region.
func awaitParent(ctx context.Context, of *hosted) error {
	n, parent := of.node, of.parent.resolve()
	if parent == nil || n.routes.OtherSet(parent.reg.Route()) == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, erasure.ViewsTimeout)
	defer cancel()
	seen, err := parentVectorCall.SendAt(ctx, n.regions, n.cfg.Location.Name, parent.reg.Ref(), call.None{})
	if err != nil {
		return err
	}
	return parent.fabric.Await(ctx, seen)
}

func serveParentVector(_ context.Context, in call.Inbound, _ call.None) (clock.Vector, error) {
	return in.Fabric.Seen(), nil
}
