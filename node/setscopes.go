package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// A set lists, drops and creates scopes by the directory, because their copies may be in other sets.

const (
	callDropped = "members.dropped" // droppedScopes
	callTraces  = "members.traces"  // the id of a scope; scopeTraces
)

func scopeOfListing(l listing.Listing) scopeID { return scopeID{l.ID, l.Tenant, l.Name} }

// isInOtherSet reports whether a listed scope belongs at this location, and another set serves it.
func (n *Node) isInOtherSet(l listing.Listing) bool {
	return l.Locations[n.cfg.Location.Name] && n.routes.OtherSet(scopeOfListing(l).route()) != ""
}

// addFabricsOfOtherSets completes a list of this set's fabrics.
func (n *Node) addFabricsOfOtherSets(list []api.FabricInfo, tenant string) []api.FabricInfo {
	catalog, has := n.regions.setCatalog(), map[string]bool{}
	if len(catalog.sets) == 0 {
		return list
	}
	for _, f := range list {
		has[f.Name] = true
	}
	if system := n.fabricByID(registry.SystemID); system.reg.Tenant == tenant && !has[registry.SystemID] {
		list = append(list, system.info(n.systemListing(tenant)))
	}
	for name, l := range catalog.listings {
		if l.Tenant != tenant || l.IsRegion() || has[l.Name] || !l.Locations[catalog.location] {
			continue
		}
		if !n.isInOtherSet(l) && n.named(name) == nil { // it may have moved here since the list was made
			continue
		}
		list = append(list, api.FabricInfo{Tenant: tenant, Name: l.Name, Metadata: l.Metadata, Everywhere: l.Everywhere || l.Name == registry.SystemID,
			Locations: slices.Sorted(maps.Keys(l.Locations)), Regions: n.regions.fabricNames(name)})
	}
	return list
}

// isDropped reports whether an open scope is left over from one that the directory no longer has.
func (c *setCatalog) isDropped(h *hosted) bool {
	if len(c.sets) == 0 || h.reg.ID == registry.SystemID || h.founding.creating.Load() {
		return false
	}
	l := c.listings[h.reg.FabricName()]
	return l.ID != h.reg.ID || h.fabric.Here() && !directory.FoundedBy(l.LiveFounders(), h.fabric)
}

// isObsolete reports whether a scope that this set has not handed over was dropped, or was given to another set.
func (s *replicaSet) isObsolete(h *hosted) bool {
	if s == nil || h.founding.creating.Load() {
		return false
	}
	catalog := s.node.regions.setCatalog()
	return catalog.isDropped(h) || s.copies.Copy(h.reg.Number).Status().IsSuperseded(catalog.listed(h.reg.FabricName()))
}

type droppedScopes struct {
	Tenant string
	Names  []string
}

// announceDrop gives the other sets a moment to delete dropped scopes. One that misses the call follows the directory later.
func (s *replicaSet) announceDrop(ctx context.Context, dropped []listing.Listing) {
	if !s.hasOthers() || len(dropped) == 0 {
		return
	}
	request := droppedScopes{Tenant: dropped[0].Tenant}
	for _, l := range dropped {
		request.Names = append(request.Names, l.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	callSets[any](ctx, s, s.otherNames(), callDropped, request)
	s.awaitDeleted(ctx, request)
}

func (s *replicaSet) serveDropped(ctx context.Context, r droppedScopes) (any, error) {
	n := s.node
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	api.Regions{Service: n.web.service, Call: &api.Call{Tenant: r.Tenant}}.Forget(r.Names...)
	if s.awaitDeleted(ctx, r); slices.Contains(r.Names, registry.SystemID) { // only the removal of a tenant drops that
		n.web.service.ForgetTenant(r.Tenant, nil)
		n.usage.forget(n, r.Tenant)
	}
	return nil, nil
}

func (s *replicaSet) awaitDeleted(ctx context.Context, r droppedScopes) {
	n := s.node
	remains := func(name string) bool {
		if p := s.passive(registry.FabricName{Tenant: r.Tenant, Name: name}); p != nil && p.copy.Status().Serving && p.wasDropped(n.regions.setCatalog()) {
			return true // it may be opening
		}
		h := n.named(registry.FabricName{Tenant: r.Tenant, Name: name})
		return h != nil && n.regions.setCatalog().isDropped(h)
	}
	for slices.ContainsFunc(r.Names, remains) && env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) == nil {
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

func (s *replicaSet) traces(_ context.Context, id string) (t scopeTraces, err error) {
	n := s.node
	reg, registered, regErr := n.registry.Fabric(id)
	if t = s.passiveTraces(reg); reg.Passive { // it may have begun to serve since the first read
		reg, registered, regErr = n.registry.Fabric(id)
	}
	unsent, _, unsentErr := registry.FirstUnsent(n.db, id)
	t.Last, _, err = n.registry.Last(id)
	if registered = registered && !s.isPassive(reg); registered {
		t.Last = n.identityIn(reg)
	}
	t.Member = registered && (reg.Self != 0 || reg.Joining)
	t.Holds = t.Member || unsent != nil
	return t, cmp.Or(regErr, unsentErr, err)
}

// laterIdentity returns the replica id from which the next one must derive. Those of an earlier membership of the planet do not count.
func (n *Node) laterIdentity(a, b clock.Origin) clock.Origin {
	system := n.fabricByID(registry.SystemID).fabric.Status().Self
	if next := listing.Identity(system, a); b == 0 || next-1 > listing.Identity(system, b)-1 { // zero, for none left, wraps to the greatest
		return a
	}
	return b
}

// lastIdentityOfDropped is lastIdentity for a creation, in which no anchor would notice that an id is used again.
func (n *Node) lastIdentityOfDropped(old listing.Listing) (clock.Origin, error) {
	s := n.sets
	last, err := n.lastIdentity(old.Key, old)
	if err != nil || s == nil {
		return last, err
	}
	set := cmp.Or(old.AssignmentAt(n.cfg.Location.Name).Set, registry.FirstSet)
	if set == s.name {
		return last, nil
	}
	ctx, cancel := context.WithTimeout(n.ctx, placeTimeout)
	defer cancel()
	t, err := callSet[scopeTraces](ctx, s, set, callTraces, old.Key)
	if err != nil && set != registry.FirstSet { // it may have joined, and not told the directory
		t.Last, err = listing.Identity(n.fabricByID(registry.SystemID).fabric.Status().Self, last), nil
	}
	return n.laterIdentity(last, t.Last), err
}

// yieldToHolder assigns a scope to the set that still has it, if there is one. The directory loses the assignments that a location
// has not replicated before its eviction. After its return, the join therefore also waits for sets that do not answer.
func (s *replicaSet) yieldToHolder(ctx context.Context, l listing.Listing) (yielded bool, err error) {
	if s == nil {
		return false, nil
	}
	sets, orphaned := s.otherNames(), isOrphaned(l, s.node.cfg.Location.Name)
	if len(sets) == 0 && !orphaned {
		return false, nil
	}
	if own, err := s.traces(ctx, l.ID); err != nil || own.Member || own.Holds && !orphaned {
		return false, err
	}
	asking, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	traces, errs := callSets[scopeTraces](asking, s, sets, callTraces, l.ID)
	if orphaned {
		if err := cmp.Or(errs...); err != nil {
			return true, err
		}
		return true, s.placeOrphan(ctx, l, traces)
	}
	if isLost(l, s.node.cfg.Location.Name) { // the set with the best copy lists itself
		return cmp.Or(errs...) != nil || slices.ContainsFunc(traces, scopeTraces.hasCopy), nil
	}
	i := slices.IndexFunc(traces, func(t scopeTraces) bool { return t.Holds })
	if i < 0 {
		return false, s.checkReturned(sets, errs)
	}
	a := l.AssignmentAt(s.node.cfg.Location.Name)
	a.Set, a.Epoch = sets[i], a.Epoch+1
	return true, s.assign(ctx, l, a)
}

// checkReturned fails if a set has neither answered, nor run since the location has joined the planet again.
func (s *replicaSet) checkReturned(sets []string, errs []error) error {
	catalog, rejoined := s.node.regions.setCatalog(), s.rejoinedAs()
	for i, set := range sets {
		if errs[i] != nil && rejoined != "" && catalog.sets[set].Rejoined != rejoined {
			return fmt.Errorf("set %s may have its unreplicated writes: start it, or if it is lost for good, run `selvedge location replace %s --set %[1]s`", set, catalog.location)
		}
	}
	return nil
}

// rejoinedAs returns the location's replica id in the system fabric if it has had an earlier one, and otherwise "".
func (s *replicaSet) rejoinedAs() string {
	n := s.node
	system := n.fabricByID(registry.SystemID)
	if system == nil {
		return ""
	}
	_, members := system.fabric.Known()
	self, _ := members.ByName(n.cfg.Location.Name)
	if !slices.ContainsFunc(members.Members(), func(m member.Member) bool { return m.Name == self.Name && m.Origin != self.Origin }) {
		return ""
	}
	return fmt.Sprintf("%x", uint32(self.Origin))
}

// reclaim restores such an assignment for a scope that this set has yet to join again. The source of the move waits for it.
func (s *replicaSet) reclaim(ctx context.Context, l listing.Listing) error {
	reg, registered, err := s.node.registry.Fabric(l.ID)
	if !registered || reg.Self != 0 || s.isPassive(reg) {
		return err
	}
	a, epoch := l.AssignmentAt(s.node.cfg.Location.Name), s.copies.Copy(reg.Number).Status().Epoch
	if a.Set == orphanedSet && reg.Joining { // the other sets wait for it
		epoch = max(epoch, a.Epoch+2)
	}
	if epoch <= a.Epoch {
		return s.abandonJoin(ctx, l)
	}
	a.Set, a.Epoch = s.name, epoch
	return s.assign(ctx, l, a)
}

// mayJoin is false for a further set with an outdated directory. It may have been replaced, and would evict its successor.
func (s *replicaSet) mayJoin() bool {
	return !s.isFurther() || s.node.fabricByID(registry.SystemID).remote.passive.caughtUp.Load()
}

// endRedoLog precedes the emptying of a scope for a new incarnation, so that other sets copy it again.
func (s *replicaSet) endRedoLog(number uint32) error {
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
