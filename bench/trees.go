package bench

import (
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/sim"
)

// trees measures replication along relay trees in a simulated cluster, two thirds of whose
// locations write five times a second. A fifteenth of the locations then fails.
func trees(o Options) (r Result, err error) {
	r.Name = "trees"
	t, err := sim.Measure(sim.Load{Seed: 1, Locations: o.Locations, Writers: o.Locations * 2 / 3, PerSecond: 5, Duration: o.Duration, Lost: o.Locations / 15})
	if err != nil {
		return r, err
	}
	if len(t.Violations) > 0 {
		return r, fmt.Errorf("the run violated an invariant: %v", t.Violations[0])
	}
	r.set("locations", float64(o.Locations))
	r.set("metadata_bytes", t.Metadata)
	r.set("copies", float64(t.Copies)) // the largest fan-out of one writer's log
	r.set("busiest_over_mean", t.Busiest)
	r.set("beats_kb_per_second", t.Beats/1000) // heartbeat traffic
	r.set("token_rows", float64(t.TokenRows))  // version vector entries in a session token
	r.set("token_bytes", float64(t.TokenBytes))
	r.set("transferred_over_lacked", t.Transferred) // entries received after an outage, divided by those missed
	// The extra delay is the replication latency minus the one-way network delay between the two locations.
	for name, d := range map[string]sim.Delays{"extra": t.Extra, "extra_after_loss": t.ExtraLost} {
		r.set(name+"_p50_ms", d.P50.Seconds()*1000)
		r.set(name+"_p99_ms", d.P99.Seconds()*1000)
		r.set(name+"_most_ms", d.Most.Seconds()*1000)
	}
	return r, nil
}

// simulator measures how fast simulations run, including their final checks:
// one with all faults and one without.
func simulator(o Options) (r Result, err error) {
	r.Name = "simulator"
	cfg := sim.Config{Seed: 1, Locations: o.Locations, Duration: o.Duration}
	env.PreferHugePages(cfg.Memory())
	r.set("locations", float64(o.Locations))
	for _, faults := range []struct{ name, suffix string }{{"none", "_without_faults"}, {"all", ""}} {
		cfg.Faults = faults.name
		began, cpuBefore := time.Now(), cpu()
		run, err := sim.Run(cfg)
		if err != nil {
			return r, err
		}
		if run.Count > 0 {
			return r, fmt.Errorf("the run violated an invariant: %v", run.Violations[0])
		}
		r.set("virtual_seconds"+faults.suffix, run.Lasted.Seconds())
		r.set("virtual_over_real"+faults.suffix, run.Lasted.Seconds()/time.Since(began).Seconds())
		r.set("cpu_seconds"+faults.suffix, cpu()-cpuBefore)
	}
	return r, nil
}
