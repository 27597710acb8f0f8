package node

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// healthSources holds the inputs of a location's health metrics. Every tenant sees these metrics, so they name no fabric.
type healthSources struct {
	health api.Health
	// system is the fabric that all locations replicate, so its members are this location's peers. It is nil while this location, having
	// been removed from the cluster, joins again.
	system   *hosted
	cfg      *Config
	fs       disk.FS
	guard    *guard            // monitors the clock and the disk
	registry registry.Registry // the location's own records, which belong to no fabric
}

var (
	metricReady      = prometheus.NewDesc("selvedge_ready", "1 while /health/ready answers 200, otherwise 0.", nil, nil)
	metricReadOnly   = prometheus.NewDesc("selvedge_read_only", "1 while the location refuses writes, otherwise 0.", nil, nil)
	metricPeerUp     = prometheus.NewDesc("selvedge_peer_up", "1 while the link to another location is up, or a large planet relays its reports; otherwise 0.", []string{"to"}, nil)
	metricDisk       = prometheus.NewDesc("selvedge_disk_bytes", "Space on the file system of the data folder. Writes are refused when less than the reserve is free.", []string{"of"}, nil)
	metricClock      = prometheus.NewDesc("selvedge_clock_offset_seconds", "How far the clock of this location is ahead of the median of the clocks that it knows.", nil, nil)
	metricClockLimit = prometheus.NewDesc("selvedge_clock_offset_limit_seconds", "The setting limits.clock-offset.", nil, nil)
	metricBackup     = prometheus.NewDesc("selvedge_last_backup_timestamp_seconds", "When the last successful backup of this location began, in Unix seconds; 0 for none.", nil, nil)
)

func describeHealth(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{metricReady, metricReadOnly, metricPeerUp, metricDisk, metricClock, metricClockLimit, metricBackup} {
		to <- d
	}
}

func (s healthSources) collect(to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(metricReady, oneIf(s.health.Ready))
	gauge(metricReadOnly, oneIf(s.health.ReadOnly != ""))
	if s.system != nil && !s.system.passive.Load() { // only the first set has links to all locations
		up := s.system.heard() // liveness by location name
		for _, name := range memberNames(s.system.fabric.Status().Members) {
			if name != s.cfg.Location.Name {
				gauge(metricPeerUp, oneIf(up[name]), name)
			}
		}
	}
	if usage, err := s.fs.GetDiskUsage(s.cfg.Data); err == nil {
		gauge(metricDisk, float64(usage.AvailBytes), "free")
		gauge(metricDisk, float64(usage.TotalBytes), "total")
		gauge(metricDisk, float64(s.cfg.Limits.DiskReserve), "reserve")
	}
	aheadMs, _ := s.guard.standing() // the clock's offset from the median of the known clocks
	gauge(metricClock, aheadMs/1000)
	gauge(metricClockLimit, s.cfg.Limits.ClockOffset.Seconds())
	gauge(metricBackup, float64(s.registry.LastBackup())/1000)
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// memberNames lists the locations whose logs are still being replicated, each once. One that was removed and has joined again can be in
// the table under both its old and its new id.
func memberNames(members member.Table) (names []string) {
	for _, m := range members.Counted() {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
