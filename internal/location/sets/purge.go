package sets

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
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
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

// silentSetCall asks a location of several sets for the text of its Silent.
var silentSetCall = call.Call[call.None, string]{Method: "silent-set.1", From: call.AnyLocation, To: call.Region, Shows: region.NoData,
	Request: call.Empty(), Reply: call.Text()}

// Purger is the part of a purge that concerns other sets. It runs on any machine.
type Purger struct {
	Set       *Set      // nil unless this machine owns one
	Owner     *rpc.Conn // nil unless this machine is a follower
	SetName   string
	Location  *local.Location
	Directory Directory
	Regions   call.Transport
	Files     *erasure.Files
	Erasure   *erasure.Service
}

// scopePurge asks for the purge of what the serving copy of a scope has deleted.
type scopePurge struct {
	Scope    ScopeID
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

// Purge purges all copies of a scope that this machine runs, and further ranges of this set's store.
func (p Purger) Purge(ctx context.Context, of local.Copy, what erasure.CopyPurge, further ...pebble.Range) (err error) {
	r := scopePurge{Scope: scopeIDOf(of.Named()), Spaces: what.Spaces, Subjects: what.Subjects, NoSalvage: what.NoSalvage}
	if f := of.Fabric(); len(r.Subjects) > 0 {
		r.FollowsBareKeys = !f.Schema().HasUnclearKeys(f.Scope.Region)
		if r.Moved, err = local.InView(f, fabric.Erasure{Subjects: r.Subjects}.Moved); err != nil {
			return err
		}
	}
	if r.Sets, err = runOnOwner(ctx, p, callPurgeCopies, r, p.purgeOthers); err != nil {
		return err
	}
	request := r.request(of.Named().Number)
	request.Ranges = append(request.Ranges, further...)
	_, err = p.Files.Run(ctx, request)
	return err
}

// runOnOwner calls a handler of Purger.HandleFollowerCalls on the owner of this set.
func runOnOwner[Request, Reply any](ctx context.Context, p Purger, method string, request Request, handler func(context.Context, Request) (Reply, error)) (reply Reply, err error) {
	if p.Owner == nil {
		return handler(ctx, request)
	}
	body, _ := json.Marshal(request) // it always encodes
	if body, err = p.Owner.Call(ctx, method, body); err == nil {
		body, err = regioncall.DecodeReply(body)
	}
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

// gather calls a handler on the owner of each set, or on the only machine. It fails unless all succeed.
func gather[Request, Reply any](ctx context.Context, p Purger, method string, request Request, handler func(context.Context, Request) (Reply, error)) ([]Reply, error) {
	if !p.Set.HasOthers() {
		reply, err := handler(ctx, request)
		return []Reply{reply}, err
	}
	replies, errs := regionfeed.Each(p.Directory.Catalog().Names(), func(set string) (Reply, error) {
		if set == p.Set.Name() {
			return handler(ctx, request)
		}
		return Call[Reply](ctx, p.Set, set, method, request)
	})
	return replies, cmp.Or(errs...)
}

// HandleFollowerCalls answers the Purger of a follower.
func (p Purger) HandleFollowerCalls(conn *rpc.Conn) {
	Handle(conn, callPurgeCopies, p.purgeOthers)
	Handle(conn, callRemovedMachines, p.removedInLocation)
}

// HandleCalls implements Handler.
func (p Purger) HandleCalls(conn *rpc.Conn) {
	Handle(conn, callPurgeCopies, func(ctx context.Context, r scopePurge) (any, error) {
		if err := p.purgeCopy(ctx, r); err != nil {
			return nil, api.Fail(api.Overloaded, "set %s: %v", p.Set.Name(), err)
		}
		return nil, nil
	})
	Handle(conn, callRemovedMachines, p.removedInSet)
	Handle(conn, callDroppedRemains, p.Erasure.Remains)
	Handle(conn, callDroppedKept, p.Erasure.KeptPage)
	Handle(conn, callDroppedSalvage, p.Erasure.PurgeSalvage)
}

// Silent says which set a purge would wait for, or returns "".
func (p Purger) Silent() string {
	m := p.Files.Machine
	for _, set := range p.Directory.Catalog().Names() {
		if m != nil && set != p.SetName && !m.Sets().IsUp(set) {
			return fmt.Sprintf("set %s of location %s does not answer: start it, or replace it and destroy its data", set, p.Location.Name)
		}
	}
	return ""
}

// SilentAt is Silent for this location and some members of a region. It skips those that do not answer.
func (p Purger) SilentAt(ctx context.Context, ref regional.Ref, locations []string) string {
	if reason := p.Silent(); reason != "" {
		return reason
	}
	reasons, _ := regionfeed.Each(locations, func(location string) (string, error) {
		if sets, err := Read(p.Directory.System(), location); len(sets) < 2 || location == p.Location.Name {
			return "", err
		}
		return silentSetCall.SendAt(ctx, p.Regions, location, ref, call.None{})
	})
	return cmp.Or(reasons...)
}

// HandleSilence answers the SilentAt of other locations.
func HandleSilence(regions call.Registry, purger func() Purger) {
	silentSetCall.Handle(regions, func(context.Context, call.Inbound, call.None) (string, error) { return purger().Silent(), nil })
}

// purgeOthers runs on the serving set. It has the others purge their files, deletes the redo log so far, and returns the names of all sets.
func (p Purger) purgeOthers(ctx context.Context, r scopePurge) ([]string, error) {
	s := p.Set
	if r.Sets = p.Directory.Catalog().Names(); s == nil || len(r.Sets) == 0 && !s.IsFurther() {
		return nil, nil
	}
	if reason := p.Silent(); reason != "" { // the others would compact at each attempt
		return nil, api.Fail(api.Overloaded, "%s", reason)
	}
	c, err := s.servedCopy(r.Scope)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(r.Sets, s.Name()) {
		return nil, api.Fail(api.Overloaded, "the directory does not list set %s", s.Name())
	}
	status := c.Status()
	r.Position, r.Target = status.Position, status.Target
	_, errs := callEach[any](ctx, s, s.otherNames(), callPurgeCopies, r)
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return r.Sets, c.TrimBefore(r.Position.Offset)
}

// purgeCopy runs on a set that does not serve the scope.
func (p Purger) purgeCopy(ctx context.Context, r scopePurge) error {
	if sets := p.Directory.Catalog().Names(); !slices.Equal(sets, r.Sets) {
		return fmt.Errorf("its directory has the sets %v, not %v", sets, r.Sets)
	}
	if unsent, _, err := registry.FirstUnsent(p.Location.Registry.DB, r.Scope.ID); err != nil || unsent != nil && len(r.Subjects) > 0 {
		return cmp.Or(err, fmt.Errorf("it has transactions of an earlier incarnation: move %s there, so that they are committed again", r.Scope.Name))
	}
	passive, err := p.Set.awaitDeletions(ctx, r.Scope, r.Position, r.Target)
	if err != nil {
		return err
	}
	request := r.salvageRequest()
	if passive != nil {
		request = r.request(passive.Number)
	}
	return p.Files.RunAndUnlist(ctx, request)
}

// removedInSet returns the former machines of this set, and the former sets in its directory.
func (p Purger) removedInSet(context.Context, struct{}) ([]string, error) {
	ids, err := registry.KeySuffixes(p.Location.Registry.DB, registry.RemovedMachinePrefix)
	if err != nil {
		return nil, err
	}
	names := machine.RemovedNames(p.Files.Machine, ids)
	if p.Set.IsFurther() {
		for i, name := range names {
			names[i] = p.Set.Name() + "/" + name
		}
	}
	return local.InView(p.Directory.System(), func(v *fabric.View) ([]string, error) {
		prefix := formerKey(p.Location.Name, "")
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

func (p Purger) removedInLocation(ctx context.Context, none struct{}) ([]string, error) {
	lists, err := gather(ctx, p, callRemovedMachines, none, p.removedInSet)
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...)))), err
}

// RemovedMachines returns the names of the location's former machines and sets.
func (p Purger) RemovedMachines(ctx context.Context) ([]string, error) {
	return runOnOwner(ctx, p, callRemovedMachines, struct{}{}, p.removedInLocation)
}
