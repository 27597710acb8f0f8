package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/store/kv/recordcache"
)

var (
	metricRecordBytes   = prometheus.NewDesc("selvedge_record_cache_bytes", "Memory of the cache of documents.", nil, nil)
	metricRecordLookups = prometheus.NewDesc("selvedge_record_cache_lookups_total", "Lookups in the cache of documents, also for writes and for absent keys.", []string{"result"}, nil)
)

func newRecordCache(bytes int64) *recordcache.Cache {
	return recordcache.New(bytes, layout.DocumentKeys{})
}

func describeRecordCache(to chan<- *prometheus.Desc) {
	to <- metricRecordBytes
	to <- metricRecordLookups
}

func collectRecordCache(to chan<- prometheus.Metric, cache *recordcache.Cache) {
	m := cache.Metrics()
	to <- prometheus.MustNewConstMetric(metricRecordBytes, prometheus.GaugeValue, float64(m.Bytes))
	to <- prometheus.MustNewConstMetric(metricRecordLookups, prometheus.CounterValue, float64(m.Hits), "hit")
	to <- prometheus.MustNewConstMetric(metricRecordLookups, prometheus.CounterValue, float64(m.Misses), "miss")
}
