package sets

import (
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
)

// maxPassiveLag is the lag from which a passive copy counts as cut off.
const maxPassiveLag = 3 * time.Second

func (m *setMonitor) isUp(set string) bool {
	return set == m.set.name || m.set.cfg.Machine.Sets().IsUp(set)
}

// passiveLag returns the longest time for which a passive copy that requests read has not been known to be current.
func (m *setMonitor) passiveLag() (lag time.Duration) {
	for _, entry := range m.set.passives.Range {
		if p := entry.(*passiveCopy); p.open.Load() != nil {
			lag = max(lag, p.now()-time.Duration(p.currentAt.Load())-pullWait)
		}
	}
	return lag
}

// largestShare returns the share of this set's disk that its largest scope took at the last poll.
func (m *setMonitor) largestShare() (share float64) {
	if entry, known := m.latest.Load(m.set.name); known && m.set.HasOthers() {
		r := entry.(*Report)
		for _, s := range r.Scopes {
			if r.DiskBytes > 0 {
				share = max(share, float64(s.Bytes)/float64(r.DiskBytes))
			}
		}
	}
	return share
}

// Warnings leave a machine ready. They name no fabric, because the health page needs no credentials.
func (s *Set) Warnings() (list []string) {
	if s != nil && len(s.catalog().Lost) > 0 {
		list = append(list, lostWarning)
	}
	if !s.HasOthers() {
		return list
	}
	for _, set := range s.monitor.names() {
		if !s.monitor.isUp(set) {
			list = append(list, "set "+set+" does not answer, so requests for its fabrics fail: start a majority of its machines")
		}
	}
	if s.monitor.passiveLag() > maxPassiveLag {
		list = append(list, "a passive copy is cut off from the set that serves it, so rights, definitions or global rows may be outdated")
	}
	if s.monitor.largestShare() >= 0.5 {
		list = append(list, "one fabric, region or shard takes half of the disk, and cannot span sets: find it with `selvedge machine sets`, and shard it")
	}
	return list
}

// AddOthers makes a set's description of itself cover the location. Readiness stays that of the set.
func (s *Set) AddOthers(self *api.SelfState) {
	if !s.HasOthers() {
		return
	}
	for _, r := range s.monitor.known() {
		if r.Name == s.name || !r.Up {
			continue
		}
		for _, reason := range r.Reasons {
			if !slices.Contains(self.Health.Reasons, reason) {
				self.Health.Reasons = append(self.Health.Reasons, "set "+r.Name+": "+reason)
			}
		}
		sum := &self.Storage
		sum.DiskBytes += r.Storage.DiskBytes
		sum.MemtableBytes += r.Storage.MemtableBytes
		sum.DebtBytes += r.Storage.DebtBytes
		sum.Tables += r.Storage.Tables
		if !s.cfg.Dev {
			sum.CacheBytes += r.Storage.CacheBytes
			sum.FreeBytes += r.FreeBytes
			self.MemoryBytes += r.MemoryBytes
		}
	}
}

// Figures are what the metrics show of a set.
type Figures struct {
	Up             map[string]bool // for each set of the location
	Scopes, Moves  int
	CancelledMoves uint64
	PassiveLag     time.Duration
	LargestShare   float64 // of the disk
}

// Figures returns the current ones.
func (s *Set) Figures() Figures {
	m := &s.monitor
	f := Figures{Up: map[string]bool{}, CancelledMoves: m.cancelledMoves.Load(), PassiveLag: m.passiveLag(), LargestShare: m.largestShare()}
	for _, set := range m.names() {
		f.Up[set] = m.isUp(set)
	}
	for _, h := range s.scopes.All() {
		if f.Scopes++; s.runningMove(h.Named().FabricName()) != nil {
			f.Moves++
		}
	}
	return f
}
