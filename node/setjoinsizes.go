package node

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// The first set assigns joins long before their data arrives, so free disk alone would send too many to one set. It asks a member for
// the size of each scope, and counts that against the chosen set until the copy is complete.

// methodScopeSizes takes a sizesRequest to another location. The reply has the bytes on disk by id.
const methodScopeSizes = "scope-sizes"

type sizesRequest struct {
	IDs    []string
	System clock.Vector // covers the listings that name the caller
}

// joinSizeTTL is how long the size of a scope that has no set yet is used.
const joinSizeTTL = time.Minute

type pendingJoin struct {
	id         string
	bytes      int64         // zero if the member has not answered
	measuredAt time.Duration // monotonic
	warned     bool
	set        string // empty before the assignment
	epoch      uint64 // of the assignment
}

// serveScopeSizes leaves out the scopes that do not list the caller, because the policy of a region may hide its size.
func serveScopeSizes(ctx context.Context, n *Node, from string, body []byte) ([]byte, error) {
	var r sizesRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, &mesh.CallError{Code: codeMalformedCall, Message: err.Error()}
	}
	system := n.fabricByID(registry.SystemID)
	if system == nil || !n.started.Load() {
		return nil, local.NoFabric(registry.SystemID)
	}
	ctx, cancel := context.WithTimeout(ctx, placeTimeout/2)
	defer cancel()
	_ = system.fabric.Await(ctx, r.System) // the listings may be here even if other entries are not
	sizes := map[string]int64{}
	for _, id := range r.IDs {
		if h := n.fabricByID(id); h != nil {
			if listed, _ := n.regions.reader().ListsLocation(h.reg, from); listed {
				sizes[id] = scopeBytes(n, h.reg.Number)
			}
		}
	}
	return json.Marshal(sizes)
}

// sizeSource returns the endpoint to ask for the size of a scope. The join needs the anchor too, unless that was this location.
func (s *replicaSet) sizeSource(l listing.Listing) mesh.Peer {
	n := s.node
	seen, planet := n.regions.system.Load().fabric.Known()
	for _, name := range append([]string{l.Anchor}, slices.Sorted(maps.Keys(l.Locations))...) {
		if m, joined := planet.ByName(name); joined && name != n.cfg.Location.Name {
			return n.regions.servingPeer(registry.FabricName{Tenant: l.Tenant, Name: l.Name}, mesh.Peer{Name: name, Address: n.regions.addressOf(m, seen)})
		}
	}
	return mesh.Peer{}
}

// measureJoin also measures the other unassigned scopes of the same source, to save a round trip for each.
func (s *replicaSet) measureJoin(ctx context.Context, l listing.Listing) pendingJoin {
	n, name := s.node, registry.FabricName{Tenant: l.Tenant, Name: l.Name}
	entry, _ := s.joins.Load(name)
	now, source := n.env.Clock.Monotonic(), s.sizeSource(l)
	if j, _ := entry.(pendingJoin); j.id == l.ID && j.set == "" && now < j.measuredAt+joinSizeTTL {
		return j
	}
	if !s.hasOthers() || source.Name == "" {
		return pendingJoin{}
	}
	catalog, ids := n.regions.setCatalog(), map[registry.FabricName]string{}
	for other, l := range catalog.listings {
		if l.Locations[catalog.location] && l.AssignmentAt(catalog.location).Set != s.name && s.mayAdopt(l) && s.sizeSource(l) == source {
			ids[other] = l.ID
		}
	}
	ids[name] = l.ID
	sizes := s.askSizes(ctx, source, slices.Collect(maps.Values(ids)))
	for other, id := range ids {
		s.joins.Store(other, pendingJoin{id: id, bytes: sizes[id], measuredAt: now})
	}
	return pendingJoin{id: l.ID, bytes: sizes[l.ID], measuredAt: now}
}

// askSizes returns nil if the source does not answer. Its scopes are then placed by their number.
func (s *replicaSet) askSizes(ctx context.Context, source mesh.Peer, ids []string) (sizes map[string]int64) {
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	request, _ := json.Marshal(sizesRequest{ids, s.node.regions.system.Load().fabric.Seen()}) // strings and numbers always encode
	if reply, err := s.node.transport.CallPooled(ctx, source, methodScopeSizes, request); err != nil || json.Unmarshal(reply, &sizes) != nil {
		return nil
	}
	return sizes
}

func (s *replicaSet) warnOfNoRoom(name registry.FabricName, j pendingJoin) {
	if j.warned {
		return
	}
	j.warned = true
	s.joins.Store(name, j)
	s.node.log.Warn("no running set has the disk for a fabric: add a set, or free some room", "fabric", j.id, "bytes", j.bytes)
	s.node.note(api.EventWarn, "fabric", name.Tenant, "fabric %q waits for a set with room for its %d MiB", name.Name, j.bytes>>20)
}

// joinCapacity is the capacity that a set will have after some joins.
type joinCapacity struct {
	setCapacity
	Complete []string // the ids of those that have ended
}

func (s *replicaSet) serveCapacity(_ context.Context, joins map[string]int64) (c joinCapacity, err error) {
	c.setCapacity, err = s.capacity()
	for id, bytes := range joins {
		switch h := s.node.fabricByID(id); {
		case h == nil:
			c.FreeBytes -= bytes
		case h.holdsAll():
			c.Complete = append(c.Complete, id)
		default:
			c.FreeBytes -= max(0, bytes-s.storedBytes(h.reg.Number))
		}
	}
	c.FreeBytes = max(0, c.FreeBytes)
	return c, err
}

// capacityAfterJoins returns zeros for a set that does not answer. It forgets the joins that have ended.
func (s *replicaSet) capacityAfterJoins(ctx context.Context, set string) setCapacity {
	catalog, sizes, names := s.node.regions.setCatalog(), map[string]int64{}, map[string]registry.FabricName{}
	for key, entry := range s.joins.Range {
		switch name, j := key.(registry.FabricName), entry.(pendingJoin); {
		case !catalog.listings[name].Locations[catalog.location], j.set != "" && (j.bytes == 0 || catalog.listed(name).Epoch > j.epoch):
			s.joins.Delete(name)
		case j.set == set:
			sizes[j.id], names[j.id] = j.bytes, name
		}
	}
	c, _ := runInSet(ctx, s, set, callCapacity, sizes, s.serveCapacity)
	for _, id := range c.Complete {
		s.joins.Delete(names[id])
	}
	return c.setCapacity
}
