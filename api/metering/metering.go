// Package metering counts what each tenant uses at one location, and shares the processor between tenants.
//
// # Guarantees
//
// Counting a request allocates nothing and takes less than 100 ns. A tenant that is idle and has nothing open is forgotten. While only one
// tenant is active, or the processor is not busy, no request waits. Otherwise requests take turns, and the tenant that has used least goes
// first. A turn is a request's permission to use a core: see scheduler.
//
// # Several machines
//
// A location can run on several machines. The counters of their leader include those of the followers.
// A follower sends Meter.Report to Follower.Exchange, and passes the answer to Meter.Apply.
// The leader of a further replica set has both roles, because it reports to that of the first set.
// Between two exchanges each machine can admit all that is left of a limit. Uploads are the exception: see Meter.TakeRoom.
//
// # Limits
//
// Processor time is an estimate: the time that goroutines spend on a tenant's requests, minus known waits, and scaled down when more requests
// run than there are cores.
//
// The package starts no goroutine, and reads time only through Config.
package metering

import (
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Class is the kind of a request.
type Class uint8

// The classes of requests.
const (
	Calls Class = iota // none of the others
	Reads
	Writes
	Queries
	Streams        // open until the client ends them
	Classes = iota // the number of classes
)

// String names a class.
func (c Class) String() string {
	return [Classes]string{"calls", "reads", "writes", "queries", "streams"}[c]
}

// Config holds the dependencies of a Meter.
type Config struct {
	Cores int                  // the cores that the process may use
	Now   func() time.Duration // monotonic
	Timer func(time.Duration) env.Timer
	// UnixMs is the wall clock, from which minutes and days are counted. If it is nil, they count from the zero of Now.
	UnixMs func() int64
	// Plan returns the limits of a tenant's service tier, or nil if it has none. The result is cached until PlanVersion changes.
	// Both fields may be nil.
	Plan        func(tenant string) *Limits
	PlanVersion func() uint64
	// Limits returns the limits of a tenant without a plan, or nil. It is called for each request. The field may be nil.
	Limits func(tenant string) *Limits
	// OnAssumedShare, unless nil, is told that a tenant may exceed its storage limit, because a set does not know the share of another.
	OnAssumedShare func(tenant string)
}

// Meter meters the active tenants of a location.
type Meter struct {
	Config
	scheduler
	byName     atomic.Pointer[map[string]*Tenant]
	unixOffset atomic.Int64 // Unix time at the zero of Now, in nanoseconds
	byNameMu   sync.Mutex   // serialises the replacements of byName

	exchangeMu waitlock.Mutex     // keeps tenants from being forgotten during an exchange with another machine; taken before byNameMu
	followers  map[*Follower]bool // guarded by exchangeMu, like the fields below
	lastMerged map[uint64]Mark    // by Report.Sender

	sender, lastSent uint64 // see RepeatLostReports
	unanswered       []Report
}

// New makes a meter.
func New(c Config) *Meter {
	m := &Meter{Config: c, followers: map[*Follower]bool{}, lastMerged: map[uint64]Mark{}}
	m.byName.Store(&map[string]*Tenant{})
	m.syncWallClock()
	return m
}

// Tenant holds the usage of one tenant. Its counters only grow.
type Tenant struct {
	Name              string
	requests          [Classes]atomic.Uint64
	processorTime     atomic.Int64
	bytesIn, bytesOut atomic.Uint64
	streams           atomic.Int64
	inProgress        atomic.Int64  // requests in progress; negative once the tenant is forgotten
	storedBytes       atomic.Int64  // the tenant's storage size at the last measurement, and what was uploaded since
	uploaded          atomic.Uint64 // bytes of files
	storageMu         sync.Mutex    // orders the changes of storedBytes and uploaded
	backgroundTurns   atomic.Uint64 // turns of background work, which may write
	measuredWrites    atomic.Uint64 // writes and background turns at the last measurement
	nextMeasurement   time.Duration // the earliest time of the next measurement; only MeasureStorage uses it
	plan              atomic.Pointer[cachedPlan]
	lastRequestCount  uint64        // requests at the last EvictIdle
	lastActive        time.Duration // when EvictIdle last saw new requests
	periods
	tenantState
	meter *Meter

	followerStreams  atomic.Int64 // open at the machines that report to this one
	streamsElsewhere atomic.Int64 // open in the rest of the location
	reported         increment    // on a follower, the counters at the last report; guarded by Meter.exchangeMu
	room             room
}

// forgotten marks a Tenant as evicted from the Meter. No number of requests brings inProgress from this value above zero, so a request that
// races with the eviction notices it and looks the tenant up again.
const forgotten = -1 << 62

// Counters is what a tenant has used since it was last forgotten.
type Counters struct {
	Requests  [Classes]uint64
	Processor time.Duration
	In, Out   uint64 // bytes of bodies
	Streams   int64  // open now
	Stored    int64  // bytes of storage at the last measurement
}

// Used reads the counters.
func (t *Tenant) Used() (u Counters) {
	for i := range t.requests {
		u.Requests[i] = t.requests[i].Load()
	}
	u.Processor, u.In, u.Out, u.Streams = time.Duration(t.processorTime.Load()), t.bytesIn.Load(), t.bytesOut.Load(), t.openStreams()
	u.Stored = t.storedBytes.Load()
	return u
}

func (t *Tenant) openStreams() int64 {
	return t.streams.Load() + t.followerStreams.Load() + t.streamsElsewhere.Load()
}

// AddBytesIn counts bytes of a request.
func (t *Tenant) AddBytesIn(bytes int) { t.bytesIn.Add(uint64(bytes)) }

// AddBytesOut counts bytes of a reply.
func (t *Tenant) AddBytesOut(bytes int) { t.bytesOut.Add(uint64(bytes)) }

// Each calls f for every tenant that is known.
func (m *Meter) Each(f func(*Tenant)) {
	for _, t := range *m.byName.Load() {
		f(t)
	}
}

// enter counts a request of a tenant as in progress.
func (m *Meter) enter(name string) *Tenant {
	for {
		t := (*m.byName.Load())[name]
		if t == nil {
			t = m.add(name)
		}
		if t.inProgress.Add(1) > 0 {
			return t
		}
	}
}

func (m *Meter) add(name string) *Tenant { return m.addAll(slices.Values([]string{name}))[name] }

// addAll adds the tenants that are missing, with one copy of the map, and returns all tenants.
func (m *Meter) addAll(names iter.Seq[string]) map[string]*Tenant {
	m.byNameMu.Lock()
	defer m.byNameMu.Unlock()
	all, copied := *m.byName.Load(), false
	for name := range names {
		if all[name] != nil {
			continue
		}
		if !copied {
			all, copied = maps.Clone(all), true
		}
		all[name] = &Tenant{Name: name, meter: m}
	}
	m.byName.Store(&all)
	return all
}

// EvictIdle forgets the tenants that have had no request for the duration idle and have nothing open.
func (m *Meter) EvictIdle(idle time.Duration) {
	now := m.Now()
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	m.byNameMu.Lock()
	defer m.byNameMu.Unlock()
	kept := map[string]*Tenant{}
	for name, t := range *m.byName.Load() {
		if n := t.totalRequests(); n != t.lastRequestCount {
			t.lastRequestCount, t.lastActive = n, now
		}
		if now-t.lastActive < idle || t.followerStreams.Load() > 0 || !t.inProgress.CompareAndSwap(0, forgotten) {
			kept[name] = t
		}
	}
	m.byName.Store(&kept)
}

// Drop forgets a removed tenant, so that a new one with its name starts at zero. Open requests of the old one continue.
func (m *Meter) Drop(name string) {
	m.exchangeMu.Lock()
	defer m.exchangeMu.Unlock()
	m.remove([]string{name}, nil)
}

// remove forgets the removed tenants, and those idle ones that have nothing open. The caller holds exchangeMu.
func (m *Meter) remove(removed, idle []string) {
	if len(removed)+len(idle) == 0 {
		return
	}
	m.byNameMu.Lock()
	defer m.byNameMu.Unlock()
	kept := maps.Clone(*m.byName.Load())
	for _, name := range removed {
		for f := range m.followers {
			f.removed[name] = true
			delete(f.streams, kept[name])
		}
		delete(kept, name)
	}
	for _, name := range idle {
		if t := kept[name]; t != nil && t.followerStreams.Load() == 0 && t.inProgress.CompareAndSwap(0, forgotten) {
			delete(kept, name)
		}
	}
	m.byName.Store(&kept)
}

// totalRequests returns the number of requests so far.
func (t *Tenant) totalRequests() (n uint64) {
	for i := range t.requests {
		n += t.requests[i].Load()
	}
	return n
}
