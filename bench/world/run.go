package world

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// System is a running database that holds the catalogue, or is about to.
type System struct {
	Shops   []Shop // by city
	Network *Network
	// ProcessorTime returns what all servers have used so far.
	ProcessorTime func() time.Duration
	// Logf gets the progress, and examples of failed requests.
	Logf func(format string, arguments ...any)
}

// run is the state of one measurement.
type run struct {
	System
	lengths Lengths
	ledger  ledger
	figures map[string]float64
}

// Measure runs all phases against a system, and returns the figures by the names that package bench reports.
func Measure(ctx context.Context, system System, lengths Lengths) (map[string]float64, error) {
	r := &run{System: system, lengths: lengths, figures: map[string]float64{}}
	for _, phase := range []struct {
		name string
		run  func(context.Context) error
	}{{"warm-up", r.warmUp}, {"steady load", r.steady}, {"write rate", r.writeRate}, {"cut", r.cut}} {
		began := time.Now()
		if err := phase.run(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", phase.name, err)
		}
		r.Logf("%s: %.1f s", phase.name, time.Since(began).Seconds())
	}
	return r.figures, nil
}

func (r *run) warmUp(ctx context.Context) error {
	if err := r.awaitConvergence(ctx); err != nil {
		return err
	}
	// One turn of probes proves that writes get from each city to all others.
	times, err := probe(ctx, r.Shops, time.Millisecond, r.lengths.Settle, 1)
	r.ledger.lines += len(times)
	if err == nil {
		r.ledger.add(openLoop(ctx, r.Shops, r.lengths.Warmup, 1))
	}
	return err
}

// awaitConvergence keeps the backlog of one phase out of the next.
func (r *run) awaitConvergence(ctx context.Context) error {
	f, _, err := r.ledger.audit(ctx, r.Shops, r.lengths.Settle)
	if err == nil && !f.converged {
		return fmt.Errorf("the cities differ without a cut: %+v", f)
	}
	return err
}

func (r *run) steady(ctx context.Context) error {
	var times []time.Duration
	probed := make(chan error, 1)
	go func() {
		var err error
		times, err = probe(ctx, r.Shops, r.lengths.Steady, r.lengths.Settle, 2)
		probed <- err
	}()
	began, bytes, used := time.Now(), r.Network.Bytes(), r.ProcessorTime()
	all := openLoop(ctx, r.Shops, r.lengths.Steady, 2)
	seconds := time.Since(began).Seconds()
	r.figures["kb_per_second"] = float64(r.Network.Bytes()-bytes) / 1000 / seconds
	r.figures["steady_cores"] = (r.ProcessorTime() - used).Seconds() / seconds
	if err := <-probed; err != nil {
		return fmt.Errorf("visibility: %w", err)
	}
	r.ledger.add(all)
	r.ledger.lines += len(times)
	r.setPercentiles("visible", times)
	r.figures["failed"] = float64(len(r.logFailures("steady load", all)))
	for kind, list := range all.byKind() {
		r.setPercentiles(kind, list.latencies())
		for city := range Cities {
			r.setPercentiles(Place(city).ID+"_"+kind, list.where(func(q request) bool { return q.city == city }).latencies())
		}
	}
	return r.awaitConvergence(ctx)
}

func (r *run) setPercentiles(name string, list []time.Duration) {
	if len(list) > 0 {
		r.figures[name+"_p50"], r.figures[name+"_p99"] = percentile(list, 50), percentile(list, 99)
	}
}

func (r *run) writeRate(ctx context.Context) error {
	// The first writes open the connections.
	if _, err := r.flood(ctx, 3, func(written int) bool { return written == 0 }); err != nil {
		return err
	}
	began, before, bytes, used := time.Now(), r.ledger.lines, r.Network.Bytes(), r.ProcessorTime()
	counts, err := r.flood(ctx, 4, func(int) bool { return time.Since(began) < r.lengths.Flood })
	if err != nil {
		return err
	}
	seconds, writes := time.Since(began).Seconds(), float64(r.ledger.lines-before)
	r.figures["writes_per_second"] = writes / seconds
	r.figures["slowest_city_per_second"] = float64(slices.Min(counts)) / seconds
	r.figures["bytes_per_write"] = float64(r.Network.Bytes()-bytes) / writes
	r.figures["server_cpu_us"] = float64((r.ProcessorTime() - used).Microseconds()) / writes
	return nil
}

func (r *run) cut(ctx context.Context) error {
	// The cut lasts until the last request has ended, so that none succeeds because the link returns.
	heal := r.Network.Cut(Remote)
	all := openLoop(ctx, r.Shops, r.lengths.Cut, 5)
	heal()
	r.ledger.add(all)
	for side, remote := range map[string]bool{"remote": true, "rest": false} {
		own := all.where(func(q request) bool { return (q.city == Remote) == remote })
		for kind, list := range own.byKind() {
			failed := r.logFailures(kind+" in the cut, "+side, list)
			r.figures[side+"_"+kind+"_percent"] = 100 * float64(len(list)-len(failed)) / float64(len(list))
		}
		r.figures[side+"_sold"] = float64(len(own.where(func(q request) bool { return q.sold && q.err == nil })))
	}
	f, after, err := r.ledger.audit(ctx, r.Shops, r.lengths.Settle)
	if err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	oversold, unsold := r.ledger.sales(r.lengths.Catalogue())
	for name, n := range map[string]int{"lost_likes": f.lostLikes, "surplus_likes": f.surplusLikes, "lost_lines": f.lostLines, "oversold": oversold, "unsold": unsold} {
		r.figures[name] = float64(n)
	}
	r.figures["converged"] = 0
	if f.converged {
		r.figures["converged"], r.figures["converged_seconds"] = 1, after.Seconds()
	}
	return nil
}

// logFailures shows the first and the last error, so that a fault of the set-up is not taken for one of the system.
func (r *run) logFailures(what string, all requests) requests {
	failed := all.failed()
	if n := len(failed); n > 0 {
		r.Logf("%s: %d of %d failed; first: %.200v; last: %.200v", what, n, len(all), failed[0].err, failed[n-1].err)
	}
	return failed
}
