package erasure

import (
	"context"
	"sync"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/subject"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/store/kv/pebble"
)

// Service connects one machine of a location to package subject. The rows of a data subject are stored in a region, such as eu. A
// move involves two regions, which may have no location in common, so they call each other.
type Service struct {
	*local.Location
	Files    *Files // set when the store is open
	Regions  Regions
	Leaders  Leaders
	Readers  Readers
	Sets     Sets
	SetNotes SetNotes
	Results  Results

	SeveralMachines bool
	OwnLevel        uint32          // the feature level of this program
	Level           func() uint32   // the one that all machines of the location have
	Serving         <-chan struct{} // closed when the start is complete
	Making          sync.Locker     // held while a fabric is created or dropped here
	Reconcile       func()          // has the location follow the directory now

	purging sync.Map       // the running purges of dropped regions, and those of filters that are done
	holdups sync.Map       // holdupKey to what the purge of a subject waits for
	pauses  subject.Pauses // of moves, for readers
}

// Regions finds and calls the regions of all fabrics.
type Regions interface {
	call.Registry
	call.Transport
	Catalog() Catalog
	// Seen returns the state of the system fabric here.
	Seen() clock.Vector
	// AwaitCreations returns when the catalog has a state of the system fabric.
	AwaitCreations(context.Context, clock.Vector) error
}

// Catalog is one state of the regions in the directory.
type Catalog interface {
	Region(call.Ref) (_ Listed, exists bool)
	// Dropped returns the names of the dropped regions of a parent, which may be in use again.
	Dropped(tenant, parent string) []string
	// Err is the error for a client if regions of a tenant may be missing.
	Err(tenant string) error
}

// Listed is a region that exists.
type Listed struct {
	ID         string
	Locations  map[string]bool
	Founders   []clock.Origin // without those whose creation was dropped
	HasMembers bool           // some of its locations are in the planet
}

// Leaders runs methods of Service on the leading machine of a location, for a region that may have been dropped.
type Leaders interface {
	// SurveyDrops runs at this location.
	SurveyDrops(context.Context, call.Ref, subject.DroppedErasure) (subject.Unconfirmed, error)
	ConfirmDrops(ctx context.Context, location string, ref call.Ref, e subject.DroppedErasure) (subject.Unconfirmed, error)
	// ListKept returns one page.
	ListKept(ctx context.Context, location string, ref call.Ref, fromHash string) (KeptErasures, error)
	IsUp(location string) bool
}

// Readers are the MQTT sessions and live queries, which can store data of a region in its parent. The calls go to this location.
type Readers interface {
	// FilterHolders returns the locations that have registered a filter for a region, from a view of the parent.
	FilterHolders(parent *fabric.View, regionName string) ([]string, error)
	// FilterSubjects returns, by region, the hashes of the subjects that filters name. It also registers the location again.
	FilterSubjects(ctx context.Context, parent call.Ref, regions []string) (map[string][]string, error)
	EraseFilters(context.Context, call.Ref, Filters) error
	// LiveReaders returns the locations that have registered a live query, from a view of the region.
	LiveReaders(*fabric.View) ([]string, error)
	// StopCircuits drops the state of the live queries in a parent or a region.
	StopCircuits(context.Context, call.Ref) error
}

// Results are the cursors, jobs and exports of this machine.
type Results interface {
	// Add ends those that have read a scope. It does so once for the same names, and always without any.
	Add(ref call.Ref, f *fabric.Fabric, names []string)
}

// Sets extends a purge to all replica sets of the location, which may be just one.
type Sets interface {
	// Purge rewrites the files of all copies of a scope that this machine runs, and further ranges of this set's store.
	Purge(ctx context.Context, of local.Copy, what CopyPurge, further ...pebble.Range) error
	// AwaitParent waits until a passive copy of a region's parent has caught up.
	AwaitParent(ctx context.Context, of local.Copy) error
	// RemovedMachines returns the names of the location's former machines and sets.
	RemovedMachines(context.Context) ([]string, error)
	// Silent says which set a purge would wait for, or returns "". SilentAt also asks some members of a region.
	Silent() string
	SilentAt(ctx context.Context, ref call.Ref, locations []string) string
	// AreListed reports whether the directory has sets of this location, and HasOthers whether this one owns a set beside others.
	AreListed() bool
	HasOthers() bool
	// Holds reports whether the directory lists the location for a fabric. It is false without sets.
	Holds(registry.FabricName) bool
}

// CopyPurge says what the serving copy of a scope has deleted.
type CopyPurge struct {
	Spaces    []byte   // of package layout; empty for all
	Subjects  []string // to remove from salvage files
	NoSalvage bool     // see machine.PurgeRequest
}

// SetNotes reaches what dropped regions have left in all replica sets of the location.
type SetNotes interface {
	// Remains, Kept and PurgeSalvage run Service.Remains, Service.KeptPage and Service.PurgeSalvage in each set.
	Remains(context.Context, DroppedRequest) ([]DroppedRemains, error)
	Kept(context.Context, DroppedRequest) ([]KeptErasures, error)
	PurgeSalvage(context.Context, SalvagePurge) error
	// Changed lets the other sets copy the notes of this one.
	Changed()
	// Expire deletes the notes of the parents that another set has dropped.
	Expire() error
}

// Register installs the handlers of the calls that other scopes make during a move or an erasure.
func (s *Service) Register() {
	subject.Register(s.Regions, func(in call.Inbound) *subject.Member { return new(s.member(in.Tenant, in.Ref.Fabric, in.Fabric)) })
	purgeViewsCall.Handle(s.Regions, s.serveViewPurge)
	purgeFiltersCall.Handle(s.Regions, s.serveFilterPurge)
	erasedAmongCall.Handle(s.Regions, serveErasedAmong)
	busyPipelineCall.Handle(s.Regions, serveBusyPipeline)
	membersLevelCall.Handle(s.Regions, s.serveMembersLevel)
	originsCall.Handle(s.Regions, s.serveOrigins)
	bareKeysCall.Handle(s.Regions, func(ctx context.Context, in call.Inbound, query bareKeyQuery) (map[string]string, error) {
		return searchBareKeys(ctx, in.Fabric, query)
	})
	removedMachinesCall.Handle(s.Regions, func(ctx context.Context, _ call.Inbound, _ call.None) ([]string, error) {
		return s.Sets.RemovedMachines(ctx)
	})
	endResultsCall.Handle(s.Regions, func(_ context.Context, in call.Inbound, marks []string) (call.None, error) {
		s.Results.Add(in.Ref, in.Fabric, marks)
		return call.None{}, nil
	})
}

func parentOf(ref call.Ref) call.Ref { return call.Ref{Tenant: ref.Tenant, Fabric: ref.Fabric} }
