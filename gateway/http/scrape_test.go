package http_test

import (
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// faultyCollector sends a series twice, and then one whose label is invalid UTF-8.
type faultyCollector struct{}

func (faultyCollector) Describe(chan<- *prometheus.Desc) {}

func (faultyCollector) Collect(to chan<- prometheus.Metric) {
	d := prometheus.NewDesc("faulty_total", "Faulty.", []string{"name"}, nil)
	for _, name := range []string{"twice", "twice", "\xff"} {
		to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, 1, name)
	}
}

func TestFaultySeriesLeavesOtherMetrics(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t, with(func(c *Config) { c.Registry.MustRegister(faultyCollector{}) }))
		for name, headers := range map[string][]string{"root": nil, "ann": w.caller("ann", `{"collections":{"orders":["read"]}}`)} {
			if got := w.call("GET", "/metrics", "", headers...); !strings.Contains(got.body, "\nselvedge_cursor_bytes ") {
				t.Errorf("%s gets %.300s", name, got.body)
			}
		}
	})
}
