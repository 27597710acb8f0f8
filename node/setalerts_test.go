package node_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// scrapeTwoSets returns the metrics of a location, with the names of its sets as instances.
func scrapeTwoSets(t *testing.T) scrape {
	p, s := testplanet.New(t, "fra/a1", "fra/b1"), scrape{}
	for i, m := range p.Find("") {
		text, err := p.Client(m.Name, "").Metrics(t.Context())
		p.Must(err)
		if hasFabric := strings.Contains(string(text), `fabric="_system"`); hasFabric != (i == 0) {
			t.Errorf("machine %s reports the system fabric: %t", m.Name, hasFabric)
		}
		s.add(t, m.Config.Machine.Set, string(text))
	}
	return s
}

func TestSetAlerts(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		healthy, rules := scrapeTwoSets(t), newRuleTest(t)
		for series := range healthy {
			switch {
			case strings.HasPrefix(series, "selvedge_last_backup"):
				healthy[series] = float64(time.Now().Unix())
			case strings.HasPrefix(series, "selvedge_set_up"):
				healthy[series] = 1 // a stalled host may have missed a poll
			case !strings.HasPrefix(series, "selvedge_set_"):
				delete(healthy, series)
			}
		}
		rules.add("healthy", healthy, healthy)
		const ofB = `{instance="b",location="fra",set="b"}`
		for alert, c := range map[string]struct {
			series string
			value  float64
		}{
			"SelvedgeSetDown":      {`selvedge_set_up{instance="a",location="fra",set="b"}`, 0},
			"SelvedgePassiveLag":   {"selvedge_set_passive_lag_seconds" + ofB, 90},
			"SelvedgeMovesFailing": {"selvedge_set_moves_cancelled_total" + ofB, 1},
			"SelvedgeScopeLarge":   {"selvedge_set_largest_scope_ratio" + ofB, 0.6},
			"SelvedgeSetBackupOld": {`selvedge_last_backup_timestamp_seconds{instance="b",}`, 0},
		} {
			faulty := maps.Clone(healthy)
			if faulty[c.series] = c.value; len(faulty) != len(healthy) {
				t.Errorf("no set reports %s", c.series)
			}
			rules.add(alert, healthy, faulty, alert)
		}
		maps.DeleteFunc(healthy, func(series string, _ float64) bool { return strings.Contains(series, `instance="b"`) })
		rules.add("a target is missing", healthy, healthy, "SelvedgeSetNotScraped")
		rules.run(t)
	})
}
