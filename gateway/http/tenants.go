package http

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
)

// maxTenantsInMetrics is the number of tenants in the metrics: those with the most requests.
const maxTenantsInMetrics = 10

// tenantCollector reports the usage of the busiest tenants. Only the installation's administrator sees it, because it names them.
type tenantCollector struct {
	service  *api.Service
	requests *prometheus.Desc
	seconds  *prometheus.Desc
}

func newTenantCollector(service *api.Service) *tenantCollector {
	return &tenantCollector{service: service,
		requests: prometheus.NewDesc("selvedge_tenant_requests_total", "Requests of the busiest tenants, by class.", []string{"tenant", "class"}, nil),
		seconds:  prometheus.NewDesc("selvedge_tenant_processor_seconds_total", "Processor time of the busiest tenants, estimated.", []string{"tenant"}, nil)}
}

// Describe implements prometheus.Collector.
func (t *tenantCollector) Describe(out chan<- *prometheus.Desc) {
	out <- t.requests
	out <- t.seconds
}

// Collect implements prometheus.Collector.
func (t *tenantCollector) Collect(out chan<- prometheus.Metric) {
	type tenantUsage struct {
		name         string
		usage        api.UsageCounters
		requestCount uint64
	}
	var list []tenantUsage
	t.service.EachTenant(func(name string, usage api.UsageCounters) {
		requestCount := uint64(0)
		for _, n := range usage.Requests {
			requestCount += n
		}
		list = append(list, tenantUsage{name, usage, requestCount})
	})
	slices.SortFunc(list, func(a, b tenantUsage) int {
		return cmp.Or(cmp.Compare(b.requestCount, a.requestCount), cmp.Compare(a.name, b.name))
	})
	for _, l := range list[:min(len(list), maxTenantsInMetrics)] {
		out <- prometheus.MustNewConstMetric(t.seconds, prometheus.CounterValue, l.usage.Processor.Seconds(), l.name)
		for class, n := range l.usage.Requests {
			out <- prometheus.MustNewConstMetric(t.requests, prometheus.CounterValue, float64(n), l.name, operation.Class(class).String())
		}
	}
}
