package bench

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

// passThrough is a pipeline that outputs one row per event, with the microsecond at
// which the event was scheduled.
const (
	passThrough        = `CREATE STREAM events (at LONG, v DOUBLE); INSERT INTO results SELECT at, v * 2 AS v FROM events[v > 10];`
	passThroughResults = "results"
	idleRate           = 20 // events a second, few enough for each to get its own transaction
)

// pipelineFixture is a location with the passThrough pipeline, and a reader of its results.
type pipelineFixture struct {
	*location
	began       time.Time
	latency     latencies
	resultsRead atomic.Int64
	firstErr    atomic.Pointer[error]
}

// measurePipelines measures the latency from an event until its result is committed
// and read, both for single events and at half of the highest rate.
func measurePipelines(l *location, o Options) (r Result, err error) {
	r.Name = "pipelines"
	c, err := begin(l.service)
	if err == nil {
		_, err = pipelines.Of(l.service).Deploy(context.Background(), c, pipelines.DeployRequest{Name: "passing", Text: passThrough, Active: true})
	}
	if err != nil {
		return r, err
	}
	p := &pipelineFixture{location: l, began: time.Now()}
	ctx, cancel := context.WithCancel(context.Background())
	var reading sync.WaitGroup
	reading.Go(func() { p.fail(p.readResults(ctx)) })
	defer reading.Wait()
	defer cancel()
	if err := p.measureAtRate(o, &r, "idle", idleRate, 1); err != nil {
		return r, err
	}
	rate, err := p.measureMaxRate(o, &r)
	if err != nil {
		return r, err
	}
	return r, p.measureAtRate(o, &r, "half", int(rate)/2/batchSize, batchSize)
}

// readResults reads results until the context ends.
func (p *pipelineFixture) readResults(ctx context.Context) error {
	c, err := begin(p.service)
	if err != nil {
		return err
	}
	reader, err := api.StreamsOf(p.service).Read(ctx, c, passThroughResults, api.FromEarliest)
	for err == nil {
		var m api.StreamMessage
		if m, err = reader.Next(ctx); err != nil {
			break
		}
		text, _, _ := bytes.Cut(bytes.TrimPrefix(m.Payload, []byte(`{"at":`)), []byte(","))
		at, parseErr := strconv.ParseInt(string(text), 10, 64)
		if parseErr != nil {
			return fmt.Errorf("the result %s: %w", m.Payload, parseErr)
		}
		p.latency.add(time.Since(p.began) - time.Duration(at)*time.Microsecond)
		p.resultsRead.Add(1)
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (p *pipelineFixture) fail(err error) {
	if err != nil {
		p.firstErr.CompareAndSwap(nil, &err)
	}
}

// publish publishes events in one transaction.
func (p *pipelineFixture) publish(planned time.Time, n int) error {
	c, err := begin(p.service)
	if err != nil {
		return err
	}
	list := make([]api.StreamMessage, n)
	for i := range list {
		list[i] = api.StreamMessage{JSON: true, Payload: fmt.Appendf(nil, `{"at":%d,"v":%d}`, planned.Sub(p.began).Microseconds(), 11+i)}
	}
	_, err = api.StreamsOf(p.service).Publish(context.Background(), c, benchStream, list)
	return err
}

// awaitResults waits until a given number of results were read.
func (p *pipelineFixture) awaitResults(n int64) error {
	for deadline := time.Now().Add(time.Minute); p.resultsRead.Load() < n; time.Sleep(time.Millisecond) {
		if failed := p.firstErr.Load(); failed != nil {
			return *failed
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d of %d results arrived", p.resultsRead.Load(), n)
		}
	}
	return nil
}

// measureAtRate publishes rate batches per second, and records the latencies under the name of the phase.
func (p *pipelineFixture) measureAtRate(o Options, r *Result, phase string, rate, batch int) error {
	published := p.resultsRead.Load()
	work := func(_ int64, planned time.Time) { p.fail(p.publish(planned, batch)) }
	for _, part := range []time.Duration{o.Warmup, o.Duration} {
		p.latency.clear()
		openLoop(rate, part, work)
		published += int64(batch) * planned(rate, part) // planned is the number of calls that openLoop makes
		if err := p.awaitResults(published); err != nil {
			return err
		}
	}
	r.set("rate_"+phase, float64(rate*batch))
	r.set("p50_ms_"+phase, p.latency.at(0.5))
	r.set("p99_ms_"+phase, p.latency.at(0.99))
	return nil
}

// measureMaxRate publishes as fast as it can, and returns the results per second,
// measured until the last one arrives.
func (p *pipelineFixture) measureMaxRate(o Options, r *Result) (float64, error) {
	before, began, cpuBefore := p.resultsRead.Load(), time.Now(), cpu()
	var published atomic.Int64
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			for time.Since(began) < o.Duration && p.firstErr.Load() == nil {
				p.fail(p.publish(time.Now(), batchSize))
				published.Add(batchSize)
			}
		})
	}
	group.Wait()
	if err := p.awaitResults(before + published.Load()); err != nil {
		return 0, err
	}
	rate := float64(published.Load()) / time.Since(began).Seconds()
	r.set("events_per_second", rate)
	r.set("cpu_us_per_event", (cpu()-cpuBefore)*1e6/float64(published.Load()))
	return rate, nil
}
