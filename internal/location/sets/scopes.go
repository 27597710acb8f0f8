package sets

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// A set lists, drops and creates scopes by the directory, because their copies may be in other sets.

const (
	callDropped = "members.dropped" // droppedScopes
	callTraces  = "members.traces"  // the id of a scope; scopeTraces
)

// ScopeOfListing names a listed scope.
func ScopeOfListing(l listing.Listing) ScopeID { return ScopeID{l.ID, l.Tenant, l.Name} }

// isDropped reports whether an open scope is left over from one that the directory no longer has.
func (c *Catalog) isDropped(h Scope) bool {
	if len(c.Sets) == 0 || h.Named().ID == registry.SystemID || h.IsCreating() {
		return false
	}
	l := c.Listings[h.Named().FabricName()]
	return l.ID != h.Named().ID || h.Fabric().Here() && !directory.FoundedBy(l.LiveFounders(), h.Fabric())
}

// IsObsolete reports whether a scope that this set has not handed over was dropped, or was given to another set.
func (s *Set) IsObsolete(h Scope) bool {
	if s == nil || h.IsCreating() {
		return false
	}
	catalog := s.catalog()
	return catalog.isDropped(h) || s.copies.Copy(h.Named().Number).Status().IsSuperseded(catalog.Listed(h.Named().FabricName()))
}

type droppedScopes struct {
	Tenant string
	Names  []string
}

// AnnounceDrop gives the other sets a moment to delete dropped scopes. One that misses the call follows the directory later.
func (s *Set) AnnounceDrop(ctx context.Context, dropped []listing.Listing) {
	if !s.HasOthers() || len(dropped) == 0 {
		return
	}
	request := droppedScopes{Tenant: dropped[0].Tenant}
	for _, l := range dropped {
		request.Names = append(request.Names, l.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	callEach[any](ctx, s, s.otherNames(), callDropped, request)
	s.awaitDeleted(ctx, request)
}

// DropListener takes the calls of AnnounceDrop.
type DropListener struct {
	*Set
	Caches Caches
}

// Caches is what the owner has in memory of scopes and tenants.
type Caches interface {
	ForgetScopes(tenant string, names []string)
	ForgetTenant(tenant string)
}

// HandleCalls implements Handler.
func (s DropListener) HandleCalls(conn *rpc.Conn) { Handle(conn, callDropped, s.serveDropped) }

func (s DropListener) serveDropped(ctx context.Context, r droppedScopes) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	s.Caches.ForgetScopes(r.Tenant, r.Names)
	if s.awaitDeleted(ctx, r); slices.Contains(r.Names, registry.SystemID) { // only the removal of a tenant drops that
		s.Caches.ForgetTenant(r.Tenant)
	}
	return nil, nil
}

func (s *Set) awaitDeleted(ctx context.Context, r droppedScopes) {
	remains := func(name string) bool {
		if p := s.passive(registry.FabricName{Tenant: r.Tenant, Name: name}); p != nil && p.copy.Status().Serving && p.wasDropped(s.catalog()) {
			return true // it may be opening
		}
		h := s.scopes.ByName(registry.FabricName{Tenant: r.Tenant, Name: name})
		return h != nil && s.catalog().isDropped(h)
	}
	for slices.ContainsFunc(r.Names, remains) && env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval) == nil {
	}
}

// scopeTraces is what the store of one set knows of a scope.
type scopeTraces struct {
	Last  clock.Origin // the latest replica id that the set has had or proposed
	Holds bool         // it is the Member, or has transactions to commit again

	Member   bool // it serves or rejoins the scope
	Complete bool // it has a passive copy with all pages
	Follows  bool // its passive copy can still change, and has no Rank yet
	Rank     copyRank
}

func (s *Set) traces(_ context.Context, id string) (t scopeTraces, err error) {
	reg, registered, regErr := s.registry.Fabric(id)
	if t = s.passiveTraces(reg); reg.Passive { // it may have begun to serve since the first read
		reg, registered, regErr = s.registry.Fabric(id)
	}
	unsent, _, unsentErr := registry.FirstUnsent(s.db, id)
	t.Last, _, err = s.registry.Last(id)
	if registered = registered && !s.IsPassive(reg); registered {
		t.Last = s.members.IdentityIn(reg)
	}
	t.Member = registered && (reg.Self != 0 || reg.Joining)
	t.Holds = t.Member || unsent != nil
	return t, cmp.Or(regErr, unsentErr, err)
}

// LastIdentityOfDropped corrects the result of lastIdentity for a creation, in which no anchor would notice that an id is used again.
func (s *Set) LastIdentityOfDropped(old listing.Listing, last clock.Origin) (clock.Origin, error) {
	set := cmp.Or(old.AssignmentAt(s.location.Name).Set, registry.FirstSet)
	if set == s.name {
		return last, nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, PlaceTimeout)
	defer cancel()
	t, err := Call[scopeTraces](ctx, s, set, callTraces, old.Key)
	if err != nil && set != registry.FirstSet { // it may have joined, and not told the directory
		t.Last, err = listing.Identity(s.systemSelf(), last), nil
	}
	return laterIdentity(s.systemSelf(), last, t.Last), err
}

// YieldToHolder assigns a scope to the set that still has it, if there is one. The directory loses the assignments that a location
// has not replicated before its eviction. After its return, the join therefore also waits for sets that do not answer.
func (s *Set) YieldToHolder(ctx context.Context, l listing.Listing) (yielded bool, err error) {
	if s == nil {
		return false, nil
	}
	sets, orphaned := s.otherNames(), IsOrphaned(l, s.location.Name)
	if len(sets) == 0 && !orphaned {
		return false, nil
	}
	if own, err := s.traces(ctx, l.ID); err != nil || own.Member || own.Holds && !orphaned {
		return false, err
	}
	asking, cancel := context.WithTimeout(ctx, PlaceTimeout)
	defer cancel()
	traces, errs := callEach[scopeTraces](asking, s, sets, callTraces, l.ID)
	if orphaned {
		if err := cmp.Or(errs...); err != nil {
			return true, err
		}
		return true, s.placeOrphan(ctx, l, traces)
	}
	if isLost(l, s.location.Name) { // the set with the best copy lists itself
		return cmp.Or(errs...) != nil || slices.ContainsFunc(traces, scopeTraces.hasCopy), nil
	}
	i := slices.IndexFunc(traces, func(t scopeTraces) bool { return t.Holds })
	if i < 0 {
		return false, s.checkReturned(sets, errs)
	}
	a := l.AssignmentAt(s.location.Name)
	a.Set, a.Epoch = sets[i], a.Epoch+1
	return true, s.assign(ctx, l, a)
}

// checkReturned fails if a set has neither answered, nor run since the location has joined the planet again.
func (s *Set) checkReturned(sets []string, errs []error) error {
	catalog, rejoined := s.catalog(), s.rejoinedAs()
	for i, set := range sets {
		if errs[i] != nil && rejoined != "" && catalog.Sets[set].Rejoined != rejoined {
			return fmt.Errorf("set %s may have its unreplicated writes: start it, or if it is lost for good, run `selvedge location replace %s --set %[1]s`", set, catalog.Location)
		}
	}
	return nil
}

// rejoinedAs returns the location's replica id in the system fabric if it has had an earlier one, and otherwise "".
func (s *Set) rejoinedAs() string {
	system := s.scopes.ByID(registry.SystemID)
	if system == nil {
		return ""
	}
	_, members := system.Fabric().Known()
	self, _ := members.ByName(s.location.Name)
	if !slices.ContainsFunc(members.Members(), func(m member.Member) bool { return m.Name == self.Name && m.Origin != self.Origin }) {
		return ""
	}
	return fmt.Sprintf("%x", uint32(self.Origin))
}

// reclaim restores such an assignment for a scope that this set has yet to join again. The source of the move waits for it.
func (s *Set) reclaim(ctx context.Context, l listing.Listing) error {
	reg, registered, err := s.registry.Fabric(l.ID)
	if !registered || reg.Self != 0 || s.IsPassive(reg) {
		return err
	}
	a, epoch := l.AssignmentAt(s.location.Name), s.copies.Copy(reg.Number).Status().Epoch
	if a.Set == Orphaned && reg.Joining { // the other sets wait for it
		epoch = max(epoch, a.Epoch+2)
	}
	if epoch <= a.Epoch {
		return s.abandonJoin(ctx, l)
	}
	a.Set, a.Epoch = s.name, epoch
	return s.assign(ctx, l, a)
}

// MayJoin is false for a further set with an outdated directory. It may have been replaced, and would evict its successor.
func (s *Set) MayJoin() bool {
	return !s.IsFurther() || s.system.Load().caughtUp.Load()
}

// EndRedoLog precedes the emptying of a scope for a new incarnation, so that other sets copy it again.
func (s *Set) EndRedoLog(number uint32) error {
	if s == nil {
		return nil
	}
	c := s.copies.Copy(number)
	for _, reader := range c.Status().Readers {
		if err := c.RemoveReader(reader); err != nil {
			return err
		}
	}
	return nil
}

// LastIdentity returns the replica id that a location has last had in a scope, in any of its sets, or zero. system is its id in the
// system fabric.
func LastIdentity(r registry.Registry, system clock.Origin, id string, a listing.Assignment) (clock.Origin, error) {
	last, _, err := r.Last(id)
	return laterIdentity(system, last, a.Self), err
}

func (s *Set) lastIdentity(id string, l listing.Listing) (clock.Origin, error) {
	return LastIdentity(s.registry, s.systemSelf(), id, l.AssignmentAt(s.location.Name))
}

func (s *Set) systemSelf() clock.Origin { return s.directory.System().Status().Self }

// laterIdentity returns the replica id from which the next one must derive. Those of an earlier membership of the planet do not count.
func laterIdentity(system, a, b clock.Origin) clock.Origin {
	if next := listing.Identity(system, a); b == 0 || next-1 > listing.Identity(system, b)-1 { // zero, for none left, wraps to the greatest
		return a
	}
	return b
}
