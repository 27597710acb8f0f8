package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/erasure"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/node/machine"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

func newErasureService(n *Node) *erasure.Service {
	s := &erasure.Service{Location: n.local, Regions: erasureRegions{n.regions}, Leaders: erasureLeaders{n}, Readers: erasureReaders{n},
		Sets: erasureSets{n}, SetNotes: erasureSets{n}, Results: &n.purges, SeveralMachines: n.shared.owned != nil || n.shared.follower != nil,
		OwnLevel: n.cfg.Machine.featureLevel(), Level: func() uint32 { return n.level }, Serving: n.serving, Making: &n.making, Reconcile: n.nudge}
	s.Register()
	erasureLeaders{n}.register(s)
	api.CheckErasureCall.Handle(n.regions, func(ctx context.Context, in call.Inbound, name string) (call.None, error) {
		return call.None{}, s.CheckVersions(ctx, in, name)
	})
	return s
}

// CheckFilters implements api.FilterChecker.
func (d *regionDirectory) CheckFilters(tenant, name string) {
	if h, err := d.node.find(tenant, name); err == nil { // otherwise its next start checks
		h.startFilterCheck()
	}
}

func (h *hosted) startFilterCheck() {
	if h.node.shared.isolatedTenant == "" {
		h.node.erasure.StartFilterCheck(h.lasts, h.asCopy(), &h.filterCheck)
	}
}

// PurgeFiles implements machine.Host.
func (h *machineHost) PurgeFiles(db *pebble.DB, r machine.PurgeRequest) error {
	h.salvageMu.Lock()
	defer h.salvageMu.Unlock()
	return salvage.CleanFiles(db.Files(), h.cfg.Data, r)
}

// RecordRemoval implements machine.Location.
func (l leaderNode) RecordRemoval(id string) error {
	return l.registry.Put([]byte(registry.RemovedMachinePrefix+id), struct{}{})
}

// erasureRegions implements erasure.Regions.
type erasureRegions struct{ *regionDirectory }

func (r erasureRegions) Catalog() erasure.Catalog { return r.catalog() }

func (r erasureRegions) Seen() clock.Vector { return r.system.Load().fabric.Seen() }

// Region implements erasure.Catalog.
func (c *regionCatalog) Region(ref call.Ref) (erasure.Listed, bool) {
	r := c.regions[ref]
	if r == nil {
		return erasure.Listed{}, false
	}
	return erasure.Listed{ID: r.ID, Locations: r.Locations, Founders: r.founders, HasMembers: len(r.nearest) > 0}, true
}

// Dropped implements erasure.Catalog.
func (c *regionCatalog) Dropped(tenant, parent string) []string {
	return c.dropped[registry.FabricName{Tenant: tenant, Name: parent}]
}

// Err implements erasure.Catalog.
func (c *regionCatalog) Err(tenant string) error { return c.clientError(tenant) }

// These calls run on the leader of a location.
var (
	// At the location that builds the receipt of an erasure.
	surveyDropsCall = leaderCall[subject.Unconfirmed]("admin.survey-drops", call.ThisLocation, region.HashData)
	// A location of the parent declines unless it has purged the dropped regions.
	confirmDropsCall = leaderCall[subject.Unconfirmed]("admin.confirm-drops", call.AnyLocation, region.HashData)
	// At a former member of a dropped region.
	keptErasuresCall = leaderCall[erasure.KeptErasures]("admin.kept-erasures", call.AnyLocation, region.HashData)

	droppedErasuresCall = call.Call[struct{}, []erasure.DroppedList]{Method: api.MethodDroppedErasures, From: call.ThisLocation, To: call.Location | call.Parent,
		Shows: region.HashData}
)

// erasureLeaders implements erasure.Leaders.
type erasureLeaders struct{ node *Node }

func (l erasureLeaders) register(s *erasure.Service) {
	surveyDropsCall.Handle(l.node.regions, func(ctx context.Context, in call.Inbound, c regionChange) (subject.Unconfirmed, error) {
		return s.SurveyDrops(ctx, in.Ref, c.Erasure)
	})
	confirmDropsCall.Handle(l.node.regions, func(ctx context.Context, in call.Inbound, c regionChange) (subject.Unconfirmed, error) {
		return s.ConfirmDrops(ctx, in.Ref, c.Erasure)
	})
	keptErasuresCall.Handle(l.node.regions, func(ctx context.Context, in call.Inbound, c regionChange) (erasure.KeptErasures, error) {
		return s.ListKept(ctx, in.Ref, c.FromHash)
	})
	droppedErasuresCall.Handle(l.node.regions, func(ctx context.Context, in call.Inbound, _ struct{}) ([]erasure.DroppedList, error) {
		return s.ListDropped(ctx, in.Ref)
	})
}

func (l erasureLeaders) SurveyDrops(ctx context.Context, ref call.Ref, e subject.DroppedErasure) (subject.Unconfirmed, error) {
	return surveyDropsCall.SendAt(ctx, l.node.regions, l.node.cfg.Location.Name, ref, regionChange{Erasure: e})
}

func (l erasureLeaders) ConfirmDrops(ctx context.Context, location string, ref call.Ref, e subject.DroppedErasure) (subject.Unconfirmed, error) {
	return confirmDropsCall.Over(regionChange{Erasure: e}, l.node.regions.toFirstOf(ctx, ref, location))
}

func (l erasureLeaders) ListKept(ctx context.Context, location string, ref call.Ref, fromHash string) (erasure.KeptErasures, error) {
	return keptErasuresCall.Over(regionChange{FromHash: fromHash}, l.node.regions.toFirstOf(ctx, ref, location))
}

func (l erasureLeaders) IsUp(location string) bool { return regionCall{node: l.node}.IsUp(location) }

func (c regionChange) inheritErasures(ctx context.Context) (subject.ErasedNames, error) {
	if !c.KeepErasures {
		return nil, nil
	}
	return c.node.erasure.Inherit(ctx, c.ref)
}

// erasureReaders implements erasure.Readers.
type erasureReaders struct{ node *Node }

func (erasureReaders) FilterHolders(parent *fabric.View, regionName string) ([]string, error) {
	return api.FilterHolders(parent, regionName)
}

func (erasureReaders) LiveReaders(v *fabric.View) ([]string, error) { return api.LiveReaders(v) }

func (r erasureReaders) FilterSubjects(ctx context.Context, parent call.Ref, regions []string) (map[string][]string, error) {
	return api.FilterSubjectsCall.SendAt(ctx, r.node.regions, r.node.cfg.Location.Name, parent, regions)
}

func (r erasureReaders) EraseFilters(ctx context.Context, ref call.Ref, filters erasure.Filters) error {
	_, err := api.EraseFiltersCall.SendAt(ctx, r.node.regions, r.node.cfg.Location.Name, ref, api.FilterErasure(filters))
	return err
}

func (r erasureReaders) StopCircuits(ctx context.Context, ref call.Ref) error {
	_, err := api.StopCircuitsCall.SendAt(ctx, r.node.regions, r.node.cfg.Location.Name, ref, call.None{})
	return err
}

// erasureSets implements erasure.Sets and erasure.SetNotes.
type erasureSets struct{ node *Node }

func (s erasureSets) Purge(ctx context.Context, of local.Copy, what erasure.CopyPurge, further ...pebble.Range) error {
	return s.node.setPurger().Purge(ctx, of, what, further...)
}

func (s erasureSets) AwaitParent(ctx context.Context, of local.Copy) error {
	return awaitParent(ctx, of.(openCopy).hosted)
}

func (s erasureSets) RemovedMachines(ctx context.Context) ([]string, error) {
	return s.node.setPurger().RemovedMachines(ctx)
}

func (s erasureSets) SilentAt(ctx context.Context, ref call.Ref, locations []string) string {
	return s.node.setPurger().SilentAt(ctx, ref, locations)
}

func (s erasureSets) Silent() string  { return s.node.setPurger().Silent() }
func (s erasureSets) AreListed() bool { return len(s.node.regions.setCatalog().Sets) > 0 }
func (s erasureSets) HasOthers() bool { return s.node.sets.HasOthers() }
func (s erasureSets) Holds(name registry.FabricName) bool {
	return s.node.regions.setCatalog().Holds(name)
}
func (s erasureSets) Changed()      { s.node.sets.NotesChanged() }
func (s erasureSets) Expire() error { return s.node.sets.ExpireNotes() }

func (s erasureSets) Remains(ctx context.Context, r erasure.DroppedRequest) ([]erasure.DroppedRemains, error) {
	return s.node.setPurger().Remains(ctx, r)
}

func (s erasureSets) Kept(ctx context.Context, r erasure.DroppedRequest) ([]erasure.KeptErasures, error) {
	return s.node.setPurger().Kept(ctx, r)
}

func (s erasureSets) PurgeSalvage(ctx context.Context, r erasure.SalvagePurge) error {
	return s.node.setPurger().PurgeSalvage(ctx, r)
}
