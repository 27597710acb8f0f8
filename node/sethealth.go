package node

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
)

// maxPassiveLag is the lag from which a passive copy counts as cut off.
const maxPassiveLag = 3 * time.Second

func (m *setMonitor) isUp(set string) bool {
	return set == m.set.name || m.set.node.shared.owned.Machine.Sets().IsUp(set)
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
	if entry, known := m.latest.Load(m.set.name); known && m.set.hasOthers() {
		r := entry.(*setReport)
		for _, s := range r.Scopes {
			if r.DiskBytes > 0 {
				share = max(share, float64(s.Bytes)/float64(r.DiskBytes))
			}
		}
	}
	return share
}

// warnings leave a machine ready. They name no fabric, because the health page needs no credentials.
func (s *replicaSet) warnings() (list []string) {
	if s != nil && len(s.node.regions.setCatalog().lost) > 0 {
		list = append(list, lostWarning)
	}
	if !s.hasOthers() {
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

// addOthers makes a set's description of itself cover the location. Readiness stays that of the set.
func (s *replicaSet) addOthers(self *api.SelfState) {
	if !s.hasOthers() {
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
		if !s.node.shared.isDev() {
			sum.CacheBytes += r.Storage.CacheBytes
			sum.FreeBytes += r.FreeBytes
			self.MemoryBytes += r.MemoryBytes
		}
	}
}

func setMetric(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"location", "set"}, nil)
}

var (
	metricSetUp        = setMetric("selvedge_set_up", "For each replica set of the location: 1 while the scraped set reaches its owner, otherwise 0.")
	metricSetScopes    = setMetric("selvedge_set_scopes", "Fabrics, regions and shards that the scraped set serves.")
	metricSetMoves     = setMetric("selvedge_set_moves", "Moves from the scraped set to another that are under way.")
	metricSetCancelled = setMetric("selvedge_set_moves_cancelled_total", "Moves from the scraped set that have failed, or that an operator has cancelled.")
	metricSetLag       = setMetric("selvedge_set_passive_lag_seconds", "The longest time for which a passive copy that the scraped set reads has not been known to be current.")
	metricSetLargest   = setMetric("selvedge_set_largest_scope_ratio", "The share of the scraped set's disk that its largest fabric, region or shard takes; 0 in a location of one set.")
)

func describeSetMetrics(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{metricSetUp, metricSetScopes, metricSetMoves, metricSetCancelled, metricSetLag, metricSetLargest} {
		to <- d
	}
}

// collectMetrics sends none in a location of one machine.
func (s *replicaSet) collectMetrics(to chan<- prometheus.Metric) {
	if s == nil {
		return
	}
	m, location := &s.monitor, s.node.cfg.Location.Name
	for _, set := range m.names() {
		to <- prometheus.MustNewConstMetric(metricSetUp, prometheus.GaugeValue, oneIf(m.isUp(set)), location, set)
	}
	gauges := map[*prometheus.Desc]float64{metricSetScopes: 0, metricSetMoves: 0, metricSetLag: m.passiveLag().Seconds(), metricSetLargest: m.largestShare()}
	for _, h := range s.node.all() {
		gauges[metricSetScopes]++
		gauges[metricSetMoves] += oneIf(s.runningMove(h.reg.FabricName()) != nil)
	}
	for d, v := range gauges {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, location, s.name)
	}
	to <- prometheus.MustNewConstMetric(metricSetCancelled, prometheus.CounterValue, float64(m.cancelledMoves.Load()), location, s.name)
}
