package node_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testprogram"
)

// scrape maps series to their values. The first label of each series is instance.
type scrape map[string]float64

// add parses the reply of a location to /metrics.
func (s scrape) add(t *testing.T, instance, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		space := strings.LastIndexByte(line, ' ')
		v, err := strconv.ParseFloat(strings.TrimSpace(line[space:]), 64)
		if err != nil {
			t.Fatal(err)
		}
		name, labels, _ := strings.Cut(strings.TrimSuffix(line[:space], "}"), "{")
		s[fmt.Sprintf(`%s{instance=%q,%s}`, name, instance, labels)] = v
	}
}

// highest returns the highest value of the series that begin with prefix, and at least 0.
func (s scrape) highest(prefix string) (highest float64) {
	for series, v := range s {
		if strings.HasPrefix(series, prefix) {
			highest = max(highest, v)
		}
	}
	return highest
}

// ruleTest collects cases for `promtool test rules`, with the rules of the manual.
type ruleTest struct {
	rules string
	cases []map[string]any
}

// ruleMinutes is longer than any rule waits before it fires.
const ruleMinutes = 63

func newRuleTest(t *testing.T) *ruleTest {
	t.Helper()
	manual, err := os.ReadFile("../docs/reference/alert-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rules, _ := strings.Cut(string(manual), "```yaml alerts.yml\n")
	rules, _, _ = strings.Cut(rules, "```")
	return &ruleTest{rules: rules}
}

// extrapolate returns one value per minute, in promtool's notation, assuming that the observed state persists: counters keep
// their rate, lags grow with time, and other gauges keep their value.
func extrapolate(metric string, before, after float64) string {
	var step float64
	switch {
	case strings.HasSuffix(metric, "_total"):
		step = max(after-before, 0)
	case metric == "selvedge_replication_lag_seconds" && after > 0, metric == "selvedge_backup_lag_seconds" && after > 0:
		step = 60
	case metric == "selvedge_last_backup_timestamp_seconds", metric == "selvedge_certificate_ends_seconds":
		after -= float64(time.Now().Unix()) // the clock of promtool starts at 0
		before = after
	case metric == "process_start_time_seconds": // it is that of the test's process, in real time
		before, after = 0, 0
	}
	return fmt.Sprintf("%f %f+%fx%d", before, after, step, ruleMinutes)
}

// add expects the given alerts to fire. Without any, it expects that no alert ever fires.
func (r *ruleTest) add(name string, before, after scrape, alerts ...string) {
	var input, samples []map[string]any
	for series, v := range after {
		if metric, _, _ := strings.Cut(series, "{"); strings.Contains(r.rules, metric) {
			input = append(input, map[string]any{"series": series, "values": extrapolate(metric, before[series], v)})
		}
	}
	pattern := ".+"
	if len(alerts) > 0 {
		pattern = strings.Join(alerts, "|")
	}
	for _, alert := range alerts {
		samples = append(samples, map[string]any{"labels": fmt.Sprintf(`{alertname=%q}`, alert), "value": 1})
	}
	fired := fmt.Sprintf(`max by (alertname) (max_over_time(ALERTS{alertstate="firing",alertname=~%q}[2h])) # %s`, pattern, name)
	r.cases = append(r.cases, map[string]any{"interval": "1m", "input_series": input,
		"promql_expr_test": []map[string]any{{"expr": fired, "eval_time": fmt.Sprint(ruleMinutes, "m"), "exp_samples": samples}}})
}

func (r *ruleTest) run(t *testing.T) {
	t.Helper()
	testprogram.Path(t, "promtool")
	cases, err := json.Marshal(map[string]any{"rule_files": []string{"alerts.yml"}, "evaluation_interval": "1m", "tests": r.cases})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, data := range map[string][]byte{"alerts.yml": []byte(r.rules), "cases.yml": cases} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", filepath.Join(dir, "cases.yml")).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
