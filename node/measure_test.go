package node_test

import (
	"math"
	"net/http"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// peakMetrics returns the maximum of each metric in a location's history over span.
func peakMetrics(t *testing.T, n *node.Node, span string) map[string]float64 {
	t.Helper()
	h, err := n.History("", span)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]float64{}
	for i, name := range h.Names {
		for _, v := range h.Columns[i] {
			if !math.IsNaN(v) {
				out[name] = max(out[name], v)
			}
		}
	}
	return out
}

// Every span of the history must still have the metrics that were recorded before the restart.
func TestMetricHistorySurvivesRestart(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra")
		p.Node("fra").Measure(func() {
			makeCollection(t, p.Fabric("fra", "_system"), "c")
			reply, err := http.Get(p.Node("fra").URL() + "/_api/version") // without credentials: 401
			if err != nil {
				t.Fatal(err)
			}
			_ = reply.Body.Close()
		})
		p.Restart("")
		p.AwaitContact()
		for _, span := range []string{"minutes", "hour", "day", "month"} {
			got := peakMetrics(t, p.Node("fra"), span)
			for _, name := range []string{"commits", "refused", "p99Ms", "memoryBytes", "cores"} {
				if got[name] <= 0 {
					t.Errorf("%s: %s is %v", span, name, got[name])
				}
			}
			if _, known := got["succeeded"]; !known || got["failed"] != 0 {
				t.Errorf("%s: %v", span, got)
			}
		}
		if _, err := p.Node("fra").History("", "century"); api.AsError(err).Code != api.BadParameter {
			t.Error(err)
		}
	})
}
