package bench

import (
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/bench/nexmark"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
)

const (
	nexmarkRate      = 1000 // events per second of event time
	nexmarkEvents    = 100_000
	nexmarkBatchSize = 5000 // events per transaction, as at a real location
)

// nexmarkQueries measures how many events each Nexmark query processes per
// second of processor time, without reading or writing streams.
func nexmarkQueries(o Options) (r Result, err error) {
	r.Name = "nexmark"
	g := nexmark.New(1, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli(), nexmarkRate)
	events := make([]nexmark.Event, nexmarkEvents)
	for i := range events {
		events[i] = g.Next()
	}
	for _, q := range nexmark.Queries() {
		plan, err := q.Compile()
		if err != nil {
			return r, err
		}
		input := nexmark.Inputs(plan, events)
		if err := nexmarkPass(plan, input); err != nil { // warms up
			return r, err
		}
		passes, began, cpuBefore := 0, time.Now(), cpu()
		for ; passes == 0 || time.Since(began) < o.Duration; passes++ {
			if err := nexmarkPass(plan, input); err != nil {
				return r, err
			}
		}
		r.set(q.Name+"_events_per_core_second", float64(passes*len(input))/(cpu()-cpuBefore))
	}
	return r, nil
}

// nexmarkPass runs all events through a pipeline, and commits its state to memory after each batch.
func nexmarkPass(plan *flow.Plan, events []flow.Event) error {
	var stored state.Memory
	table := state.NewTable(state.NewCache(state.DefaultCacheBytes), 0)
	table.Begin(&stored)
	run, err := plan.Open(table, nil)
	if err != nil {
		return err
	}
	for len(events) > 0 {
		out := run.Do(&flow.Step{Events: events[:min(len(events), nexmarkBatchSize)], Now: events[0].At})
		if len(out.Faults) > 0 { // events that the pipeline failed to process
			return out.Faults[0].Err
		}
		if len(out.Late) > 0 {
			return errors.New("events came late")
		}
		stored.Apply(table.Changes())
		table.Committed()
		events = events[out.Consumed:]
	}
	return run.Err()
}
