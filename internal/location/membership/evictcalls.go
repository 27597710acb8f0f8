package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/cluster/eviction"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
)

// When a site is lost for good, an operator evicts it: the location (the target) is removed from its fabrics without its
// cooperation. In each fabric only one member, the anchor, can commit a membership change. The location that handles the
// operator's request (evictor) may not even store that fabric, so it works through two RPCs. This file has both sides of each.
//
// First, a survey asks other locations for each fabric's anchor and which targets are members. It changes nothing. From the
// replies, package eviction chooses an executor for each fabric. Second, an order tells the executor to evict the targets, and if
// necessary to take over as the anchor first.

const (
	orderTimeout       = time.Minute
	maxFabricsPerOrder = 32
)

// survey collects reports on the membership of the fabrics from the locations that know it.
func (e *Evictor) survey(ctx context.Context, fabrics []listing.Listing) eviction.Survey {
	s, request := e.service, surveyRequest{Targets: e.request.Locations, Fabric: e.fabricID, Set: e.request.Set}
	if len(fabrics) > 1 { // as for a fabric with geo-partitions; a survey covers one fabric or all
		request.Fabric = ""
	}
	allLocations := s.Directory().Everywhere()
	survey := eviction.Survey{Targets: request.Targets, Replace: e.request.Replace, Planet: allLocations, Reports: map[string]eviction.Report{}}
	own := request.buildReport(s)
	survey.Reports[s.Name] = own
	// If this location has a copy of a fabric, it knows the anchor, and asks only that. Otherwise, or if new locations will replace
	// the targets, it asks all locations that should hold the fabric.
	toSurvey := map[string]bool{}
	for _, l := range fabrics {
		if r, local := own.Replicas[l.ID]; local && !survey.Replace {
			toSurvey[r.Anchor] = true
		} else {
			maps.Copy(toSurvey, l.Locations)
		}
	}
	var calls sync.WaitGroup
	var mu sync.Mutex
	slots := make(chan struct{}, local.MaxParallelSurveys)
	for name := range toSurvey {
		if !allLocations[name] || name == s.Name || slices.Contains(survey.Targets, name) {
			continue
		}
		slots <- struct{}{}
		calls.Go(func() {
			report := e.fetchReport(ctx, name, request)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			survey.Reports[name] = report
		})
	}
	calls.Wait()
	return survey
}

func (e *Evictor) fetchReport(ctx context.Context, location string, request surveyRequest) eviction.Report {
	ctx, cancel := context.WithTimeout(ctx, local.SurveyTimeout)
	defer cancel()
	report, err := surveyCall.Send(ctx, planetMembers{e.service}, location, request)
	report.Err = err
	return report
}

// sendOrder carries out steps that have the same executor.
func (e *Evictor) sendOrder(ctx context.Context, steps []EvictionStep) error {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	order := evictionOrder{Targets: e.request.Locations, Set: e.request.Set, Replace: e.request.Replace, Fabrics: map[string]bool{}}
	for _, s := range steps {
		order.Fabrics[s.Fabric.ID] = s.TakeOver
	}
	if steps[0].Executor == e.service.Name {
		return order.execute(ctx, e.service)
	}
	_, err := orderCall.Send(ctx, planetMembers{e.service}, steps[0].Executor, order)
	return err
}

// planetMembers is a meshcall.Transport that takes the name of a location.
type planetMembers struct{ service *Service }

func (p planetMembers) Call(ctx context.Context, location, method string, body []byte) ([]byte, error) {
	// The system fabric holds the cluster's metadata. Every location is a member of it, so it serves as the address book.
	m, joined := p.service.Replicas.ByID(registry.SystemID).fabric.Status().Members.ByName(location)
	if !joined {
		return nil, notMember(location, registry.SystemID)
	}
	return p.service.Call(ctx, p.service.Network.AddressOf(m), method, body)
}

func HasCode(err error, code string) bool {
	var call *mesh.CallError
	return errors.As(err, &call) && call.Code == code
}

func (s *Service) answerSurvey(_ context.Context, _ string, r surveyRequest) (eviction.Report, error) {
	if !s.Process.HasStarted() { // fabrics that are not open yet would be reported as lost
		return eviction.Report{}, errStarting()
	}
	return r.buildReport(s), nil
}

// describe reports which targets this location sees as up, and the membership of each fabric of which it has a complete copy.
func (r *surveyRequest) describe(s *Service, served []*Replica) eviction.Report {
	report := eviction.Report{Up: s.runningTargets(r.Targets, r.Set), Replicas: map[string]eviction.Replica{}}
	for _, h := range served {
		requested := r.Fabric == "" || r.Fabric == h.reg.ID
		if !requested || !h.HoldsAll() || h.Evicted() { // skip a partial copy, and a fabric that has evicted this location
			continue
		}
		members := h.fabric.Status().Members
		replica := eviction.Replica{Anchor: AnchorOf(members), Epoch: members.Epoch(), ReadOnly: h.fabric.WritesRefused() != nil}
		for _, name := range r.Targets {
			if _, joined := members.ByName(name); joined {
				replica.Targets = append(replica.Targets, name)
			}
		}
		report.Replicas[h.reg.ID] = replica
	}
	return report
}

func filterUp(locations []string, isUp map[string]bool) []string {
	return slices.DeleteFunc(slices.Clone(locations), func(name string) bool { return !isUp[name] })
}

// evictionOrder tells a member to evict locations from some of its fabrics.
type evictionOrder struct {
	Targets []string `json:"targets"`
	// Replace means that the targets are down, and that new locations of the same names will take their place.
	Replace bool            `json:"replace,omitempty"`
	Fabrics map[string]bool `json:"fabrics"`       // by id: whether the receiver first becomes the anchor
	Set     string          `json:"set,omitempty"` // see api.Eviction
}

func (s *Service) answerOrder(ctx context.Context, from string, o evictionOrder) (none call.None, _ error) {
	if err := s.Placement().awaitListsOf(ctx, from, slices.Collect(maps.Keys(o.Fabrics))...); err != nil {
		return none, err
	}
	return none, o.execute(ctx, s)
}

func (o *evictionOrder) execute(ctx context.Context, s *Service) error {
	if s.Replicas.ByID(registry.SystemID) == nil {
		return local.NoFabric(registry.SystemID)
	}
	// A target may have returned since the survey, and a delayed order must not evict the replacement.
	if up := s.runningTargets(o.Targets, o.Set); o.Replace && len(up) > 0 {
		return fmt.Errorf("location %q is running", up[0])
	}
	scopes := map[string]registry.FabricName{} // empty without further sets
	for name, l := range s.Regions.SetCatalog().Listings {
		scopes[l.ID] = name
	}
	for id, takeOver := range o.Fabrics {
		err := s.RunOrder(ctx, sets.Order{Action: sets.ActionEvictionStep, Scope: sets.ScopeID{ID: id, Tenant: scopes[id].Tenant, Name: scopes[id].Name}, Locations: o.Targets, Force: takeOver})
		// This location may itself be a target. Once it is off the fabric's list of locations, it may have left voluntarily. The fabric is
		// then missing here, which counts as success unless the node is shutting down.
		left := HasCode(err, cluster.CodeNoFabric) && slices.Contains(o.Targets, s.Name) && s.Context.Err() == nil
		if err != nil && !left {
			return err
		}
	}
	return nil
}

func (o *evictionOrder) executeIn(ctx context.Context, s *Service, id string) error {
	// A location may spread its fabrics over several machines, but membership changes run on the leading one. Keep the fabric there.
	defer s.Machines.PinID(id)()
	h, err := s.requestedFabric(id)
	if err != nil {
		return err
	}
	return h.orGone(o.evictFrom(ctx, h)) // any failure becomes CodeNoFabric if the fabric was closed here
}

// evictFrom evicts the targets from one fabric. If the order says so and the anchor is a target, this location first takes over as the anchor.
func (o *evictionOrder) evictFrom(ctx context.Context, h *Replica) error {
	s := h.service
	if o.Fabrics[h.reg.ID] && slices.Contains(o.Targets, AnchorOf(h.fabric.Status().Members)) {
		move := cluster.MoveAnchor{Fabric: fabricView{h}, Request: cluster.AnchorRequest{Fabric: h.reg.ID, Location: s.Name}, Gone: true}
		if _, err := h.run(ctx, move.Next); err != nil {
			return fmt.Errorf("taking over as the anchor of %s: %w", h.reg.ID, err)
		}
	}
	for _, location := range o.Targets {
		err := s.EndMembership(ctx, h, location, 0)
		if HasCode(err, cluster.CodeRefused) {
			err = s.EndMembership(ctx, h, location, 0) // the first attempt may have lost to the target's own request to leave
		}
		if err != nil && !HasCode(err, cluster.CodeNoMember) {
			return err
		}
	}
	return nil
}
