package membership

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// When a location is gone for good, the operator evicts it: removes it without its cooperation from one fabric, or from the whole
// installation (the "planet"). For each fabric that it can be evicted from, two things change:
//  1. The location is taken off the fabric's desired locations in the catalogue (listing.Listing), unless it is to be replaced.
//  2. The fabric's membership coordinator (its "anchor") ends the location's membership.
//
// The catalogue is stored in the system fabric, a metadata database that all locations replicate. Each geo-partition (region) of a
// fabric is a fabric of its own, with its own members.

// evictLocation removes a location from a fabric and its regions. Evicting from the system fabric is EvictFromPlanet. If it refuses, nothing
// has changed. After a later failure the outcome is unknown (see inDoubt).
func (s *Service) evictLocation(ctx context.Context, tenant, name, location string) error {
	h, err := s.Replicas.Find(tenant, cmp.Or(name, registry.SystemID))
	if err != nil {
		return err
	}
	request := api.Eviction{Locations: []string{location}}
	if h.reg.ID == registry.SystemID {
		_, err := s.EvictFromPlanet(ctx, request)
		return err
	}
	if _, member := h.fabric.Status().Members.ByName(location); !member && !h.expectsReturnOf(location) {
		return notMember(location, h.reg.Name)
	}
	if err := s.checkRemaining(h.reg, func(other string) bool { return other != location }); err != nil {
		return err
	}
	e := Evictor{service: s, request: request, tenant: tenant, fabricID: h.reg.ID}
	if err := e.Plan(ctx); err != nil {
		return err
	}
	return e.Run(ctx)
}

// EvictFromPlanet evicts locations from all fabrics, wherever those live. With request.Replace, they stay among the desired
// locations of their fabrics, so that new locations of the same names copy those fabrics. Repeating the call continues an
// interrupted eviction.
func (s *Service) EvictFromPlanet(ctx context.Context, request api.Eviction) ([]api.EvictedFabric, error) {
	defer deadline.Suspend(ctx)() // the work grows with the planet, and each call has its own timeout
	system := s.Replicas.ByID(registry.SystemID)
	members := system.fabric.Status().Members
	for _, location := range request.Locations {
		if !everJoined(members, location) {
			return nil, notMember(location, registry.SystemID)
		}
		if location == s.Name && request.Set == "" && (request.Replace || len(request.Locations) > 1) {
			return nil, api.Fail(api.Refused, "location %q is running, and has received this request: stop it, and ask another location", location)
		}
	}
	e := s.NewEvictor(system.reg.Tenant, request)
	if request.Set != "" {
		return e.replaceSet(ctx)
	}
	if err := e.Plan(ctx); err != nil {
		return nil, err
	}
	if request.DryRun {
		return e.result(), nil
	}
	return e.result(), e.Run(ctx)
}

func notMember(location, fabric string) error {
	return api.Fail(api.LocationNotFound, "location %q is not a member of fabric %q", location, fabric)
}

func everJoined(members member.Table, location string) bool {
	return slices.ContainsFunc(members.Members(), func(m member.Member) bool { return m.Name == location })
}

// Evictor carries out one request. This location may not hold every fabric, so it asks the locations for their view of the membership,
// and plans one step per fabric. It sends each step to a member of that fabric (Step.Executor), which is the coordinator, asks the
// coordinator, or takes over that role.
type Evictor struct {
	service  *Service
	request  api.Eviction
	tenant   string         // of the caller
	fabricID string         // empty for the whole planet
	Steps    []EvictionStep // the system fabric is last

	silentSets  []string          // the remaining sets that have not answered, if a set is replaced
	localLosses map[string]string // by id, what that set loses of a fabric that survives
}

// NewEvictor returns the eviction that a user of a tenant has requested, from all fabrics.
func (s *Service) NewEvictor(tenant string, request api.Eviction) *Evictor {
	return &Evictor{service: s, request: request, tenant: tenant}
}

type EvictionStep struct {
	eviction.Step
	Fabric listing.Listing
}

// fabricsInScope returns the fabrics to examine, with the system fabric last. The id of a region sorts before that of its parent.
func (e *Evictor) fabricsInScope(listings map[string]listing.Listing) (fabrics []listing.Listing) {
	for _, id := range slices.Sorted(maps.Keys(listings)) {
		l, requested := listings[id], listings[e.fabricID]
		if e.fabricID == "" || e.fabricID == id || l.Tenant == requested.Tenant && registry.RefOf(l.Tenant, l.Name).Fabric == requested.Name {
			fabrics = append(fabrics, l)
		}
	}
	if e.fabricID == "" {
		fabrics = append(fabrics, listing.Listing{ID: registry.SystemID, Tenant: e.tenant, Name: registry.SystemID, Locations: e.service.Directory().Everywhere()})
	}
	for _, l := range fabrics {
		if e.request.Replace && (l.Everywhere || l.Name == registry.SystemID) {
			for _, location := range e.request.Locations {
				l.Locations[location] = true // the replacement gets these fabrics even if an earlier attempt has evicted the location
			}
		}
	}
	return fabrics
}

// Plan computes e.steps, and changes no fabric. The outcome for each affected fabric is Evicted, Kept for a replacement, Lost
// because no other location has a complete copy, or Blocked by an obstacle such as an unreachable coordinator. If plan refuses
// the eviction, the error names every obstacle, and every fabric that would be lost.
func (e *Evictor) Plan(ctx context.Context) error {
	listings, err := e.service.Directory().Listings()
	if err != nil {
		return err
	}
	fabrics := e.fabricsInScope(listings)
	survey := e.survey(ctx, fabrics)
	reasons := survey.Objections() // against a replacement, for example that the old location still runs
	refused := len(reasons) > 0
	outcomes := map[string]int{}
	for _, l := range fabrics {
		step := survey.Plan(l.ID, l.Locations)
		if step.Outcome == "" { // the fabric is not affected
			continue
		}
		e.Steps = append(e.Steps, EvictionStep{step, l})
		outcomes[step.Outcome]++
		// A blocked fabric stops the eviction only if a replacement would have to join it, it is a region, or this location holds it.
		refused = refused || step.Outcome == eviction.Blocked && (e.request.Replace || l.IsRegion() || e.service.Replicas.ByID(l.ID) != nil || e.service.Machines.IsInOtherSet(l))
	}
	nothingToEvict := outcomes[eviction.Evicted]+outcomes[eviction.Kept] == 0
	wholeInstallation := e.fabricID == ""
	anyBlocked, anyLost := outcomes[eviction.Blocked] > 0, outcomes[eviction.Lost] > 0
	switch {
	case refused, nothingToEvict && anyBlocked, anyLost && !wholeInstallation:
		return api.Fail(api.Refused, "%s", strings.Join(append(reasons, e.warnings(e.Steps)...), "; "))
	case nothingToEvict && wholeInstallation:
		return notMember(e.request.Locations[0], registry.SystemID)
	}
	return nil
}

// warnings describes the steps that are blocked or lose a fabric.
func (e *Evictor) warnings(steps []EvictionStep) (texts []string) {
	var losses []string
	titles := map[eviction.Obstacle][]string{}
	for _, s := range steps {
		switch s.Outcome {
		case eviction.Blocked:
			titles[s.Obstacle] = append(titles[s.Obstacle], e.describeFabric(s.Fabric))
		case eviction.Lost:
			at := slices.DeleteFunc(slices.Clone(e.request.Locations), func(name string) bool { return !s.Fabric.Locations[name] })
			loss := fmt.Sprintf("%s lives only at %s, and is lost with its data folder", e.describeFabric(s.Fabric), strings.Join(at, " and "))
			if len(e.silentSets) > 0 {
				loss += fmt.Sprintf(", unless a set that does not answer (%s) has a copy", strings.Join(e.silentSets, ", "))
			}
			if e.request.Replace {
				loss += " (if a continuous backup has it, give the replacement another backup.to, or its retention will delete that only copy)"
			}
			losses = append(losses, loss)
		}
	}
	for obstacle, fabrics := range titles {
		texts = append(texts, obstacle.Describe(fabrics...))
	}
	slices.Sort(texts)
	if slices.ContainsFunc(steps, func(s EvictionStep) bool { return s.Outcome == eviction.Blocked && s.Fabric.IsRegion() }) {
		texts = append(texts, "take the location out of a region first with `selvedge region update NAME --locations OTHERS`, and add --force if it is gone for good")
	}
	return append(texts, losses...)
}

func (e *Evictor) result() []api.EvictedFabric {
	out := make([]api.EvictedFabric, len(e.Steps))
	for i, s := range e.Steps {
		out[i] = api.EvictedFabric{Tenant: s.Fabric.Tenant, Fabric: s.Fabric.Name, Outcome: s.Outcome, Warning: cmp.Or(strings.Join(e.warnings(e.Steps[i:i+1]), "; "), e.localLosses[s.Fabric.ID])}
		if s.TakeOver {
			out[i].NewAnchor = s.Executor
		}
	}
	return out
}

// Run carries out the steps. The system fabric is last, so that a replacement cannot join before its fabrics can admit it.
func (e *Evictor) Run(ctx context.Context) error {
	if err := e.delist(ctx); err != nil {
		return err
	}
	byExecutor := map[string][]EvictionStep{}
	var batches, last [][]EvictionStep
	for _, s := range e.Steps {
		switch {
		case s.Executor == "": // there is no membership that can be ended
		case s.Fabric.ID == cmp.Or(e.fabricID, registry.SystemID): // last, because a retry needs the location to be a member of this fabric
			last = append(last, []EvictionStep{s})
		default:
			byExecutor[s.Executor] = append(byExecutor[s.Executor], s)
		}
	}
	for _, steps := range byExecutor {
		batches = slices.AppendSeq(batches, slices.Chunk(steps, maxFabricsPerOrder))
	}
	batches = append(batches, last...)
	for i, batch := range batches {
		e.service.Log.Info("evicting", "locations", e.request.Locations, "at", batch[0].Executor, "fabrics", len(batch), "batch", i+1, "batches", len(batches))
		if err := e.sendOrder(ctx, batch); err != nil {
			return e.inDoubt(batch[0].Fabric, err)
		}
	}
	for _, f := range e.result() {
		if f.Warning != "" {
			e.service.Log.Warn(f.Warning)
			e.service.Note(local.Warn, "evict", f.Tenant, "%s", f.Warning)
		}
	}
	return nil
}

// delist removes the locations from each fabric's list of desired locations. This precedes the end of their membership, because a
// running location that is still listed would join again.
func (e *Evictor) delist(ctx context.Context) error {
	changed := false
	for _, s := range e.Steps {
		for _, location := range e.request.Locations {
			if s.Outcome != eviction.Evicted || !s.Fabric.Locations[location] {
				continue
			}
			if err := e.service.Placement().Delist(ctx, s.Fabric, location); err != nil && changed {
				return e.inDoubt(s.Fabric, err)
			} else if err != nil {
				return err
			}
			changed = changed || s.Fabric.Name != registry.SystemID
		}
	}
	return nil
}

// inDoubt reports a failure after which the eviction can still take effect: the catalogue has changed, or a member's reply was lost.
func (e *Evictor) inDoubt(l listing.Listing, cause error) error {
	err := api.Fail(api.DeadlineExceeded, "the eviction of %s has begun and may take effect, but is not confirmed for %s: %v",
		strings.Join(e.request.Locations, " and "), e.describeFabric(l), cause)
	err.InDoubt = true
	return err.WithHelp("Repeat the request until it succeeds, or answers that the location is not a member.")
}

func (e *Evictor) describeFabric(l listing.Listing) string {
	title := fmt.Sprintf("fabric %q", l.Name)
	if ref := registry.RefOf(l.Tenant, l.Name); ref.Region != "" {
		title = fmt.Sprintf("region %q of fabric %q", ref.Region, ref.Fabric)
	}
	if l.Tenant == e.tenant {
		return title
	}
	return fmt.Sprintf("%s of tenant %q", title, l.Tenant)
}
