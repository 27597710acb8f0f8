package metering

import (
	"fmt"
	"sync/atomic"
	"time"
)

// Limits bound a tenant's usage at a location. Zero means no limit.
type Limits struct {
	StoredBytes        int64 // beyond it, only reads and removals are admitted
	RequestsPerMinute  int64
	ProcessorPerMinute int64 // milliseconds
	Streams            int64 // long-lived requests, such as feeds and WebSockets, that are open at once
	EgressPerDay       int64 // bytes of responses
	Fabrics            int64 // besides _system
	Collections        int64 // per fabric
}

// Limit describes one field of Limits. Configuration, plans and errors use its Name.
type Limit struct {
	Name, Unit string
	Of         func(*Limits) *int64 // returns a pointer to the field
}

// All returns all limits in display order.
func All() []Limit {
	return []Limit{
		{"stored-bytes", "bytes", func(l *Limits) *int64 { return &l.StoredBytes }},
		{"requests-per-minute", "requests", func(l *Limits) *int64 { return &l.RequestsPerMinute }},
		{"processor-per-minute", "milliseconds", func(l *Limits) *int64 { return &l.ProcessorPerMinute }},
		{"streams", "streams", func(l *Limits) *int64 { return &l.Streams }},
		{"egress-per-day", "bytes", func(l *Limits) *int64 { return &l.EgressPerDay }},
		{"fabrics", "fabrics", func(l *Limits) *int64 { return &l.Fabrics }},
		{"collections", "collections", func(l *Limits) *int64 { return &l.Collections }},
	}
}

// LimitError is a limit that a tenant has reached.
type LimitError struct {
	Limit      string // its name in the configuration
	Used, Max  int64
	Unit       string
	RetryAfter time.Duration // the time until the limit resets; 0 if only the tenant can free it
}

// Error names the limit and what was used.
func (e *LimitError) Error() string {
	return fmt.Sprintf("%s: %d of %d %s are used", e.Limit, e.Used, e.Max, e.Unit)
}

// periodStart is the value of a counter at the start of a period of Unix time.
type periodStart struct {
	begin, end time.Duration
	baseline   int64
}

// period tracks a rate limit. Minutes and days are those of UTC. Its start is replaced atomically, so that no request sees a new period with
// the count of the previous one.
type period struct{ start atomic.Pointer[periodStart] }

// used returns how much a counter has grown in the current period, and the time until the period ends.
func (p *period) used(unix, length time.Duration, counter int64) (used int64, remaining time.Duration) {
	m := p.start.Load()
	for m == nil || unix >= m.end || unix < m.begin {
		begin := unix - unix%length
		next := &periodStart{begin, begin + length, counter}
		if m == nil {
			next.baseline = 0 // the counter was created in this period
		}
		if p.start.CompareAndSwap(m, next) {
			m = next
		} else {
			m = p.start.Load()
		}
	}
	return max(counter-m.baseline, 0), m.end - unix
}

// add adjusts the usage of the current period by n without changing the counter, for example by usage from before a restart.
func (p *period) add(n int64) {
	for m := p.start.Load(); m != nil; m = p.start.Load() {
		if p.start.CompareAndSwap(m, &periodStart{m.begin, m.end, m.baseline - n}) {
			return
		}
	}
}

const day = 24 * time.Hour

// periods holds the rate limits of one tenant.
type periods struct{ requests, processor, egress period }

// LimitUsage is a tenant's current usage of each limit.
type LimitUsage struct {
	StoredBytes, Requests, ProcessorMs, Streams, Egress int64
}

// LimitUsage returns the tenant's current use of each limit. It also starts a new minute or day if the previous one has ended.
func (t *Tenant) LimitUsage() (s LimitUsage) {
	unix := t.meter.unix()
	s.StoredBytes, s.Streams = t.storedBytes.Load(), t.openStreams()
	s.Requests, _ = t.periods.requests.used(unix, time.Minute, int64(t.totalRequests()))
	s.ProcessorMs, _ = t.periods.processor.used(unix, time.Minute, t.processorTime.Load())
	s.ProcessorMs /= int64(time.Millisecond)
	s.Egress, _ = t.periods.egress.used(unix, day, int64(t.bytesOut.Load()))
	return s
}

// RestoreEgress adds the bytes that were sent to the tenant today before this
// location started.
func (t *Tenant) RestoreEgress(bytes int64) {
	t.LimitUsage() // starts the current period, to which add applies
	t.egress.add(bytes)
}

// checkLimits returns the limit that one more request would exceed, or nil. Concurrent requests can overshoot a limit by the number of cores.
func (t *Tenant) checkLimits(class Class, now time.Duration, l *Limits) error {
	if class == Streams && l.Streams > 0 {
		if open := t.openStreams(); open > l.Streams { // this one is counted already
			return &LimitError{"streams", open - 1, l.Streams, "streams", 0}
		}
	}
	unix := now + time.Duration(t.meter.unixOffset.Load())
	if l.RequestsPerMinute > 0 {
		if used, remaining := t.periods.requests.used(unix, time.Minute, int64(t.totalRequests())); used >= l.RequestsPerMinute {
			return &LimitError{"requests-per-minute", used, l.RequestsPerMinute, "requests", remaining}
		}
	}
	if l.ProcessorPerMinute > 0 {
		used, remaining := t.periods.processor.used(unix, time.Minute, t.processorTime.Load())
		if used/int64(time.Millisecond) >= l.ProcessorPerMinute {
			return &LimitError{"processor-per-minute", used / int64(time.Millisecond), l.ProcessorPerMinute, "milliseconds", remaining}
		}
	}
	if l.EgressPerDay > 0 {
		if used, remaining := t.periods.egress.used(unix, day, int64(t.bytesOut.Load())); used >= l.EgressPerDay {
			return &LimitError{"egress-per-day", used, l.EgressPerDay, "bytes", remaining}
		}
	}
	return nil
}

// cachedPlan caches the limits of a tenant's plan for one version of the plans. limits is nil without a plan.
type cachedPlan struct {
	version uint64
	limits  *Limits
}

// limits returns the tenant's limits, or nil. While no plan changes, it costs an atomic load.
func (t *Tenant) limits() *Limits {
	m := t.meter
	if m.Plan != nil {
		version := m.PlanVersion() // read before Plan, so that an old plan is never cached under a new version
		p := t.plan.Load()
		if p == nil || p.version != version {
			p = &cachedPlan{version, m.Plan(t.Name)}
			t.plan.Store(p)
		}
		if p.limits != nil {
			return p.limits
		}
	}
	if m.Limits == nil {
		return nil
	}
	return m.Limits(t.Name)
}

// LimitsOf returns the limits of a tenant, active or not.
func (m *Meter) LimitsOf(name string) Limits {
	t := (*m.byName.Load())[name]
	if t == nil {
		t = &Tenant{Name: name, meter: m}
	}
	if l := t.limits(); l != nil {
		return *l
	}
	return Limits{}
}

// LimitUsageOf returns a tenant's current use of each limit. It is zero for an inactive tenant.
func (m *Meter) LimitUsageOf(name string) LimitUsage {
	if t := (*m.byName.Load())[name]; t != nil {
		return t.LimitUsage()
	}
	return LimitUsage{}
}

// CheckEgress fails if a long-lived request has reached its tenant's egress limit.
func (w *Work) CheckEgress() error {
	if w.Tenant == nil {
		return nil
	}
	l := w.Tenant.limits()
	if l == nil || l.EgressPerDay <= 0 {
		return nil
	}
	return w.Tenant.checkLimits(Calls, w.Tenant.meter.Now(), &Limits{EgressPerDay: l.EgressPerDay})
}

// CheckStorage fails if the request's tenant has reached its storage limit.
func (w *Work) CheckStorage() error { return w.CheckRoom(0) }

// CheckRoom is CheckStorage that also fails if further bytes would exceed the limit.
func (w *Work) CheckRoom(bytes int64) error {
	if w.Tenant == nil {
		return nil
	}
	return w.Tenant.checkRoom(bytes)
}

// HasStorageLimit reports whether the request's tenant has one.
func (w *Work) HasStorageLimit() bool { return w.Tenant != nil && w.Tenant.storageLimit() > 0 }

func (t *Tenant) storageLimit() int64 {
	if l := t.limits(); l != nil {
		return l.StoredBytes
	}
	return 0
}

func (t *Tenant) checkRoom(bytes int64) error {
	limit := t.storageLimit()
	if stored := t.storedBytes.Load(); limit > 0 && (stored >= limit || bytes > limit-stored) {
		return &LimitError{"stored-bytes", stored, limit, "bytes", 0}
	}
	return nil
}

// TakeRoom checks bytes like CheckRoom and counts them as stored in one step, so that concurrent uploads cannot exceed the limit
// together. The next measurement corrects the sum, also if the write has failed. It ignores other machines: see Meter.TakeRoom.
func (w *Work) TakeRoom(bytes int64) error {
	if w.Tenant == nil || bytes == 0 {
		return nil
	}
	return w.Tenant.takeRoom(bytes, 0)
}

// takeRoom leaves so many reserved bytes free.
func (t *Tenant) takeRoom(bytes, reserved int64) error {
	t.storageMu.Lock()
	defer t.storageMu.Unlock()
	err := t.checkRoom(bytes + reserved)
	if err == nil {
		t.addStoredLocked(bytes)
	}
	return err
}

func (t *Tenant) addStored(bytes int64) {
	t.storageMu.Lock()
	defer t.storageMu.Unlock()
	t.addStoredLocked(bytes)
}

func (t *Tenant) addStoredLocked(bytes int64) {
	t.uploaded.Add(uint64(bytes))
	t.storedBytes.Add(bytes)
}

// setStored stores a size that includes the first so many uploaded bytes, and may lack the later ones.
func (t *Tenant) setStored(size int64, uploaded uint64) {
	t.storageMu.Lock()
	defer t.storageMu.Unlock()
	t.storedBytes.Store(size + int64(t.uploaded.Load()-uploaded))
}

func (t *Tenant) measure(stored func(tenant string) int64) {
	uploaded := t.uploaded.Load()
	t.setStored(stored(t.Name), uploaded)
}

// MeasureIfUnknown measures a tenant with a storage limit whose size is not known yet, as after a start.
func (w *Work) MeasureIfUnknown(stored func(tenant string) int64) {
	if w.Tenant != nil {
		w.Tenant.measureIfUnknown(stored)
	}
}

func (t *Tenant) measureIfUnknown(stored func(tenant string) int64) {
	if t.storedBytes.Load() == 0 && t.storageLimit() > 0 {
		t.measure(stored)
	}
}

// growthFactor is the multiple of a tenant's storage limit up to which background work may still write. The margin lets that
// work finish the writes that were admitted below the limit.
const growthFactor = 2

// CheckGrowth fails if a tenant is so far beyond its storage limit that background work must not store more.
func (m *Meter) CheckGrowth(name string) error {
	t := (*m.byName.Load())[name]
	if t == nil {
		return nil
	}
	t.backgroundTurns.Add(1) // triggers a new measurement: a connected consumer can store delayed messages without any request

	if t.storedBytes.Load() == 0 { // background work starts before plans can be read, and measurements start afterwards
		return nil
	}
	if l, stored := t.limits(), t.storedBytes.Load(); l != nil && l.StoredBytes > 0 && stored/growthFactor >= l.StoredBytes {
		return &LimitError{"stored-bytes", stored, l.StoredBytes, "bytes", 0}
	}
	return nil
}

// MeasureStorage updates the stored bytes of the tenants that may have written since the last call, and starts the periods that are due.
func (m *Meter) MeasureStorage(stored func(tenant string) int64) {
	m.syncWallClock()
	m.Each(func(t *Tenant) {
		t.LimitUsage() // starts the periods that are due
		written := t.requests[Writes].Load() + t.requests[Queries].Load() + t.requests[Calls].Load() + t.backgroundTurns.Load() + t.uploaded.Load()
		now := m.Now()
		if written == t.measuredWrites.Load() || now < t.nextMeasurement {
			return
		}
		t.measuredWrites.Store(written)
		t.measure(stored)
		t.nextMeasurement = now + (m.Now()-now)*measureBackoff - measureInterval
	})
}

// measureBackoff limits the time spent measuring a tenant with very many collections to 1 %. measureInterval is roughly the time between two calls of
// MeasureStorage.
const (
	measureBackoff  = 100
	measureInterval = 10 * time.Second
)

// syncWallClock recomputes the offset of Unix time from the monotonic clock, to pick up adjustments of the wall clock.
func (m *Meter) syncWallClock() {
	if m.UnixMs != nil {
		m.unixOffset.Store(int64(time.Duration(m.UnixMs())*time.Millisecond - m.Now()))
	}
}

// RestoreEgress adds the bytes that were sent to a tenant today before this location started. It ignores unknown tenants.
func (m *Meter) RestoreEgress(tenant string, bytes int64) {
	m.Each(func(t *Tenant) {
		if t.Name == tenant {
			t.RestoreEgress(bytes)
		}
	})
}
