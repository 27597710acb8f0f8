package http

import (
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/selvedge-db/selvedge/api"
)

// scraper answers /metrics.
type scraper struct {
	location *prometheus.Registry // for all callers
	tenants  prometheus.Collector // for the operator of the installation
	fabrics  func(c *api.Call, allTenants bool) prometheus.Collector
	log      *slog.Logger
}

// handler serves the metrics that a caller may see. An invalid or duplicate series is logged and omitted, and does not fail the scrape.
func (s *scraper) handler(call *api.Call, operator bool) http.Handler {
	registry := prometheus.NewRegistry()
	var collectors []prometheus.Collector
	if s.fabrics != nil {
		collectors = append(collectors, s.fabrics(call, operator))
	}
	if operator {
		collectors = append(collectors, s.tenants)
	}
	for _, c := range collectors {
		if err := registry.Register(c); err != nil {
			s.log.Warn("some metrics are left out", "error", err)
		}
	}
	return promhttp.HandlerFor(prometheus.Gatherers{s.location, registry},
		promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelWarn)})
}
