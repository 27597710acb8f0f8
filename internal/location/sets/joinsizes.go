package sets

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// The first set assigns joins long before their data arrives, so free disk alone would send too many to one set. It asks a member for
// the size of each scope, and counts that against the chosen set until the copy is complete.

// SizesRequest asks another location for the sizes of scopes.
type SizesRequest struct {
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

// sizeSource returns the endpoint to ask for the size of a scope. The join needs the anchor too, unless that was this location.
func (s *Set) sizeSource(l listing.Listing) mesh.Peer {
	_, planet := s.directory.System().Known()
	for _, name := range append([]string{l.Anchor}, slices.Sorted(maps.Keys(l.Locations))...) {
		if m, joined := planet.ByName(name); joined && name != s.location.Name {
			return s.network.ServingPeer(registry.FabricName{Tenant: l.Tenant, Name: l.Name}, m)
		}
	}
	return mesh.Peer{}
}

// measureJoin also measures the other unassigned scopes of the same source, to save a round trip for each.
func (s *Set) measureJoin(ctx context.Context, l listing.Listing) pendingJoin {
	name := registry.FabricName{Tenant: l.Tenant, Name: l.Name}
	entry, _ := s.joins.Load(name)
	now, source := s.env.Clock.Monotonic(), s.sizeSource(l)
	if j, _ := entry.(pendingJoin); j.id == l.ID && j.set == "" && now < j.measuredAt+joinSizeTTL {
		return j
	}
	if !s.HasOthers() || source.Name == "" {
		return pendingJoin{}
	}
	catalog, ids := s.catalog(), map[registry.FabricName]string{}
	for other, l := range catalog.Listings {
		if l.Locations[catalog.Location] && l.AssignmentAt(catalog.Location).Set != s.name && s.MayAdopt(l) && s.sizeSource(l) == source {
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
func (s *Set) askSizes(ctx context.Context, source mesh.Peer, ids []string) map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	sizes, _ := sizesCall.Over(SizesRequest{ids, s.directory.System().Seen()}, func(body []byte) ([]byte, error) {
		return s.network.CallPooled(ctx, source, sizesCall.Method, body)
	})
	return sizes
}

func (s *Set) warnOfNoRoom(name registry.FabricName, j pendingJoin) {
	if j.warned {
		return
	}
	j.warned = true
	s.joins.Store(name, j)
	s.log.Warn("no running set has the disk for a fabric: add a set, or free some room", "fabric", j.id, "bytes", j.bytes)
	s.location.Note(local.Warn, "fabric", name.Tenant, "fabric %q waits for a set with room for its %d MiB", name.Name, j.bytes>>20)
}

// joinCapacity is the capacity that a set will have after some joins.
type joinCapacity struct {
	setCapacity
	Complete []string // the ids of those that have ended
}

func (s *Set) serveCapacity(_ context.Context, joins map[string]int64) (c joinCapacity, err error) {
	c.setCapacity, err = s.capacity()
	for id, bytes := range joins {
		switch h := s.scopes.ByID(id); {
		case h == nil:
			c.FreeBytes -= bytes
		case h.HoldsAll():
			c.Complete = append(c.Complete, id)
		default:
			c.FreeBytes -= max(0, bytes-s.storedBytes(h.Named().Number))
		}
	}
	c.FreeBytes = max(0, c.FreeBytes)
	return c, err
}

// capacityAfterJoins returns zeros for a set that does not answer. It forgets the joins that have ended.
func (s *Set) capacityAfterJoins(ctx context.Context, set string) setCapacity {
	catalog, sizes, names := s.catalog(), map[string]int64{}, map[string]registry.FabricName{}
	for key, entry := range s.joins.Range {
		switch name, j := key.(registry.FabricName), entry.(pendingJoin); {
		case !catalog.Listings[name].Locations[catalog.Location], j.set != "" && (j.bytes == 0 || catalog.Listed(name).Epoch > j.epoch):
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
