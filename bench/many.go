package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// idleAfter is how long a cluster (the type planet) is left alone before it counts as idle:
// its fabrics (databases) go idle 10 s after their last commit.
const idleAfter = 20 * time.Second

// maxIdleMeasurement is how long an idle cluster is measured at most.
const maxIdleMeasurement = 10 * time.Second

// catchUpTimeout bounds the wait for the last writes.
const catchUpTimeout = 2 * time.Minute

// manyLocations starts a cluster as `selvedge dev` does, measures it while it is idle, and then writes at its locations round-robin.
func manyLocations(o Options) (r Result, err error) {
	r.Name = "many-locations"
	if o.WAN == "none" {
		o.WAN = "real"
	}
	began, cpuBefore := time.Now(), cpu()
	p, err := startPlanet(o)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	r.set("locations", float64(o.Locations))
	r.set("ready_seconds", time.Since(began).Seconds())
	r.set("ready_cpu_seconds", cpu()-cpuBefore)
	if err := p.awaitCollection(context.Background()); err != nil {
		return r, err
	}
	time.Sleep(idleAfter)
	began, cpuBefore = time.Now(), cpu()
	time.Sleep(min(o.Duration, maxIdleMeasurement))
	r.set("idle_cores", (cpu()-cpuBefore)/time.Since(began).Seconds())
	if err := p.writeEverywhere(o, &r); err != nil {
		return r, err
	}
	_, peak, err := memory(os.Getpid())
	r.set("peak_mib", peak)
	return r, err
}

// writeEverywhere commits at a rate, each time at the next location. For every
// tenth commit it measures when the last location has it on disk.
func (p *planet) writeEverywhere(o Options, r *Result) error {
	fabrics := make([]*fabric.Fabric, len(p.services))
	for i := range fabrics {
		var err error
		if fabrics[i], err = p.fabricOf(i); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), o.Duration+catchUpTimeout)
	defer cancel()
	var acked, visible latencies
	var failed atomic.Pointer[error]
	began, cpuBefore := time.Now(), cpu()
	openLoop(o.Rate, o.Duration, func(n int64, planned time.Time) {
		writer := int(n) % len(p.services)
		err := put(ctx, p.services[writer], api.OpInsert, fmt.Sprintf("n%09d", n), document(nil, n))
		if acked.add(time.Since(planned)); err == nil && n%10 == 0 {
			progress := fabrics[writer].Progress()
			err = p.awaitEverywhere(ctx, fabrics, clock.Row{Origin: progress.Self, Time: progress.OwnEnd}) // the end of the writer's log
			visible.add(time.Since(planned))
		}
		if err != nil {
			failed.CompareAndSwap(nil, &err)
		}
	})
	if err := failed.Load(); err != nil {
		return *err
	}
	for _, f := range fabrics {
		progress := f.Progress()
		if err := p.awaitEverywhere(ctx, fabrics, clock.Row{Origin: progress.Self, Time: progress.OwnEnd}); err != nil {
			return err
		}
	}
	r.set("writes_per_second", float64(acked.count())/time.Since(began).Seconds())
	r.set("writing_cores", (cpu()-cpuBefore)/time.Since(began).Seconds())
	r.set("acknowledged_p99_ms", acked.at(0.99))
	r.set("everywhere_p50_ms", visible.at(0.5))
	r.set("everywhere_p99_ms", visible.at(0.99))
	return nil
}

// awaitEverywhere returns when all locations have a log entry on disk. The entry is given by its writer (Origin) and commit timestamp.
func (p *planet) awaitEverywhere(ctx context.Context, fabrics []*fabric.Fabric, entry clock.Row) error {
	for i := 0; i < len(fabrics); {
		if durable, _ := fabrics[i].Known(); durable.At(entry.Origin) >= entry.Time { // a version vector
			i++
			continue
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("location %s is still missing a write %v after writing ended", p.names[i], catchUpTimeout)
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}
