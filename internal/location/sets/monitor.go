package sets

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	web_ "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/node/machine"
)

// callSetReport asks a set for its Report.
const callSetReport = "report"

// ReportTimeout is how long a set may take to describe itself before it is shown as down.
const ReportTimeout = 4 * time.Second

// setPollInterval is the time between two polls, unless one is urgent.
const setPollInterval = 5 * time.Second

type setReportRequest struct {
	Refresh bool // the set polls its machines first
	Events  bool
	After   EventCursors
}

// Report is what the owner of a set says of it. It is immutable once poll has returned it.
type Report struct {
	web_.Set
	Owner string // the machine

	Cores float64
	Work  map[string]float64 // by ScopeKey, like the next
	InUse map[string]bool
	// SharesDisk says that all sets are on one disk, which a move leaves as full as it was.
	SharesDisk bool

	Reasons     []string // of its health
	Storage     api.Storage
	MemoryBytes int64
	Events      []api.Event
}

// setMonitor collects the reports of all sets of the location.
type setMonitor struct {
	set    *Set
	latest sync.Map // the name of a set to its *Report

	cancelledMoves atomic.Uint64
}

// run keeps the reports current, and on the first set passes them to the balancer.
func (m *setMonitor) run(ctx context.Context) {
	s, clock := m.set, m.set.env.Clock
	balancer := newSetBalancer(s)
	var lost map[registry.FabricName]bool
	for pollAt := clock.Monotonic(); env.Sleep(ctx, clock, min(time.Second, balancer.delay)) == nil; {
		if s.IsFurther() {
			_ = s.Announce(ctx) // tells a set that it was removed; the reconciliation loop reports errors
		}
		s.markLost(ctx)
		lost = s.reportLost(ctx, lost)
		if !s.HasOthers() || clock.Monotonic() < pollAt && !m.isUrgent() {
			continue
		}
		pollAt = clock.Monotonic() + min(setPollInterval, balancer.delay)
		for reports := m.poll(ctx, false); !s.IsFurther() && balancer.step(ctx, reports); {
			reports = m.poll(ctx, false)
		}
	}
}

// isUrgent reports whether a set is new or draining, or has come or gone since the last poll.
func (m *setMonitor) isUrgent() bool {
	for name, record := range m.set.catalog().Sets {
		if entry, known := m.latest.Load(name); !known || entry.(*Report).Up != m.isUp(name) || record.Draining && !m.set.IsFurther() {
			return true
		}
	}
	return false
}

// known returns the last report of each set that has been polled.
func (m *setMonitor) known() (reports []*Report) {
	for _, name := range m.names() {
		if entry, known := m.latest.Load(name); known {
			reports = append(reports, entry.(*Report))
		}
	}
	return reports
}

// names includes the only set of a location whose directory lists none.
func (m *setMonitor) names() []string {
	if names := m.set.catalog().Names(); len(names) > 0 {
		return names
	}
	return []string{m.set.name}
}

// poll returns a report of each set, by name.
func (m *setMonitor) poll(ctx context.Context, refresh bool) []*Report {
	asking, cancel := context.WithTimeout(ctx, ReportTimeout)
	defer cancel()
	s, names := m.set, m.names()
	reports := make([]*Report, len(names))
	var calls sync.WaitGroup
	for i, name := range names {
		calls.Go(func() {
			request := setReportRequest{refresh, name != m.set.name && !s.cfg.Dev, s.cfg.Reporter.Relayed(name)} // dev has one list of events
			r, err := runInSet(asking, m.set, name, callSetReport, request, m.report)
			if err != nil {
				r = m.reportOfSilent(name)
			}
			r.Draining = s.catalog().Sets[name].Draining
			s.cfg.Reporter.Relay(r)
			if reports[i] = r; ctx.Err() == nil { // a caller that gives up says nothing of the set
				m.latest.Store(name, r)
			}
		})
	}
	calls.Wait()
	return reports
}

func describeSets(reports []*Report) (list []web_.Set) {
	for _, r := range reports {
		list = append(list, r.Set)
	}
	return list
}

// reportOfSilent describes a set by the directory and by its last report.
func (m *setMonitor) reportOfSilent(set string) *Report {
	s := m.set
	catalog, sizes := s.catalog(), map[registry.FabricName]int64{}
	r := &Report{Set: web_.Set{Name: set, URL: catalog.Sets[set].URL}}
	if entry, known := m.latest.Load(set); known {
		last := entry.(*Report)
		r.FreeBytes, r.DiskBytes = last.FreeBytes, last.DiskBytes
		for _, one := range last.Machines {
			one.State, one.Detail = machine.StateDown, "set "+set+" does not answer"
			r.Machines = append(r.Machines, web_.SetMachine{Machine: one.Machine})
		}
		for _, scope := range last.Scopes {
			sizes[registry.FabricName{Tenant: scope.Tenant, Name: scope.Fabric}] = scope.Bytes
		}
	}
	scopes := map[registry.FabricName]web_.SetScope{}
	add := func(name registry.FabricName) {
		if catalog.Listed(name).Set == set {
			scopes[name] = web_.SetScope{Tenant: name.Tenant, Fabric: name.Name, Bytes: sizes[name]}
		}
	}
	add(registry.FabricName{Tenant: s.directory.Tenant(), Name: registry.SystemID})
	for name, l := range catalog.Listings {
		if l.Locations[catalog.Location] {
			add(name)
		}
	}
	r.Scopes = sortedScopes(scopes)
	return r
}

func sortedScopes(scopes map[registry.FabricName]web_.SetScope) []web_.SetScope {
	return slices.SortedFunc(maps.Values(scopes), func(a, b web_.SetScope) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Fabric, b.Fabric))
	})
}

// report describes this set.
func (m *setMonitor) report(ctx context.Context, request setReportRequest) (*Report, error) {
	s := m.set
	r := s.cfg.Reporter.Describe(ctx, request.Refresh)
	room, _ := s.capacity() // a set without a figure gets no scopes
	r.Name, r.Up, r.FreeBytes, r.DiskBytes, r.Scopes, r.SharesDisk = s.name, true, room.FreeBytes, room.DiskBytes, m.scopes(), s.cfg.Dev
	if request.Events {
		r.Events = s.cfg.Reporter.Events(request.After[r.Owner])
	}
	return r, nil
}

// scopes lists the copies in this set. It takes the passive ones first, so as not to miss one that is about to serve.
func (m *setMonitor) scopes() []web_.SetScope {
	s, scopes := m.set, map[registry.FabricName]web_.SetScope{}
	catalog := s.catalog()
	add := func(name registry.FabricName, number uint32, passive bool) {
		status := s.copies.Copy(number).Status()
		scope := web_.SetScope{Tenant: name.Tenant, Fabric: name.Name, Bytes: s.storedBytes(number), MovesTo: status.Target,
			Passive: status.Target == "" && (passive || !status.Serving)}
		if status.AwaitsTarget(catalog.Listed(name)) {
			scope.MovesTo, scope.CopiedBytes = status.Set, scope.Bytes
		} else if entry, found := s.moves.Load(name); found && entry.(*setMove).scope.Number == number {
			entry.(*setMove).describe(&scope)
		}
		scopes[name] = scope
	}
	for name, p := range s.passives.Range {
		add(name.(registry.FabricName), p.(*passiveCopy).reg.Number, true)
	}
	for _, h := range s.scopes.All() {
		add(h.Named().FabricName(), h.Named().Number, h.IsPassive())
	}
	return sortedScopes(scopes)
}
