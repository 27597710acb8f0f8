package sets

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/node/machine/balance"
)

// callCapacity asks a set for its joinCapacity. The request has the bytes of its joins by id, or is null.
const callCapacity = "capacity"

// setCapacity describes the fullest disk of a set.
type setCapacity struct{ FreeBytes, DiskBytes int64 }

func (s *Set) capacity() (setCapacity, error) {
	usage, err := s.cfg.FS.GetDiskUsage(s.location.Folder)
	c := setCapacity{int64(usage.AvailBytes), int64(usage.TotalBytes)}
	for _, m := range s.cfg.Machine.Members().List() {
		if m.State != machine.StateDown {
			c.FreeBytes = min(c.FreeBytes, m.FreeBytes)
		}
	}
	return c, err
}

// PlaceTimeout is how long the creation of a scope waits for other sets. A move that takes longer continues in the background.
const PlaceTimeout = 3 * time.Second

// chooseSet returns the set for a new scope, among those that answer, or "" if its bytes fit nowhere. The caller holds s.placing.
func (s *Set) chooseSet(ctx context.Context, scope registry.FabricName, bytes int64) string {
	catalog := s.catalog()
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	candidates := make([]balance.Candidate, len(catalog.Sets))
	byName := map[string]*balance.Candidate{}
	var calls sync.WaitGroup
	for i, name := range catalog.Names() {
		if catalog.Sets[name].Draining {
			continue
		}
		byName[name] = &candidates[i]
		calls.Go(func() {
			if c := s.capacityAfterJoins(ctx, name); bytes == 0 || c.FreeBytes-bytes >= s.cfg.DiskReserve {
				candidates[i] = balance.Candidate{Name: name, FreeBytes: c.FreeBytes - bytes, DiskBytes: c.DiskBytes}
			}
		})
	}
	calls.Wait()
	parent := registry.RefOf(scope.Tenant, scope.Name).Fabric
	for name, l := range catalog.Listings {
		if c := byName[s.destinationOf(catalog, name)]; c != nil && name != scope && l.Locations[catalog.Location] {
			c.Scopes++
			if ref := registry.RefOf(name.Tenant, name.Name); ref.Region != "" && ref.Tenant == scope.Tenant && ref.Fabric == parent {
				c.Siblings++
			}
		}
	}
	if bytes > 0 {
		return balance.ChooseSet(candidates, "")
	}
	return balance.ChooseSet(candidates, s.name)
}

// destinationOf returns the set in which a scope is or will be, or "" if it has none yet.
func (s *Set) destinationOf(catalog *Catalog, name registry.FabricName) string {
	if p := s.passive(name); p != nil {
		return p.ServingSet()
	}
	if h := s.served(name); h != nil {
		if target := s.copies.Copy(h.Named().Number).Status().Target; target != "" {
			return target
		}
	} else if !s.IsFurther() && catalog.Listed(name).Epoch == 0 {
		return ""
	}
	return catalog.Listed(name).Set
}

// HasOthers reports whether this is the owner of a set, in a location that has several.
func (s *Set) HasOthers() bool { return s != nil && len(s.catalog().Sets) > 1 }

// AssignNew returns the write that assigns a scope to the set that creates it. old is the listing of the last scope of its name.
func (s *Set) AssignNew(l, old listing.Listing, self clock.Origin) []fabric.Write {
	if s == nil || l.Name == registry.SystemID {
		return nil
	}
	location := s.location.Name
	last := old.AssignmentAt(location)
	if !s.HasOthers() && last.Set == "" {
		return nil
	}
	return []fabric.Write{directory.ListingPatch(l.Key, listing.Assignment{Set: s.name, Epoch: last.Epoch + 1, Self: self}.Patch(location))}
}

// PlaceNew moves a scope that this set has just created to the set that has room for it.
func (s *Set) PlaceNew(ctx context.Context, name registry.FabricName) {
	if !s.HasOthers() || name.Name == registry.SystemID {
		return
	}
	s.placing.Lock()
	var m *setMove
	if target := s.chooseSet(ctx, name, 0); target != s.name {
		m, _ = s.beginMove(name, target, false) // the scope works here too
	}
	s.placing.Unlock()
	if m != nil && !s.holds.isHeld(s.env.Clock.Monotonic()) {
		ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
		defer cancel()
		_ = m.wait(ctx)
	}
}

// MayAdopt reports whether this set may be the one to join a scope that it does not serve.
func (s *Set) MayAdopt(l listing.Listing) bool {
	name := registry.FabricName{Tenant: l.Tenant, Name: l.Name}
	return s == nil || s.passive(name) == nil && !s.withholds(name) && s.catalog().Listed(name).Set == s.name && s.scopes.ByID(l.ID) == nil
}

// Reconcile does what the directory wants of this set for one scope, before the owner joins or leaves it. h is nil unless the set
// serves the scope. mine is false if the owner must leave the scope alone, and settled if there is nothing to repeat.
func (s *Set) Reconcile(ctx context.Context, l listing.Listing, h Scope) (mine, settled bool) {
	if s == nil || len(s.catalog().Sets) == 0 {
		return !s.IsFurther(), true
	}
	if s.dropIfSuperseded(ctx, l, h) {
		return false, false
	}
	if h == nil && (!s.MayAdopt(l) || !l.Locations[s.location.Name]) {
		return false, s.reclaim(ctx, l) == nil
	}
	if h == nil && !s.IsFurther() {
		if stays, err := s.assignJoin(ctx, l); err != nil || !stays {
			return false, false
		}
	}
	_, err := s.keepParent(l)
	if err == nil && h != nil {
		err = s.listAsServer(ctx, h)
	}
	return true, err == nil
}

// assignJoin chooses the set that joins a scope which another location has created. It runs on the first set.
func (s *Set) assignJoin(ctx context.Context, l listing.Listing) (stays bool, err error) {
	a := l.AssignmentAt(s.location.Name)
	if _, registered, err := s.registry.Fabric(l.ID); err != nil || registered || a.Set == s.name || a.Set == Lost || a.Set == Orphaned || l.Name == registry.SystemID {
		return true, err
	}
	name, join := registry.FabricName{Tenant: l.Tenant, Name: l.Name}, s.measureJoin(ctx, l)
	s.placing.Lock()
	defer s.placing.Unlock()
	if a.Self, err = s.lastIdentity(l.ID, l); err != nil {
		return false, err
	}
	if a.Set, a.Epoch = s.chooseSet(ctx, name, join.bytes), a.Epoch+1; a.Set == "" {
		s.warnOfNoRoom(name, join)
		return false, nil
	}
	if err = s.assign(ctx, l, a); err == nil {
		join.set, join.epoch = a.Set, a.Epoch
		s.joins.Store(name, join)
	}
	return a.Set == s.name, err
}
